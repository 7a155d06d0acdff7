/** The versions of one key, including its deletions. */
import { emptyBytes } from "../../base/bytes.ts";
import type { Client } from "../../client/tools/client.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { ClusterHistory, retryIfCompacted } from "./cluster-history.ts";
import { type Archive, type History, historyBefore, ownedKeyValue } from "./history.ts";
import { lastPresence, replaysWithoutBlocking } from "./key-presence.ts";

export interface KeyVersion {
  readonly revision: bigint;
  /** Undefined if the key was deleted at this revision. */
  readonly kv: KeyValue | undefined;
}

export interface KeyHistory {
  /** Newest first. */
  readonly versions: KeyVersion[];
  /** Whether the limit left out older versions. */
  readonly more: boolean;
  /** Set if `lookupsMax` ended the search: the `before` that continues it. */
  readonly next?: bigint | undefined;
  /** 0 if the cluster was never compacted. */
  readonly compactRevision: bigint;
  /** The cluster's current revision. */
  readonly revision: bigint;
}

export interface KeyHistoryOptions {
  readonly limit: number;
  readonly timeoutMs: number;
  /** Returns only versions with a lower revision. */
  readonly before?: bigint | undefined;
  /** On upstream etcd, ends the search after this many revisions in a row at which the key was absent. Default: no limit. */
  readonly lookupsMax?: bigint;
  readonly signal?: AbortSignal;
}

/** @throws {ClientError} */
export function readKeyHistory(client: Client, key: Uint8Array, options: KeyHistoryOptions): Promise<KeyHistory> {
  return retryIfCompacted(() => searchVersions(client, key, options));
}

async function searchVersions(client: Client, key: Uint8Array, options: KeyHistoryOptions): Promise<KeyHistory> {
  const history = await ClusterHistory.open(client, key, options.timeoutMs);
  const { limit, before = history.newest + 1n, lookupsMax = history.newest, ...callOptions } = options;
  const versions: KeyVersion[] = [];
  let revision = before <= history.newest ? before - 1n : history.newest;
  let mayReplay: boolean | undefined;
  let next: bigint | undefined;
  // While the key exists, each version costs one Range. What preceded its absence needs a replay or a search.
  while (versions.length <= limit && revision >= history.oldest) {
    const kv = await valueAt(history, key, revision);
    if (kv !== undefined) {
      versions.push({ revision: kv.modRevision, kv });
      revision = kv.modRevision - 1n;
      continue;
    }
    mayReplay ??= await replaysWithoutBlocking(client, callOptions);
    if (mayReplay) {
      versions.push(...(await replayVersions(history, key, revision, limit + 1 - versions.length)));
      break;
    }
    const first = revision - lookupsMax > history.oldest ? revision - lookupsMax : history.oldest;
    const present = await lastPresence(client, key, { first, last: revision - 1n }, callOptions);
    if (present === undefined) {
      // The key may have been deleted at `first`, so the next search includes that revision.
      if (first > history.oldest) next = first + 1n;
      break;
    }
    versions.push({ revision: present + 1n, kv: undefined });
    revision = present;
  }
  const { compactRevision, newest } = history;
  return {
    versions: versions.slice(0, limit),
    more: versions.length > limit,
    next,
    compactRevision,
    revision: newest,
  };
}

/** The last `limit` versions up to a revision, newest first. */
async function replayVersions(history: History, key: Uint8Array, until: bigint, limit: number): Promise<KeyVersion[]> {
  const first = await valueAt(history, key, history.oldest);
  const versions: KeyVersion[] = first === undefined ? [] : [{ revision: first.modRevision, kv: first }];
  await history.replay({ key, rangeEnd: emptyBytes }, history.oldest, until, ({ revision, kv }) => {
    if (versions.push({ revision, kv: kv && ownedKeyValue(kv) }) > limit) versions.shift();
  });
  return versions.reverse();
}

export async function valueAt(history: History, key: Uint8Array, revision: bigint): Promise<KeyValue | undefined> {
  for await (const kv of history.read({ key, rangeEnd: emptyBytes }, revision)) return ownedKeyValue(kv);
  return undefined;
}

/** Revisions that neither the cluster nor the archive holds, and in which the key may have changed. */
export interface KeyGap {
  readonly from: bigint;
  readonly to: bigint;
  /** Whether the key is known to have been deleted in these revisions. */
  readonly deleted: boolean;
}

export interface ExtendedKeyHistory extends KeyHistory {
  /** Newest first. */
  readonly gaps: readonly KeyGap[];
}

/**
 * Continues a key's history with the versions that compaction has removed from the cluster.
 *
 * @returns up to `limit` versions, and the oldest revision that was searched.
 */
export async function extendKeyHistory(
  recent: KeyHistory,
  archive: Archive,
  key: Uint8Array,
  { limit, before }: Pick<KeyHistoryOptions, "limit" | "before">,
): Promise<ExtendedKeyHistory> {
  const versions = [...recent.versions];
  const gaps: KeyGap[] = [];
  let oldest = recent.compactRevision;
  while (!recent.more && versions.length <= limit) {
    const isUnread = before !== undefined && before <= oldest;
    const last = versions.at(-1);
    const existed = last !== undefined && (last.kv?.createRevision ?? 0n) <= oldest;
    const start = isUnread ? before : oldest;
    const absence =
      existed || start <= 1n ? undefined : await archive.findAbsence?.({ range: { key, rangeEnd: emptyBytes } }, start);
    if (absence !== undefined) {
      gaps.push(...absence.gaps.map((gap) => ({ ...gap, deleted: false })));
      oldest = absence.oldest;
      break;
    }
    const history = await historyBefore(archive, start);
    if (history === undefined) break;
    const known = last?.revision ?? before;
    const older = await replayVersions(history, key, history.newest, limit + 2 - versions.length);
    const gap = isUnread
      ? { from: history.newest + 1n, to: before - 1n, deleted: false }
      : gapBetween(
          { revision: history.newest, kv: older.at(0)?.kv },
          { revision: oldest, kv: last !== undefined && last.revision <= oldest ? last.kv : undefined },
        );
    if (gap !== undefined && gap.from <= gap.to) gaps.push(gap);
    versions.push(...older.filter(({ revision }) => known === undefined || revision < known));
    oldest = history.oldest;
  }
  const more = recent.more || versions.length > limit;
  return { ...recent, versions: versions.slice(0, limit), gaps, more, compactRevision: oldest > 1n ? oldest : 0n };
}

/** The arguments are the states of the key at two revisions. Undefined if they show that no change is missing. */
function gapBetween(earlier: KeyVersion, later: KeyVersion): KeyGap | undefined {
  const isSameKey = earlier.kv?.createRevision === later.kv?.createRevision;
  if (isSameKey && earlier.kv !== undefined && later.kv!.version <= earlier.kv.version + 1n) return undefined;
  const [from, to] = [earlier.revision + 1n, later.kv === undefined ? later.revision : later.kv.modRevision - 1n];
  // A key cannot be created and deleted in one revision.
  if (isSameKey && earlier.kv === undefined && from === to) return undefined;
  return { from, to, deleted: earlier.kv !== undefined && !isSameKey };
}
