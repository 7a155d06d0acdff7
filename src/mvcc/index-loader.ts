/** Builds the index from rows that come in any order, and keeps each key's lease until the leases are loaded. */
import type { HashSeed } from "../base/key-hash.ts";
import type { Steps, WorkMeter } from "../base/steps.ts";
import { KeyIndex } from "./index/key-index.ts";
import type { LeaseBook } from "./lease-book.ts";
import { PairReader, sizeOfRow } from "./stored-pair.ts";

const pageShift = 12;
const pageSlots = 1 << pageShift;

export class IndexLoader {
  readonly index: KeyIndex;
  /** The highest revision of any row; 1 without rows. */
  newestRevision = 1;
  readonly #pair = new PairReader();
  /** By slot, in pages. An element counts only if the index says that the key is leased. */
  readonly #leases: (BigInt64Array | undefined)[] = [];

  constructor(seed: HashSeed | undefined) {
    this.index = new KeyIndex(seed);
    this.index.beginLoad();
  }

  /** Borrows `row`. @returns the slot of its key. @throws {CorruptionError} */
  add(main: number, sub: number, isTombstone: boolean, row: Uint8Array): number {
    const pair = this.#pair.read(row);
    const { key, createRevision, version, hasLease } = pair;
    const slot = this.index.load(key, main, sub, isTombstone, createRevision, version, hasLease, sizeOfRow(row));
    if (hasLease && this.index.isNewest(slot, main, sub))
      (this.#leases[slot >>> pageShift] ??= new BigInt64Array(pageSlots))[slot % pageSlots] = pair.lease;
    if (main > this.newestRevision) this.newestRevision = main;
    return slot;
  }

  /** Attaches the keys, and sorts the index. @param onUnknown - called with the lease of each key whose lease does not exist. */
  *finish(leases: Pick<LeaseBook, "attach">, meter: WorkMeter, onUnknown: (lease: bigint) => void): Steps<void> {
    const { index } = this;
    for (const [number, page] of this.#leases.entries()) {
      if (page === undefined) continue;
      const first = number * pageSlots;
      for (let slot = first; slot < Math.min(first + pageSlots, index.slotCount); slot++) {
        if (index.isLeased(slot) && !leases.attach(page[slot - first], slot)) onUnknown(page[slot - first]);
        if (meter.spend()) yield;
      }
      this.#leases[number] = undefined;
    }
    yield* index.endLoad();
  }
}
