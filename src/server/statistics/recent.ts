/** The last `capacity` items. */
export class Recent<T> {
  readonly #capacity: number;
  readonly #items: T[] = [];
  #count = 0;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  add(item: T): void {
    this.#items[this.#count++ % this.#capacity] = item;
  }

  /** How many items were ever added. */
  get count(): number {
    return this.#count;
  }

  /** The items that were added after the first `count`, oldest first. */
  after(count: number): T[] {
    const items = this.list();
    return items.slice(Math.max(0, items.length - (this.#count - count)));
  }

  /** Oldest first. */
  list(): T[] {
    const oldest = this.#count % this.#capacity;
    return [...this.#items.slice(oldest), ...this.#items.slice(0, oldest)];
  }
}
