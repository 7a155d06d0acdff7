/**
 * Reads a key range in pages, at a cost that is linear in its size.
 *
 * To compute a response's `count`, upstream etcd walks its key index to the end of the requested range, whatever the limit,
 * and applies no write meanwhile. So the rest of a large range is requested in windows, which are cut at the byte where the
 * keys read so far differ. An empty window costs no walk, and a window that is still large is cut again.
 */
import { compareBytes, prefixEnd } from "../../base/bytes.ts";
import { Code } from "../../wire/errors.ts";
import type { RangeRequest, RangeResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { ClientError } from "../client-error.ts";
import type { Fields } from "../message-stream.ts";
import type { Pairs } from "./encoded-range.ts";

/** The rest of a range is cut into windows only if it exceeds both limits. */
const uncutPagesMax = 4;
const uncutKeysMax = 1_000;

type Decoded = readonly KeyValue[];

export type RangePage<Kvs = Decoded> = Pick<RangeResponse, "more" | "count"> & { readonly kvs: Kvs };

export interface RangeScan<Kvs = Decoded> {
  /** Sends one Range request. */
  readonly read: (request: Pick<RangeRequest, "key" | "rangeEnd" | "limit">) => Promise<RangePage<Kvs>>;
  readonly pageKeys: number;
  /** The prefix that the key shares with its folder, if any. When a page ends in a folder, the scan skips the folder's other keys. */
  readonly folderOf?: (key: Uint8Array) => Uint8Array | undefined;
}

export interface ScannedPage<Kvs = Decoded> {
  /** Never empty. */
  readonly kvs: Kvs | Decoded;
  /** The number of further keys in the last key's folder. Exact if all pages are read at one revision. */
  readonly skipped: number;
}

/**
 * Yields the pages in key order.
 *
 * @param firstPage - if the caller has it already.
 * @returns the number of keys in the range.
 */
export async function* scanRange<Kvs extends Pairs>(
  scan: RangeScan<Kvs>,
  key: Uint8Array,
  rangeEnd: Uint8Array,
  firstPage?: RangePage<Kvs>,
): AsyncGenerator<ScannedPage<Kvs>, number> {
  const { pageKeys, folderOf } = scan;
  const uncutKeys = Math.max(uncutKeysMax, uncutPagesMax * pageKeys);
  const read = async (start: Uint8Array, limit = pageKeys): Promise<RangePage<Kvs | Decoded>> =>
    isBefore(start, rangeEnd)
      ? scan.read({ key: start, rangeEnd, limit: BigInt(limit) })
      : { kvs: [], more: false, count: 0n };

  /** Scans windows until few keys remain. @returns the start of those keys. */
  async function* scanWindows(earlier: Uint8Array, from: Uint8Array, keys: number) {
    let start = from;
    let depth = commonLength(earlier, start);
    for (let remaining = keys, step = 1; remaining > uncutKeys;) {
      const [stem, byte] = [start.subarray(0, depth), start[depth] + step];
      const end = byte > 0xff ? prefixEnd(stem) : Buffer.concat([stem, Uint8Array.of(byte)]);
      if (!isBefore(end, rangeEnd)) break;
      const found: number = yield* scanRange(scan, start, end);
      remaining -= found;
      start = end;
      step = found < pageKeys ? step * 2 : 1;
      if (byte <= 0xff || remaining <= uncutKeys) continue;
      // No key with this stem is left. The next key shows where to cut the following windows.
      const next = (await read(start, 1)).kvs.at(0);
      if (next === undefined) break;
      [start, depth, step] = [next.key, commonLength(earlier, next.key), 1];
    }
    return start;
  }

  let page: RangePage<Kvs | Decoded> = firstPage ?? (await scan.read({ key, rangeEnd, limit: BigInt(pageKeys) }));
  const total = Number(page.count);
  while (page.more) {
    const { kvs } = page;
    const [first, last] = [kvs.at(0)!.key, kvs.at(-1)!.key];
    const unread = Number(page.count) - kvs.length;
    const folder = folderOf?.(last);
    if (folder === undefined) {
      yield { kvs, skipped: 0 };
      page = await read(yield* scanWindows(first, Buffer.concat([last, Uint8Array.of(0)]), unread));
    } else {
      page = await read(prefixEnd(folder));
      const remaining = Number(page.count);
      yield { kvs, skipped: Math.max(0, unread - remaining) };
      if (remaining > uncutKeys) page = await read(yield* scanWindows(first, page.kvs.at(0)!.key, remaining));
    }
  }
  if (page.kvs.length > 0) yield { kvs: page.kvs, skipped: 0 };
  return total;
}

export type SendRange = (request: Fields<RangeRequest>) => Promise<RangeResponse>;

/** Reads at the revision of the first response. If a member no longer has that revision, or not yet, continues at its current one. */
export function atOneRevision(send: SendRange): SendRange {
  let revision: bigint | undefined;
  return async (request) => {
    try {
      if (revision !== undefined) return await send({ ...request, revision });
    } catch (error) {
      if (!(error instanceof ClientError) || error.code !== Code.OutOfRange) throw error;
    }
    const response = await send(request);
    revision = response.header?.revision;
    return response;
  };
}

/** Compares two range ends. A single zero byte is the end of the key space. */
function isBefore(a: Uint8Array, b: Uint8Array): boolean {
  const isUnbounded = (end: Uint8Array): boolean => end.length === 1 && end[0] === 0;
  return !isUnbounded(a) && (isUnbounded(b) || compareBytes(a, b) < 0);
}

function commonLength(a: Uint8Array, b: Uint8Array): number {
  let length = 0;
  while (length < a.length && a[length] === b[length]) length++;
  return length;
}
