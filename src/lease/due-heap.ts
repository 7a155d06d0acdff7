/** A binary min-heap of lease slots, ordered by due time. It tracks each slot's position, so rescheduling costs O(log n). */
import { PagedNumbers } from "../base/paged-numbers.ts";

export class DueHeap {
  /** Indexed by heap position. */
  readonly #slots = new PagedNumbers(Uint32Array);
  readonly #dueMs = new PagedNumbers(Float64Array);
  /** The heap position of each slot. The root is at position 1; 0 means absent. */
  readonly #positions = new PagedNumbers(Uint32Array);
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** Infinity if the heap is empty. */
  get firstDueMs(): number {
    return this.#size === 0 ? Infinity : this.#dueMs.get(1);
  }

  /** The slot that is due first. The heap must not be empty. */
  get first(): number {
    return this.#slots.get(1);
  }

  /** Adds the slot, or moves it if it is present. */
  schedule(slot: number, dueMs: number): void {
    this.#sift(slot, dueMs, this.#positions.get(slot) || ++this.#size);
  }

  /** Does nothing if the slot is absent. */
  remove(slot: number): void {
    const position = this.#positions.get(slot);
    if (position === 0) return;
    this.#positions.set(slot, 0);
    const last = this.#size--;
    if (position !== last) this.#sift(this.#slots.get(last), this.#dueMs.get(last), position);
  }

  /** Sifts the gap at `from` up or down to where `dueMs` belongs, and fills it. */
  #sift(slot: number, dueMs: number, from: number): void {
    const due = this.#dueMs;
    let position = from;
    while (position > 1 && due.get(position >>> 1) > dueMs) position = this.#move(position >>> 1, position);
    for (let child = 2 * position; child <= this.#size; child = 2 * position) {
      if (child < this.#size && due.get(child + 1) < due.get(child)) child++;
      if (due.get(child) >= dueMs) break;
      position = this.#move(child, position);
    }
    this.#put(slot, dueMs, position);
  }

  /** @returns the new gap. */
  #move(from: number, to: number): number {
    this.#put(this.#slots.get(from), this.#dueMs.get(from), to);
    return from;
  }

  #put(slot: number, dueMs: number, position: number): void {
    this.#slots.set(position, slot);
    this.#dueMs.set(position, dueMs);
    this.#positions.set(slot, position);
  }
}
