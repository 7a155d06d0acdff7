/** The keys of a range that the console's user may read. etcd rejects a range unless all of it is permitted. */
import {
  atOneRevision,
  type RangeScan,
  type ScannedPage,
  scanRange,
  type SendRange,
} from "../../../client/tools/range-scan.ts";
import { apiErrorOf } from "./api-error.ts";
import { intersect, type KeyRange, mergeRanges, rangeFields, toByteString } from "./byte-string.ts";
import { grantsOf, rolesOf } from "./grants.ts";
import type { Reader } from "./reader.ts";

export class ReadableKeys {
  readonly #send: SendRange;
  /** Sorted and disjoint. */
  readonly ranges: readonly KeyRange[];
  readonly isFiltered: boolean;
  /** The counts that responses have included, by `idOf` their range. Counting again would walk the member's key index again. */
  readonly #counts = new Map<string, number>();

  private constructor(reader: Reader, ranges: readonly KeyRange[], isFiltered: boolean) {
    this.#send = atOneRevision((request) => reader.range(request));
    this.ranges = ranges;
    this.isFiltered = isFiltered;
  }

  /**
   * Calls `use` with the whole range and, if that is denied, with its permitted parts.
   *
   * @throws {ClientError} "permission denied" when the user may read no part of `range`.
   */
  static async use<Result>(
    reader: Reader,
    range: KeyRange,
    user: string | undefined,
    use: (keys: ReadableKeys) => Promise<Result>,
  ): Promise<Result> {
    try {
      return await use(new ReadableKeys(reader, [range], false));
    } catch (error) {
      if (user === undefined || apiErrorOf(error).kind !== "not-permitted") throw error;
      const ranges = intersect(await grantedRanges(reader, user), range);
      if (ranges.length === 0) throw error;
      return use(new ReadableKeys(reader, ranges, true));
    }
  }

  async count(window: KeyRange): Promise<number> {
    let count = 0;
    for (const range of intersect(this.ranges, window).map(rangeFields)) {
      count += this.#counts.get(idOf(range)) ?? Number((await this.#send({ ...range, countOnly: true })).count);
    }
    return count;
  }

  /** The keys of `window`, without values and, on etcd 3.7, without leases. A folder that spans several of `ranges` appears in several pages. */
  async *scan(window: KeyRange, options: Omit<RangeScan, "read">): AsyncIterable<ScannedPage> {
    const read: RangeScan["read"] = async (request) => {
      const response = await this.#send({ ...request, keysOnly: true });
      this.#counts.set(idOf(request), Number(response.count));
      return response;
    };
    for (const { key, rangeEnd } of intersect(this.ranges, window).map(rangeFields))
      yield* scanRange({ ...options, read }, key, rangeEnd);
  }
}

function idOf({ key, rangeEnd }: ReturnType<typeof rangeFields>): string {
  return JSON.stringify([key, rangeEnd].map(toByteString));
}

async function grantedRanges(reader: Reader, user: string): Promise<KeyRange[]> {
  const grants = [];
  for (const role of await rolesOf(reader, user)) grants.push(await grantsOf(reader, role));
  return mergeRanges(grants.flatMap((each) => each?.reads ?? []));
}
