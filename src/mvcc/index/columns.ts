/**
 * Per-key data of the index, as typed-array columns in pages of 16,384 slots (36 bytes a key): growing allocates one
 * page and copies nothing.
 *
 *     address   u32   where the key's bytes are (key-slabs.ts)
 *     main      f64   newest revision of the key
 *     words     2 u32 its sub with the tombstone bit; twice the size of its row (`sizeOfRow` in stored-pair.ts), with the leased bit
 *     age       u32   main - create_revision of the current generation, or `wide`
 *     version   u32   puts in the current generation, or `wide`; 0 when the key is deleted
 *     history   u32   older revisions (revision-pool.ts)
 *     chunk     u32   which chunk of the key order holds the slot (sorted-slots.ts)
 *
 * `wide` marks a value that does not fit in four bytes and is stored in a sparse column instead, which is very rare.
 */
import { PagedNumbers } from "../../base/paged-numbers.ts";
import { Uint32List } from "../../base/uint32-list.ts";
import { unusedAddress } from "./key-slabs.ts";

const pageShift = 14;
const pageSlots = 1 << pageShift;
const pageMask = pageSlots - 1;

/** Set in the size word when the newest row has a lease; only then can the key be attached to one. */
export const leasedBit = 1;
export const subMask = 0x7fff_ffff;

const wide = 0xffff_ffff;

interface Page {
  readonly address: Uint32Array;
  readonly main: Float64Array;
  /** Two for each slot: sub, size word. */
  readonly words: Uint32Array;
  readonly age: Uint32Array;
  readonly version: Uint32Array;
  readonly history: Uint32Array;
  readonly chunk: Uint32Array;
}

export class Columns {
  readonly pages: Page[] = [];
  readonly #free = new Uint32List();
  /** Create revisions and versions of the slots whose column holds `wide`. */
  readonly #wideCreates = new PagedNumbers(Float64Array);
  readonly #wideVersions = new PagedNumbers(Float64Array);
  /** Number of slots ever allocated; every slot number is below it. */
  slotCount = 0;

  get allocatedBytes(): number {
    return this.pages.length * pageSlots * 36;
  }

  allocate(): number {
    const reused = this.#free.pop();
    if (reused !== undefined) return reused;
    const slot = this.slotCount++;
    if (slot >>> pageShift === this.pages.length) this.pages.push(newPage());
    return slot;
  }

  release(slot: number): void {
    this.page(slot).address[slot & pageMask] = unusedAddress;
    this.#free.push(slot);
  }

  page(slot: number): Page {
    return this.pages[slot >>> pageShift];
  }

  at(slot: number): number {
    return slot & pageMask;
  }

  address(slot: number): number {
    return this.pages[slot >>> pageShift].address[slot & pageMask];
  }

  create(slot: number): number {
    const page = this.page(slot);
    const age = page.age[slot & pageMask];
    return age === wide ? this.#wideCreates.get(slot) : page.main[slot & pageMask] - age;
  }

  /** Call after every change of `main` of a live key. A corrupt row may contain any value. */
  setCreate(slot: number, create: number): void {
    const { age, main } = this.page(slot);
    const at = slot & pageMask;
    const value = main[at] - create;
    const isWide = value < 0 || value >= wide;
    if (isWide) this.#wideCreates.set(slot, create);
    age[at] = isWide ? wide : value;
  }

  version(slot: number): number {
    const version = this.page(slot).version[slot & pageMask];
    return version === wide ? this.#wideVersions.get(slot) : version;
  }

  setVersion(slot: number, value: number): void {
    const { version } = this.page(slot);
    const at = slot & pageMask;
    const isWide = value >= wide;
    if (isWide) this.#wideVersions.set(slot, value);
    version[at] = isWide ? wide : value;
  }

  isLive(slot: number): boolean {
    return this.page(slot).version[slot & pageMask] !== 0;
  }

  isUsed(slot: number): boolean {
    return this.address(slot) !== unusedAddress;
  }
}

export function sizeWord(bytes: number, isLeased: boolean): number {
  return 2 * bytes + (isLeased ? leasedBit : 0);
}

/** Size of the newest row. */
export function newestBytes({ words }: Page, at: number): number {
  return words[2 * at + 1] >>> 1;
}

function newPage(): Page {
  return {
    address: new Uint32Array(pageSlots).fill(unusedAddress),
    main: new Float64Array(pageSlots),
    words: new Uint32Array(2 * pageSlots),
    age: new Uint32Array(pageSlots),
    version: new Uint32Array(pageSlots),
    history: new Uint32Array(pageSlots),
    chunk: new Uint32Array(pageSlots),
  };
}
