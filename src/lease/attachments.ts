/**
 * Which key is attached to which lease. Keys are the store's small integers ("items"), and leases are slots of the lease table.
 *
 * The items of a lease form a linked list in typed arrays, so that a million small leases need no JavaScript object. A lease with
 * more items gets an array, in which detaching one takes constant time.
 */
import { PagedNumbers } from "../base/paged-numbers.ts";
import { ShardedMap } from "../base/sharded-map.ts";
import { Uint32List } from "../base/uint32-list.ts";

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
  readonly #arrays = new ShardedMap<number, Uint32List>();

  ownerOf(item: number): number {
    return this.#owners.get(item);
  }

  countOf(slot: number): number {
    return this.#counts.get(slot);
  }

  /** Unordered, and valid until the lease's items change. */
  itemsOf(slot: number): Uint32Array {
    return this.#arrays.get(slot)?.view ?? this.#walkList(slot);
  }

  /** The live array of a lease that has one. Detaching an item moves the last one into the gap. */
  arrayOf(slot: number): Uint32List | undefined {
    return this.#arrays.get(slot);
  }

  /** Detaches the item from its lease, if any, and attaches it to `slot`. @returns false if `slot` is {@link noLease}. */
  set(item: number, slot: number): boolean {
    this.#detach(item);
    if (slot === noLease) return false;
    const count = this.#counts.get(slot);
    const items = this.#arrays.get(slot) ?? (count < listLengthMax ? undefined : this.#toArray(slot));
    this.#links.set(item, items === undefined ? this.#heads.get(slot) : items.push(item));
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
    items.set(link, last);
    this.#links.set(last, link);
  }

  #unlink(slot: number, item: number, next: number): void {
    let previous = this.#heads.get(slot);
    if (previous === item) return this.#heads.set(slot, next);
    while (this.#links.get(previous) !== item) previous = this.#links.get(previous);
    this.#links.set(previous, next);
  }

  #walkList(slot: number): Uint32Array {
    const items = new Uint32Array(this.#counts.get(slot));
    for (let at = 0, item = this.#heads.get(slot); at < items.length; item = this.#links.get(item)) items[at++] = item;
    return items;
  }

  #toArray(slot: number): Uint32List {
    const items = new Uint32List();
    for (const item of this.#walkList(slot)) this.#links.set(item, items.push(item));
    this.#arrays.set(slot, items);
    return items;
  }
}
