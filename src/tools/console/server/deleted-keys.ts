/**
 * Pages of the keys that were deleted since the last compaction and are still absent.
 *
 * A quorate member replays the deletions. Upstream etcd would apply no write meanwhile, so its history is sampled instead.
 */
import { isUtf8 } from "node:buffer";
import { ClusterHistory, isCompacted } from "../../history/cluster-history.ts";
import { replaysWithoutBlocking } from "../../history/key-presence.ts";
import { connected, type Shell } from "../../diagnosis/shell.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import type { Api, ByteString, DeletedKeys, Value } from "../api.ts";
import { ApiError } from "./api-error.ts";
import { intersect, type KeyRange, nameOf, prefixRange, rangeFields, toBytes, toByteString } from "./byte-string.ts";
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
    return {
      keys: found.map(({ key, revision }) => ({
        name: nameOf(key),
        revision,
        command: undeleteCommand(shell, key, ` --rev=${revision - 1}`),
      })),
      next,
      resolution,
      compactRevision: Number(history.compactRevision),
      isFiltered: keys.isFiltered,
      command: keys.isFiltered ? undefined : undeleteCommand(shell, prefix, ""),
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

/** With secrets masked. @throws {ApiError} if the key did not exist before `deletedAt`. */
export async function readLastValue(reader: Reader, key: ByteString, deletedAt: number): Promise<Value> {
  const request = { key: toBytes(key), keysOnly: true, revision: BigInt(Math.max(1, deletedAt - 1)) };
  const kv = (await reader.range(request)).kvs.at(0);
  if (kv === undefined) throw new ApiError("not-found", `The key did not exist before revision ${deletedAt}.`);
  const view = { isRaw: false, revealSecrets: false, showManagedFields: false };
  return readValue(reader, { key, revision: Number(kv.modRevision), ...view });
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

/** Undefined for an empty prefix, which the command rejects, and for a zero byte, which no argument can contain. */
function undeleteCommand(shell: Shell, prefix: ByteString, flags: string): string | undefined {
  if (prefix === "" || prefix.includes("\0")) return undefined;
  const bytes = Buffer.from(prefix, "latin1");
  const word = isUtf8(bytes)
    ? shellQuote(bytes.toString())
    : `$'${prefix.replace(/[^\w/.-]/g, (byte) => `\\${byte.charCodeAt(0).toString(8).padStart(3, "0")}`)}'`;
  return prefix.startsWith("-")
    ? `${connected({ shell }, `quorate undelete${flags}`)} -- ${word}`
    : connected({ shell }, `quorate undelete ${word}${flags}`);
}
