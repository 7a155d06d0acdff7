/** A priority queue for few distinct ranks that may change: the lowest rank first, and within a rank the newest item. */
export class EvictionQueue<Item> {
  readonly #rankOf: (item: Item) => number | undefined;
  readonly #ranks = new Map<Item, number>();
  /** An entry is stale if `#ranks` has another rank for its item. */
  readonly #buckets: Item[][] = [];
  #lowestRank = 0;

  /** @param rankOf - a small non-negative integer, or undefined to omit the item. */
  constructor(items: Iterable<Item>, rankOf: (item: Item) => number | undefined) {
    this.#rankOf = rankOf;
    for (const item of items) this.update(item);
  }

  /** Call for a new item, and when a rank may have decreased. {@link take} notices an increase. */
  update(item: Item): void {
    const rank = this.#rankOf(item);
    if (rank === undefined) return void this.#ranks.delete(item);
    if (rank === this.#ranks.get(item)) return;
    this.#ranks.set(item, rank);
    while (this.#buckets.length <= rank) this.#buckets.push([]);
    this.#buckets[rank].push(item);
    this.#lowestRank = Math.min(this.#lowestRank, rank);
  }

  take(): Item | undefined {
    while (this.#lowestRank < this.#buckets.length) {
      const rank = this.#lowestRank;
      const item = this.#buckets[rank].pop();
      if (item === undefined) {
        this.#lowestRank++;
      } else if (this.#ranks.get(item) === rank) {
        this.update(item);
        if (this.#ranks.get(item) !== rank) continue;
        this.#ranks.delete(item);
        return item;
      }
    }
    return undefined;
  }
}
