/**
 * Which key is attached to which lease. Keys are the store's small integers ("items"), so paged arrays replace a Map and a
 * Set, which would rehash millions of entries in one event-loop iteration.
 */
export interface KeyOwner {
  readonly id: bigint;
  /** Unordered. Detaching moves the last item into the gap. */
  readonly items: number[];
}

interface Page {
  readonly owners: (KeyOwner | undefined)[];
  /** Where each item is in its owner's `items`. */
  readonly positions: Uint32Array;
}

const pageShift = 10;
const pageItems = 1 << pageShift;

export class Attachments {
  readonly #pages: (Page | undefined)[] = [];

  /** 0n if the item has no lease. */
  leaseOf(item: number): bigint {
    return this.#pages[item >>> pageShift]?.owners[item % pageItems]?.id ?? 0n;
  }

  /** Detaches the item from its lease, if any, and attaches it to `owner`. @returns whether there is an owner. */
  set(item: number, owner: KeyOwner | undefined): boolean {
    this.#detach(item);
    if (owner === undefined) return false;
    const page = this.#page(item);
    page.owners[item % pageItems] = owner;
    page.positions[item % pageItems] = owner.items.push(item) - 1;
    return true;
  }

  #detach(item: number): void {
    const page = this.#pages[item >>> pageShift];
    const owner = page?.owners[item % pageItems];
    if (page === undefined || owner === undefined) return;
    page.owners[item % pageItems] = undefined;
    const last = owner.items.pop()!;
    if (last === item) return;
    const position = page.positions[item % pageItems];
    owner.items[position] = last;
    this.#page(last).positions[last % pageItems] = position;
  }

  #page(item: number): Page {
    return (this.#pages[item >>> pageShift] ??= {
      owners: Array.from<KeyOwner | undefined>({ length: pageItems }),
      positions: new Uint32Array(pageItems),
    });
  }
}
