/**
 * Reads a key range in pages, all at the revision of the first page.
 *
 * etcd limits a response by its number of entries only. The size of a page is therefore estimated from the preceding one, and a
 * response that turns out too large is rejected by its length prefix and requested again with fewer entries.
 */
import { SortOrder, SortTarget } from "../../wire/hot/types.ts";
import { choiceOf, flagOf, integerOf, type KeyRange } from "./arguments.ts";
import { EtcdError } from "./errors.ts";
import type { Keyspace } from "./keyspace.ts";
import { rangeRpc } from "./kv-requests.ts";
import { rangeRequest } from "./range-request.ts";
import type { RangeResult } from "./responses.ts";
import type { Transport } from "./transport.ts";
import type { Entry, List, ListOptions } from "./types.ts";

const defaultPageSize = 5000;
/** The size of the values is unknown until the first page arrives. */
const firstPageSize = 64;
/** Later pages aim for this size. */
const pageBytes = 2 << 20;
/** No page of several entries is larger. */
const pageBytesMax = 8 << 20;
/** A list in another order than by key cannot be continued, so it has a single page. */
const sortedBytesMax = 64 << 20;

const sortOrders = { ascending: SortOrder.None, descending: SortOrder.Descend };
const sortTargets = {
  key: SortTarget.Key,
  value: SortTarget.Value,
  version: SortTarget.Version,
  createRevision: SortTarget.Create,
  modRevision: SortTarget.Mod,
};

export async function openList<T>(
  transport: Transport,
  range: KeyRange,
  keyspace: Keyspace<T>,
  options: ListOptions,
): Promise<List<T>> {
  const pageSize = integerOf(options.pageSize ?? defaultPageSize, "pageSize", 1);
  const limit = options.limit === undefined ? Infinity : integerOf(options.limit, "limit", 1);
  const requested = integerOf(options.revision ?? 0, "revision", 0);
  const keysOnly = flagOf(options.keysOnly, "keysOnly");
  const sortTarget = choiceOf(options.sortBy ?? "key", "sortBy", sortTargets);
  const order = choiceOf(options.order ?? "ascending", "order", sortOrders);
  const isPaged = sortTarget === SortTarget.Key;
  // Without an explicit order, etcd applies the limit before it sorts.
  const sortOrder = isPaged || order === SortOrder.Descend ? order : SortOrder.Ascend;
  /** After an oversized page the estimates are unreliable, so pages grow slowly. */
  let growthMax = Infinity;

  const read = (rest: KeyRange, revision: number, size: number, maxBytes?: number): Promise<RangeResult<T>> => {
    const request = rangeRequest(rest, { revision, keysOnly, sortOrder, sortTarget, limit: size });
    return transport.call({ ...rangeRpc(request, keyspace), maxResponseBytes: maxBytes }, options);
  };
  const readPage = async (rest: KeyRange, revision: number, sizeMax: number): Promise<RangeResult<T>> => {
    for (let size = Math.min(sizeMax, pageSize); ; growthMax = 2) {
      try {
        return await read(rest, revision, size, size === 1 ? undefined : pageBytesMax);
      } catch (error) {
        const bytes = oversizedBytes(error);
        if (bytes === undefined || size === 1) throw error;
        size = Math.max(1, Math.min(size >> 1, Math.floor((size * pageBytes) / bytes)));
      }
    }
  };
  const readAll = (): Promise<RangeResult<T>> =>
    read(range, requested, limit === Infinity ? 0 : limit, sortedBytesMax).catch((cause: unknown) => {
      if (oversizedBytes(cause) === undefined) throw cause;
      const message = `a list sorted by ${options.sortBy} is limited to ${sortedBytesMax >> 20} MiB; use limit or keysOnly`;
      throw new EtcdError("ResourceExhausted", message, { cause });
    });

  const first = await (isPaged ? readPage(range, requested, Math.min(firstPageSize, limit)) : readAll());
  // The header has the current revision, even for a read at an earlier one.
  const revision = requested === 0 ? first.revision : requested;
  return {
    revision,
    count: Math.min(first.count, limit),
    async *[Symbol.asyncIterator](): AsyncGenerator<Entry<T>, void> {
      for (let page = first, left = limit; ;) {
        for (const entry of page.entries) {
          options.signal?.throwIfAborted();
          yield entry;
        }
        const { length } = page.entries;
        left -= length;
        if (!page.more || left === 0) return;
        const estimate = Math.max(1, Math.floor((pageBytes * length) / page.responseBytes));
        const rest = remainder(range, page.lastKey, sortOrder === SortOrder.Descend);
        page = await readPage(rest, revision, Math.min(estimate, length * growthMax, left));
      }
    },
  };
}

function remainder({ key, rangeEnd }: KeyRange, lastKey: Uint8Array, isDescending: boolean): KeyRange {
  return isDescending ? { key, rangeEnd: lastKey } : { key: Buffer.concat([lastKey, Uint8Array.of(0)]), rangeEnd };
}

/** The size of a response that the client or the member rejected as too large. */
function oversizedBytes(error: unknown): number | undefined {
  if (!(error instanceof EtcdError) || error.code !== "ResourceExhausted") return undefined;
  const [, bytes] = /message larger than max \((\d+) vs/.exec(error.message) ?? [];
  return bytes === undefined ? undefined : Number(bytes);
}
