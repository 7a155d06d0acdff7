/**
 * An append-only list of rows in ascending order of (main, sub, tombstone). One revision may add millions, so a row is four
 * numbers in a page instead of an object, and growing copies nothing:
 *
 *     main | sub | number of the buffer in its page * 2^32 + offset of the value | length of the value * 2 + tombstone
 */
import type { AppendSource } from "../bbolt/append.ts";
import { rowKeySize, tombstoneKeySize, writeRowKey } from "./row-key.ts";

const pageShift = 9;
const pageMask = (1 << pageShift) - 1;
const columns = 4;
const offsetRange = 2 ** 32;

export class BufferedRows implements AppendSource {
  length = 0;
  readonly #pages: Float64Array[] = [];
  /** By page. Consecutive values usually share a buffer: the store allocates them from slabs. */
  readonly #buffers: ArrayBufferLike[][] = [];

  main(index: number): number {
    return this.#cell(index, 0);
  }

  sub(index: number): number {
    return this.#cell(index, 1);
  }

  isTombstone(index: number): boolean {
    return (this.#cell(index, 3) & 1) === 1;
  }

  valueSize(index: number): number {
    return this.#cell(index, 3) >>> 1;
  }

  /** A view. */
  value(index: number): Uint8Array {
    const address = this.#cell(index, 2);
    const buffer = this.#buffers[index >>> pageShift][Math.floor(address / offsetRange)];
    return new Uint8Array(buffer, address >>> 0, this.valueSize(index));
  }

  keySize(index: number): number {
    return this.isTombstone(index) ? tombstoneKeySize : rowKeySize;
  }

  writeKey(index: number, target: Uint8Array, offset: number): void {
    writeRowKey(target, offset, this.main(index), this.sub(index), this.isTombstone(index));
  }

  /** Negative if the row at `index` is before the given row, positive if it is after. */
  compare(index: number, main: number, sub: number, tombstone: boolean): number {
    return this.main(index) - main || this.sub(index) - sub || Number(this.isTombstone(index)) - Number(tombstone);
  }

  isAfterLast(main: number, sub: number, tombstone: boolean): boolean {
    return this.length === 0 || this.compare(this.length - 1, main, sub, tombstone) < 0;
  }

  /** Requires {@link isAfterLast}. Retains the buffer of `value`. */
  append(main: number, sub: number, tombstone: boolean, value: Uint8Array): void {
    const at = (this.length & pageMask) * columns;
    const { buffer } = value;
    if (at === 0) {
      this.#pages.push(new Float64Array(columns << pageShift));
      this.#buffers.push([buffer]);
    }
    const buffers = this.#buffers[this.length >>> pageShift];
    if (buffers[buffers.length - 1] !== buffer) buffers.push(buffer);
    const page = this.#pages[this.length++ >>> pageShift];
    page[at] = main;
    page[at + 1] = sub;
    page[at + 2] = (buffers.length - 1) * offsetRange + value.byteOffset;
    page[at + 3] = value.length * 2 + Number(tombstone);
  }

  /** Index of the first row at or after (main, sub) among the first `limit`. */
  lowerBound(main: number, sub: number, limit: number): number {
    let low = 0;
    let high = limit;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.compare(middle, main, sub, false) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** Index of a row among the first `limit`, or -1. */
  find(main: number, sub: number, tombstone: boolean | undefined, limit: number): number {
    if (limit === 0 || main < this.main(0) || main > this.main(limit - 1)) return -1;
    for (let at = this.lowerBound(main, sub, limit); at < limit; at++) {
      if (this.main(at) !== main || this.sub(at) !== sub) return -1;
      if (tombstone === undefined || tombstone === this.isTombstone(at)) return at;
    }
    return -1;
  }

  #cell(index: number, column: number): number {
    return this.#pages[index >>> pageShift][(index & pageMask) * columns + column];
  }
}
