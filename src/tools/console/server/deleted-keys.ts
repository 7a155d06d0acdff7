/**
 * Pages of the keys that were deleted since the last compaction and are still absent.
 *
 * A quorate member replays the deletions. Upstream etcd would apply no write meanwhile, so its history is sampled instead.
 */
import { ClusterHistory, isCompacted } from "../../history/cluster-history.ts";
import { replaysWithoutBlocking } from "../../history/key-presence.ts";
import { connected, type Shell } from "../../diagnosis/shell.ts";
import type { ViewOptions } from "../../kubernetes/view.ts";
import type { Api, ByteString, DeletedKeys, Value } from "../api.ts";
import { ApiError } from "./api-error.ts";
import {
  intersect,
  type KeyRange,
  nameOf,
  prefixRange,
  rangeFields,
  shellWord,
  toBytes,
  toByteString,
} from "./byte-string.ts";
import { type Deletions, sampleDeletions } from "./deletion-samples.ts";
import { readValue } from "./key-values.ts";
import { ReadableKeys } from "./readable-keys.ts";
import type { Reader } from "./reader.ts";

const keysPerPage = 100;
/** Some of the deleted keys may exist again. */
const candidatesMax = 1_000;
/** A compaction may overtake a search, which then restarts on the remaining history. */
const attemptsMax = 3;

/** @throws {ClientError} */
export async function listDeletedKeys(
  reader: Reader,
  { prefix, from }: Api["deleted"][0],
  user: string | undefined,
  shell: Shell,
): Promise<DeletedKeys> {
  const { client, options } = reader;
  const whole = prefixRange(prefix);
  const search = async (keys: ReadableKeys): Promise<DeletedKeys> => {
    const history = await ClusterHistory.open(client, rangeFields(keys.ranges[0]).key, options.timeoutMs);
    const window = { start: from, end: whole.end };
    // This also checks the permission, which a watch reports less clearly.
    const keyCount = await keys.count(window);
    const ranges = intersect(keys.ranges, window);
    const { found, next, resolution } = (await replaysWithoutBlocking(client, options))
      ? await replayDeletions(reader, history, ranges)
      : await sampleDeletions(reader, history, { ranges, keyCount, limit: keysPerPage });
    const latest = Math.max(...found.map(({ revision }) => revision));
    const latestKeys = found.filter(({ revision }) => revision === latest).map(({ key }) => key);
    return {
      keys: found.map(({ key, revision }) => ({
        name: nameOf(key),
        revision,
        command: undeleteCommand(shell, [key], revision),
      })),
      next,
      resolution,
      compactRevision: Number(history.compactRevision),
      isFiltered: keys.isFiltered,
      // For several keys, undelete reads the range between them.
      command: keys.isFiltered && latestKeys.length > 1 ? undefined : undeleteCommand(shell, latestKeys, latest),
    };
  };
  for (let attempt = 1; ; attempt++) {
    try {
      return await ReadableKeys.use(reader, whole, user, search);
    } catch (error) {
      if (attempt === attemptsMax || !isCompacted(error)) throw error;
    }
  }
}

/** Those of `keys` that exist now. @throws {ClientError} */
export async function existingKeys(reader: Reader, keys: readonly ByteString[]): Promise<ByteString[]> {
  if (keys.length > keysPerPage) throw new ApiError("invalid", `At most ${keysPerPage} keys can be checked.`);
  const responses = await reader.ranges(keys.map((key) => ({ key: toBytes(key), countOnly: true })));
  return keys.filter((_, at) => responses[at].count > 0n);
}

/** @throws {ApiError} if the key did not exist before `deletedAt`. */
export async function readLastValue(
  reader: Reader,
  { key, deletedAt, ...view }: { key: ByteString; deletedAt: number } & ViewOptions,
): Promise<Value> {
  const request = { key: toBytes(key), keysOnly: true, revision: BigInt(Math.max(1, deletedAt - 1)) };
  const kv = (await reader.range(request)).kvs.at(0);
  if (kv === undefined) throw new ApiError("not-found", `The key did not exist before revision ${deletedAt}.`);
  return readValue(reader, { key, revision: Number(kv.modRevision), isRaw: false, ...view });
}

async function replayDeletions(
  reader: Reader,
  history: ClusterHistory,
  ranges: readonly KeyRange[],
): Promise<Deletions> {
  const candidates = new Map<ByteString, number>();
  let next: ByteString | undefined;
  const keepFirst = (): ByteString[] => {
    const keys = [...candidates.keys()].sort();
    next = keys.at(candidatesMax) ?? next;
    for (const key of keys.splice(candidatesMax)) candidates.delete(key);
    return keys;
  };
  for (const range of ranges) {
    await history.replayDeletions(rangeFields(range), history.oldest, history.newest, (change) => {
      reader.options.signal.throwIfAborted();
      const key = toByteString(change.key);
      if (next === undefined || key < next) candidates.set(key, Number(change.revision));
      if (candidates.size > 2 * candidatesMax) keepFirst();
    });
  }
  const found: Deletions["found"] = [];
  for (const key of keepFirst()) {
    if (found.length === keysPerPage) return { found, next: key, resolution: 1 };
    const { count } = await reader.range({ key: toBytes(key), countOnly: true, revision: history.newest });
    if (count === 0n) found.push({ key, revision: candidates.get(key)! });
  }
  return { found, next, resolution: 1 };
}

function undeleteCommand(shell: Shell, keys: readonly ByteString[], revision: number): string | undefined {
  if (keys.length === 0 || keys.some((key) => key.includes("\0"))) return undefined;
  const selection = keys.map((key) => `--key=${shellWord(key)}`).join(" ");
  return connected({ shell }, `quorate undelete ${selection} --deletion=${revision}`);
}
