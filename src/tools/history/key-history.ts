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
): Promise<KeyHistory> {
  const versions = [...recent.versions];
  let oldest = recent.compactRevision;
  while (!recent.more && versions.length <= limit) {
    const history = await historyBefore(archive, before !== undefined && before < oldest ? before : oldest);
    if (history === undefined) break;
    const known = versions.at(-1)?.revision ?? before;
    const older = await replayVersions(history, key, history.newest, limit + 2 - versions.length);
    versions.push(...older.filter(({ revision }) => known === undefined || revision < known));
    oldest = history.oldest;
  }
  const more = recent.more || versions.length > limit;
  return { ...recent, versions: versions.slice(0, limit), more, compactRevision: oldest > 1n ? oldest : 0n };
}
