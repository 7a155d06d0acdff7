/** Finds the largest keys and the keys with the longest history, in one scan. */
import { compareBytes } from "../../base/bytes.ts";
import type { Steps } from "../../base/steps.ts";
import type { KeyIndex } from "../index/key-index.ts";
import type { Usage } from "./usage.ts";

export interface KeyUsage extends Usage {
  /** Must not be modified. */
  readonly key: Uint8Array;
}

export interface TopKeys {
  /** By current size, largest first. */
  readonly largest: readonly KeyUsage[];
  /** By the number of older revisions, most first. */
  readonly mostRevised: readonly KeyUsage[];
}

/** Keys scanned between two yields: a millisecond or so. */
const slotsPerStep = 50_000;
/** The cost of comparing two keys, in scanned slots. */
const slotsPerComparison = 16;

/** @param count - maximum length of each list. */
export function* topKeys(index: KeyIndex, count: number): Steps<TopKeys> {
  let work = 0;
  // Ties are in key order, because the order of slots changes with a restart.
  const precedes = (slot: number, listed: number): boolean => {
    work += slotsPerComparison;
    return !index.isUsed(listed) || compareBytes(index.key(slot), index.key(listed)) < 0;
  };
  const largest = new TopList(count, precedes);
  const mostRevised = new TopList(count, precedes);
  for (let slot = 0; slot < index.slotCount; slot++) {
    largest.offer(slot, index.liveBytes(slot));
    mostRevised.offer(slot, index.olderRevisions(slot));
    if (++work < slotsPerStep) continue;
    work = 0;
    yield;
  }
  // Keys may have changed during the scan, so report their current usage.
  const usageOf = ({ items: slots }: TopList<number>): KeyUsage[] =>
    slots.filter((slot) => index.isUsed(slot)).map((slot) => ({ key: index.key(slot), ...index.usage(slot) }));
  return {
    largest: usageOf(largest).sort((a, b) => b.liveBytes - a.liveBytes),
    mostRevised: usageOf(mostRevised).sort((a, b) => b.historyRows - a.historyRows),
  };
}

/** The items with the highest positive values, in descending order. */
export class TopList<Item> {
  readonly items: Item[] = [];
  readonly #values: number[] = [];
  readonly #count: number;
  readonly #precedes: (item: Item, listed: Item) => boolean;
  /** The minimum value that a new entry must reach. */
  #threshold = 0;

  /** @param precedes - orders items of equal value. Default: the earlier offer is first. */
  constructor(count: number, precedes: (item: Item, listed: Item) => boolean = () => false) {
    this.#precedes = precedes;
    this.#count = count;
  }

  offer(item: Item, value: number): void {
    if (value <= 0 || value < this.#threshold) return;
    let at = this.items.length;
    for (; at > 0 && this.#values[at - 1] <= value; at--) {
      if (this.#values[at - 1] === value && !this.#precedes(item, this.items[at - 1])) break;
    }
    if (at === this.#count) return;
    this.items.splice(at, 0, item);
    this.#values.splice(at, 0, value);
    if (this.items.length > this.#count) {
      this.items.pop();
      this.#values.pop();
    }
    if (this.items.length === this.#count) this.#threshold = this.#values[this.#count - 1];
  }
}
