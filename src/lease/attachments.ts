/**
 * Which key is attached to which lease. Keys are the store's small integers ("items"), and leases are slots of the lease table.
 *
 * The items of a lease form a linked list in typed arrays, so that a million small leases need no JavaScript object. A lease with
 * more items gets an array, in which detaching one takes constant time.
 */
import { PagedNumbers } from "../base/paged-numbers.ts";

const listLengthMax = 64;
/** The slot number that means "no lease". */
export const noLease = 0;

export class Attachments {
  /** The lease slot of each item. */
  readonly #owners = new PagedNumbers(Uint32Array);
  /** For each item: the next item in its list, or its position in its lease's array. */
  readonly #links = new PagedNumbers(Uint32Array);
  /** The list head of each lease slot. */
  readonly #heads = new PagedNumbers(Uint32Array);
  readonly #counts = new PagedNumbers(Uint32Array);
  readonly #arrays = new Map<number, number[]>();

  ownerOf(item: number): number {
    return this.#owners.get(item);
  }

  countOf(slot: number): number {
    return this.#counts.get(slot);
  }

  /** Unordered. The result may be live: detaching then moves its last item into the gap. */
  itemsOf(slot: number): readonly number[] {
    return this.#arrays.get(slot) ?? this.#walkList(slot);
  }

  /** Whether {@link itemsOf} returns a live array instead of a copy. */
  hasArray(slot: number): boolean {
    return this.#arrays.has(slot);
  }

  /** Detaches the item from its lease, if any, and attaches it to `slot`. @returns false if `slot` is {@link noLease}. */
  set(item: number, slot: number): boolean {
    this.#detach(item);
    if (slot === noLease) return false;
    const count = this.#counts.get(slot);
    const items = this.#arrays.get(slot) ?? (count < listLengthMax ? undefined : this.#toArray(slot));
    this.#links.set(item, items === undefined ? this.#heads.get(slot) : items.push(item) - 1);
    this.#heads.set(slot, item);
    this.#counts.set(slot, count + 1);
    this.#owners.set(item, slot);
    return true;
  }

  #detach(item: number): void {
    const slot = this.#owners.get(item);
    if (slot === noLease) return;
    this.#owners.set(item, noLease);
    this.#counts.set(slot, this.#counts.get(slot) - 1);
    const link = this.#links.get(item);
    const items = this.#arrays.get(slot);
    if (items === undefined) return this.#unlink(slot, item, link);
    const last = items.pop()!;
    if (items.length === 0) this.#arrays.delete(slot);
    if (last === item) return;
    items[link] = last;
    this.#links.set(last, link);
  }

  #unlink(slot: number, item: number, next: number): void {
    let previous = this.#heads.get(slot);
    if (previous === item) return this.#heads.set(slot, next);
    while (this.#links.get(previous) !== item) previous = this.#links.get(previous);
    this.#links.set(previous, next);
  }

  #walkList(slot: number): number[] {
    const items: number[] = [];
    const count = this.#counts.get(slot);
    for (let item = this.#heads.get(slot); items.length < count; item = this.#links.get(item)) items.push(item);
    return items;
  }

  #toArray(slot: number): number[] {
    const items = this.#walkList(slot);
    for (const [position, item] of items.entries()) this.#links.set(item, position);
    this.#arrays.set(slot, items);
    return items;
  }
}
