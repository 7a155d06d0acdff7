/** A queue that serves its groups in turn, and the items of each group in order. */
export class RoundRobin<Key, Item> {
  /** Insertion order is the order of service at both levels. No group is empty. */
  readonly #groups = new Map<Key, Set<Item>>();

  get isEmpty(): boolean {
    return this.#groups.size === 0;
  }

  sizeOf(key: Key): number {
    return this.#groups.get(key)?.size ?? 0;
  }

  add(key: Key, item: Item): void {
    this.#groups.set(key, (this.#groups.get(key) ?? new Set<Item>()).add(item));
  }

  /** Removes the first item of the next group. */
  take(): Item | undefined {
    for (const key of this.#groups.keys()) return this.takeFrom(key);
    return undefined;
  }

  /** Removes the first item of a group, which then comes last. */
  takeFrom(key: Key): Item | undefined {
    const items = this.#groups.get(key);
    if (items === undefined) return undefined;
    const [item] = items;
    items.delete(item);
    this.#groups.delete(key);
    if (items.size > 0) this.#groups.set(key, items);
    return item;
  }
}
