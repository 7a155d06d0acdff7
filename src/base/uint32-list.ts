/** A list of 32-bit numbers outside the JavaScript heap. V8 aborts the process when an ordinary array grows beyond 112 million. */
const capacityMin = 16;

export class Uint32List {
  length = 0;
  #items = new Uint32Array(capacityMin);

  /** Valid until the list changes. */
  get view(): Uint32Array {
    return this.#items.subarray(0, this.length);
  }

  get(index: number): number {
    return this.#items[index];
  }

  /** @param index - below the length. */
  set(index: number, value: number): void {
    this.#items[index] = value;
  }

  /** @returns the index of the value. */
  push(value: number): number {
    if (this.length === this.#items.length) this.#resize(2 * this.length);
    this.#items[this.length] = value;
    return this.length++;
  }

  pop(): number | undefined {
    if (this.length === 0) return undefined;
    if (this.length >= capacityMin && 4 * this.length <= this.#items.length) this.#resize(2 * this.length);
    return this.#items[--this.length];
  }

  clear(): void {
    this.length = 0;
    if (this.#items.length > capacityMin) this.#resize(capacityMin);
  }

  #resize(capacity: number): void {
    const items = new Uint32Array(capacity);
    items.set(this.view);
    this.#items = items;
  }
}
