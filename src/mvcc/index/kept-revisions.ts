/**
 * The revisions that a compaction keeps, in six bytes per key. As in etcd, a row's revision alone decides whether it stays:
 * the key in its value may be corrupt.
 *
 * A kept revision is its key's oldest, so this hash table stores only slots, and compares revisions in the index.
 */
import type { KeyIndex } from "./key-index.ts";

export class KeptRevisions {
  isEmpty = true;
  readonly #index: KeyIndex;
  /** Slot + 1, or 0 for a free cell. Linear probing. */
  readonly #cells: Uint32Array;

  /** Has room for every current key. Later keys have no revision that the compaction covers. */
  constructor(index: KeyIndex) {
    this.#index = index;
    this.#cells = new Uint32Array(Math.ceil(1.5 * index.slotCount) + 1);
  }

  addOldest(slot: number): void {
    const index = this.#index;
    const cells = this.#cells;
    index.findOldest(slot);
    let at = this.#firstCell(index.foundMain, index.foundSub);
    while (cells[at] !== 0) if (++at === cells.length) at = 0;
    cells[at] = slot + 1;
    this.isEmpty = false;
  }

  has(main: number, sub: number): boolean {
    const index = this.#index;
    const cells = this.#cells;
    for (let at = this.#firstCell(main, sub); cells[at] !== 0;) {
      index.findOldest(cells[at] - 1);
      if (index.foundMain === main && index.foundSub === sub) return true;
      if (++at === cells.length) at = 0;
    }
    return false;
  }

  #firstCell(main: number, sub: number): number {
    const sum = Math.imul(main, 0x9e3779b1) + Math.imul(sub, 0xc2b2ae35);
    const hash = Math.imul(sum ^ (sum >>> 16), 0x85ebca6b) >>> 0;
    return Math.floor((hash / 2 ** 32) * this.#cells.length);
  }
}
