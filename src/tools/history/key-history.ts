/** The versions of one key, including its deletions. */
import { emptyBytes } from "../../base/bytes.ts";
import type { Client } from "../../client/tools/client.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { ClusterHistory } from "./cluster-history.ts";
import { type Archive, type History, historyBefore, ownedKeyValue } from "./history.ts";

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
}

/** @throws {ClientError} */
export async function readKeyHistory(client: Client, key: Uint8Array, options: KeyHistoryOptions): Promise<KeyHistory> {
  const history = await ClusterHistory.open(client, key, options.timeoutMs);
  const { limit, before = history.newest + 1n } = options;
  const versions: KeyVersion[] = [];
  let revision = before <= history.newest ? before - 1n : history.newest;
  // While the key exists, each version costs one Range. Only a replay finds what preceded a deletion.
  while (versions.length <= limit && revision >= history.oldest) {
    const kv = await valueAt(history, key, revision);
    if (kv === undefined) {
      versions.push(...(await replayVersions(history, key, revision, limit + 1 - versions.length)));
      break;
    }
    versions.push({ revision: kv.modRevision, kv });
    revision = kv.modRevision - 1n;
  }
  const { compactRevision, newest } = history;
  return {
    versions: versions.slice(0, limit),
    more: versions.length > limit,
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

async function valueAt(history: History, key: Uint8Array, revision: bigint): Promise<KeyValue | undefined> {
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
    const history = await historyBefore(archive, isUnread ? before : oldest);
    if (history === undefined) break;
    const last = versions.at(-1);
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
