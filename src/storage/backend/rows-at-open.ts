/**
 * Passes the rows of a database to a reader while the database is opened, which reads all of them anyway. They come in file order.
 *
 * This reports no corruption. If anything is irregular, {@link RowsAtOpen.isComplete} stays false. The reader then starts
 * again with an ordinary scan, which reports the error.
 */
import { CorruptionError } from "../../base/corruption.ts";
import { PagedNumbers } from "../../base/paged-numbers.ts";
import type { Page } from "../bbolt/page.ts";
import type { LeafVisitor } from "../bbolt/reachable.ts";
import { buckets } from "./bucket.ts";
import { isRowKey, readRowCounter, tombstoneKeySize } from "./row-key.ts";

export interface RowSink {
  /** Borrows `value`. @throws {CorruptionError} */
  add(main: number, sub: number, isTombstone: boolean, value: Uint8Array): void;
}

export class RowsAtOpen implements LeafVisitor {
  readonly bucket = buckets.key.bytes;
  /** Whether the sink has received each row once, and nothing else. */
  isComplete = false;
  readonly #sink: RowSink;
  /** Four numbers per rank: main and sub of the leaf's first row, and of its last. Dropped at the end. */
  #bounds: PagedNumbers | undefined = new PagedNumbers(Float64Array);
  #leafCount = 0;

  constructor(sink: RowSink) {
    this.#sink = sink;
  }

  visit(leaf: Page, rank: number): void {
    if (this.#bounds === undefined) return;
    try {
      if (this.#addRows(leaf, this.#bounds, 4 * rank)) this.#leafCount++;
      else this.#bounds = undefined;
    } catch (error) {
      if (!(error instanceof CorruptionError)) throw error;
      this.#bounds = undefined;
    }
  }

  end(leafCount: number): void {
    const bounds = this.#bounds;
    this.#bounds = undefined;
    if (bounds === undefined || leafCount === 0 || leafCount !== this.#leafCount) return;
    for (let at = 4; at < 4 * leafCount; at += 4) {
      const order = bounds.get(at) - bounds.get(at - 2) || bounds.get(at + 1) - bounds.get(at - 1);
      if (order <= 0) return;
    }
    this.isComplete = true;
  }

  /** @returns false if the leaf is empty or has anything but rows. */
  #addRows(leaf: Page, bounds: PagedNumbers, at: number): boolean {
    const { bytes, count } = leaf;
    // An ordinary scan begins at revision 1.
    for (let index = 0, previousMain = 0, previousSub = Infinity; index < count; index++) {
      const offset = leaf.keyOffset(index);
      const size = leaf.keySize(index);
      if (!isRowKey(bytes, offset, size)) return false;
      const main = readRowCounter(bytes, offset);
      const sub = readRowCounter(bytes, offset + 9);
      if (main === previousMain && sub <= previousSub) return false;
      previousMain = main;
      previousSub = sub;
      this.#sink.add(main, sub, size === tombstoneKeySize, leaf.valueAt(index));
      if (index === 0) setPair(bounds, at, main, sub);
      if (index === count - 1) setPair(bounds, at + 2, main, sub);
    }
    return count > 0;
  }
}

function setPair(numbers: PagedNumbers, at: number, first: number, second: number): void {
  numbers.set(at, first);
  numbers.set(at + 1, second);
}
