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

  /** Oldest first. */
  list(): T[] {
    const oldest = this.#count % this.#capacity;
    return [...this.#items.slice(oldest), ...this.#items.slice(0, oldest)];
  }
}
