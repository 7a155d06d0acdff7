/** The keys of a range that the console's user may read. etcd rejects a range unless all of it is permitted. */
import { methods } from "../../../client/methods.ts";
import { Permission_Type } from "../../../wire/gen/authpb/auth.ts";
import type { KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import { apiErrorOf } from "./api-error.ts";
import { intersect, type KeyRange, mergeRanges, rangeFields, rangeOf, toByteString } from "./byte-string.ts";
import type { Reader } from "./reader.ts";

export interface Batch {
  /** Without values. */
  readonly kvs: readonly KeyValue[];
  readonly hasMore: boolean;
}

export class ReadableKeys {
  readonly #reader: Reader;
  /** Sorted and disjoint. */
  readonly ranges: readonly KeyRange[];
  readonly isFiltered: boolean;
  total = 0;

  private constructor(reader: Reader, ranges: readonly KeyRange[], isFiltered: boolean) {
    this.#reader = reader;
    this.ranges = ranges;
    this.isFiltered = isFiltered;
  }

  /** @throws {ClientError} "permission denied" when the user may read no part of `range`. */
  static async open(reader: Reader, range: KeyRange, user: string | undefined): Promise<ReadableKeys> {
    let keys = new ReadableKeys(reader, [range], false);
    try {
      keys.total = await keys.count(range);
    } catch (error) {
      if (user === undefined || apiErrorOf(error).kind !== "not-permitted") throw error;
      keys = new ReadableKeys(reader, intersect(await grantedRanges(reader, user), range), true);
      if (keys.ranges.length === 0) throw error;
      keys.total = await keys.count(range);
    }
    return keys;
  }

  async count(window: KeyRange): Promise<number> {
    let count = 0;
    for (const range of intersect(this.ranges, window)) {
      count += Number((await this.#reader.range({ ...rangeFields(range), countOnly: true })).count);
    }
    return count;
  }

  /** The first `limit` keys of `window`. */
  async read(window: KeyRange, limit: number): Promise<Batch> {
    const kvs: KeyValue[] = [];
    for (const range of intersect(this.ranges, window)) {
      if (kvs.length === limit) return { kvs, hasMore: true };
      const request = { ...rangeFields(range), keysOnly: true, limit: BigInt(limit - kvs.length) };
      const response = await this.#reader.range(request);
      kvs.push(...response.kvs);
      if (response.more) return { kvs, hasMore: true };
    }
    return { kvs, hasMore: false };
  }
}

/** Every user may read their own account and roles. */
async function grantedRanges({ client, options }: Reader, user: string): Promise<KeyRange[]> {
  const ranges: KeyRange[] = [];
  for (const role of (await client.call(methods.userGet, { name: user }, options)).roles) {
    for (const { permType, key, rangeEnd } of (await client.call(methods.roleGet, { role }, options)).perm) {
      if (permType !== Permission_Type.WRITE) ranges.push(rangeOf(toByteString(key), toByteString(rangeEnd)));
    }
  }
  return mergeRanges(ranges);
}
