/** A binary heap of lease slots by due time. It remembers where each slot is, so moving one costs O(log n). */
import { PagedNumbers } from "../base/paged-numbers.ts";

export class DueHeap {
  /** By place. */
  readonly #slots = new PagedNumbers(Uint32Array);
  readonly #dueMs = new PagedNumbers(Float64Array);
  /** By slot. The root is at place 1; 0 means absent. */
  readonly #places = new PagedNumbers(Uint32Array);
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
    this.#settle(slot, dueMs, this.#places.get(slot) || ++this.#size);
  }

  /** Does nothing if the slot is absent. */
  remove(slot: number): void {
    const place = this.#places.get(slot);
    if (place === 0) return;
    this.#places.set(slot, 0);
    const last = this.#size--;
    if (place !== last) this.#settle(this.#slots.get(last), this.#dueMs.get(last), place);
  }

  /** Moves the gap at `from` up or down to where `dueMs` belongs, and fills it. */
  #settle(slot: number, dueMs: number, from: number): void {
    const due = this.#dueMs;
    let place = from;
    while (place > 1 && due.get(place >>> 1) > dueMs) place = this.#move(place >>> 1, place);
    for (let child = 2 * place; child <= this.#size; child = 2 * place) {
      if (child < this.#size && due.get(child + 1) < due.get(child)) child++;
      if (due.get(child) >= dueMs) break;
      place = this.#move(child, place);
    }
    this.#put(slot, dueMs, place);
  }

  /** @returns the new gap. */
  #move(from: number, to: number): number {
    this.#put(this.#slots.get(from), this.#dueMs.get(from), to);
    return from;
  }

  #put(slot: number, dueMs: number, place: number): void {
    this.#slots.set(place, slot);
    this.#dueMs.set(place, dueMs);
    this.#places.set(slot, place);
  }
}
