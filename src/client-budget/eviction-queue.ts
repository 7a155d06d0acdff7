/** A priority queue for few distinct ranks that may change: the lowest rank first, and within a rank the newest item. */
export class EvictionQueue<Item> {
  readonly #rankOf: (item: Item) => number | undefined;
  readonly #ranks = new Map<Item, number>();
  /** An entry is stale if `#ranks` has another rank for its item. */
  readonly #buckets = new Map<number, Item[]>();
  #lowestRank = Infinity;

  /** @param rankOf - returns undefined to omit the item. */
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
    const bucket = this.#buckets.get(rank);
    if (bucket === undefined) this.#buckets.set(rank, [item]);
    else bucket.push(item);
    this.#lowestRank = Math.min(this.#lowestRank, rank);
  }

  take(): Item | undefined {
    while (this.#buckets.size > 0) {
      const rank = this.#lowestRank;
      const item = this.#buckets.get(rank)!.pop();
      if (item === undefined) {
        this.#buckets.delete(rank);
        this.#lowestRank = Math.min(...this.#buckets.keys());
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
