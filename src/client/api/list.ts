/** Reads a key range in pages, all at the revision of the first page. */
import { flagOf, integerOf, type KeyRange } from "./arguments.ts";
import { rangeRequest, rangeRpc } from "./kv-requests.ts";
import type { Decoding, RangeResult } from "./responses.ts";
import type { Transport } from "./transport.ts";
import type { List, ListOptions } from "./types.ts";

const defaultPageSize = 5000;
/** The size of the values is unknown until the first page arrives. */
const firstPageSize = 64;
/** Later pages aim for this size, estimated from the preceding page. */
const pageBytes = 2 << 20;

export async function openList<T>(
  transport: Transport,
  range: KeyRange,
  decoding: Decoding<T>,
  options: ListOptions,
): Promise<List<T>> {
  const pageSize = integerOf(options.pageSize ?? defaultPageSize, "pageSize", 1);
  const requested = integerOf(options.revision ?? 0, "revision", 0);
  const keysOnly = flagOf(options.keysOnly, "keysOnly");
  const fetchPage = (key: Uint8Array, revision: number, size: number): Promise<RangeResult<T>> => {
    const request = rangeRequest({ ...range, key }, { revision, keysOnly, limit: Math.min(size, pageSize) });
    return transport.call(rangeRpc(request, decoding), options);
  };
  const first = await fetchPage(range.key, requested, firstPageSize);
  // The header has the current revision, even for a read at an earlier one.
  const revision = requested === 0 ? first.revision : requested;
  return {
    revision,
    count: first.count,
    async *[Symbol.asyncIterator]() {
      for (let page = first; ;) {
        for (const entry of page.entries) {
          options.signal?.throwIfAborted();
          yield entry;
        }
        if (!page.more) return;
        const size = Math.max(1, Math.floor((pageBytes * page.entries.length) / page.responseBytes));
        page = await fetchPage(Buffer.concat([page.lastKey, Uint8Array.of(0)]), revision, size);
      }
    },
  };
}
