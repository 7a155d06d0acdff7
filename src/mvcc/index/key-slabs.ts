/**
 * Bytes of all keys of the index, in slabs: no object per key, nothing for the garbage collector to walk.
 *
 * An entry begins at a multiple of its slab's unit:
 *
 *     +0  u16: length of the key, or 0x7fff for a longer one, with 0x8000 when it is freed
 *     +2  key bytes, padded to a multiple of the unit
 *
 * and is named by its address: slab number in the upper 16 bits, offset / unit in the lower 16. Each quarter of the slab numbers
 * has four times the unit of the previous one, so the first 2 GiB of keys waste little, and 32 bits still address 170 GiB:
 *
 *     unit    2 bytes   8 bytes   32 bytes   128 bytes
 *     slab    128 KiB   512 KiB   2 MiB      8 MiB
 *
 * A key too long to share a slab gets one of its own. Written bytes never change: a view of a key stays valid even after its slab
 * is evacuated.
 *
 * Removal only marks an entry. {@link evacuate} moves the live keys of a mostly dead slab to the tail, one slab per call.
 */
import { assert } from "../../base/assert.ts";

const headerBytes = 2;
/** Entries above this share of a slab get their own, so that no more than that is wasted at a slab's end. */
const sharedFraction = 1 / 8;
/** 16 bits of an address, without {@link unusedAddress}. */
const slabsMax = 0xffff;
const freedBit = 0x8000;
const lengthMask = 0x7fff;
const longKey = 0x7fff;

/** Notified of the new address of a moved key. */
export interface KeyOwner {
  /** `key` is readable at both its old location and `address`. */
  keyMoved(key: Uint8Array, address: number): void;
}

export class KeySlabs {
  readonly #bytes: Uint8Array[] = [];
  readonly #halves: Uint16Array[] = [];
  readonly #views: DataView[] = [];
  /** Bytes of live entries per slab; 0 with an empty array for a slab number not in use. */
  readonly #live: number[] = [];
  readonly #unused: number[] = [];
  /** Per slab and by address, the lengths that do not fit into a header. */
  readonly #longLengths = new Map<number, Map<number, number>>();
  #tail = -1;
  #tailEnd = 0;
  #allocated = 0;
  #evacuateNext = 0;

  /** @param firstSlab - lets a test reach the larger slabs without gigabytes of keys. */
  constructor(firstSlab = 0) {
    while (this.#bytes.length < firstSlab) this.#setSlab(this.#bytes.length, new Uint8Array(0));
  }

  /** Memory held, in bytes. */
  get allocatedBytes(): number {
    return this.#allocated;
  }

  /** Copies `key` in; returns its address. */
  add(key: Uint8Array): number {
    const tail = this.#tail;
    if (tail < 0 || !isShared(tail, key.length) || this.#tailEnd + entrySize(tail, key.length) > slabBytes(tail)) {
      const slab = this.#unused.pop() ?? this.#bytes.length;
      assert(slab < slabsMax, "key index is full");
      const size = isShared(slab, key.length) ? slabBytes(slab) : entrySize(slab, key.length);
      this.#setSlab(slab, new Uint8Array(size));
      if (!isShared(slab, key.length)) return this.#write(slab, 0, key);
      this.#tail = slab;
      this.#tailEnd = 0;
    }
    const offset = this.#tailEnd;
    this.#tailEnd += entrySize(this.#tail, key.length);
    return this.#write(this.#tail, offset, key);
  }

  #write(slab: number, offset: number, key: Uint8Array): number {
    const address = addressOf(slab, offset);
    this.#halves[slab][offset >>> 1] = Math.min(key.length, longKey);
    if (key.length >= longKey) {
      const lengths = this.#longLengths.get(slab) ?? new Map<number, number>();
      this.#longLengths.set(slab, lengths.set(address, key.length));
    }
    this.#bytes[slab].set(key, offset + headerBytes);
    this.#live[slab] += entrySize(slab, key.length);
    return address;
  }

  remove(address: number): void {
    const slab = address >>> 16;
    this.#free(address);
    if (this.#live[slab] === 0 && slab !== this.#tail) this.#dropSlab(slab);
  }

  #free(address: number): void {
    const slab = address >>> 16;
    const halves = this.#halves[slab];
    assert(halves[headerOf(address)] < freedBit, "key removed twice");
    this.#live[slab] -= entrySize(slab, this.length(address));
    halves[headerOf(address)] |= freedBit;
  }

  /** A view that stays valid; see the file header. */
  view(address: number): Uint8Array {
    // Takes half as long as `subarray`.
    return new Uint8Array(this.#bytes[address >>> 16].buffer, startOf(address), this.length(address));
  }

  length(address: number): number {
    const slab = address >>> 16;
    const length = this.#halves[slab][headerOf(address)] & lengthMask;
    return length === longKey ? this.#longLengths.get(slab)!.get(address)! : length;
  }

  /**
   * Copies a key of `length` bytes to `target`. A list calls this for every key. Copying eight bytes at a time is six
   * times as fast as copying bytewise, and three times as fast as creating a view for a native copy.
   *
   * @returns the offset after the copy.
   */
  copy(address: number, length: number, target: DataView, offset: number): number {
    const view = this.#views[address >>> 16];
    const start = startOf(address);
    if (length < 8) {
      for (let index = 0; index < length; index++) target.setUint8(offset + index, view.getUint8(start + index));
      return offset + length;
    }
    const last = length - 8;
    for (let index = 0; index < last; index += 8) copyEight(view, start + index, target, offset + index);
    // The last eight bytes may overlap those already copied.
    copyEight(view, start + last, target, offset + last);
    return offset + length;
  }

  equals(address: number, key: Uint8Array): boolean {
    const { length } = key;
    if (this.length(address) !== length) return false;
    const bytes = this.#bytes[address >>> 16];
    const start = startOf(address);
    for (let index = 0; index < length; index++) if (bytes[start + index] !== key[index]) return false;
    return true;
  }

  /** Length of the common prefix of the key at `address` and `key`, given that the first `from` bytes are equal. */
  commonPrefix(address: number, key: Uint8Array, from: number): number {
    const bytes = this.#bytes[address >>> 16];
    const start = startOf(address);
    const length = Math.min(this.length(address), key.length);
    let index = from;
    while (index < length && bytes[start + index] === key[index]) index++;
    return index;
  }

  /** Whether two keys have the same first `length` bytes. `length` must be even and at most either key's length. */
  sharesBytes(address: number, other: number, length: number): boolean {
    const halves = this.#halves[address >>> 16];
    const otherHalves = this.#halves[other >>> 16];
    const start = headerOf(address) + headerBytes / 2;
    const otherStart = headerOf(other) + headerBytes / 2;
    const count = length >>> 1;
    for (let index = 0; index < count; index++) {
      if (halves[start + index] !== otherHalves[otherStart + index]) return false;
    }
    return true;
  }

  /** Sign of (key at `address`) - `key`, given the length of their common prefix. */
  orderAfter(address: number, key: Uint8Array, common: number): number {
    const length = this.length(address);
    if (common < length && common < key.length) {
      return this.#bytes[address >>> 16][startOf(address) + common] - key[common];
    }
    return length - key.length;
  }

  /** Four bytes of the key from `depth` on, big endian; bytes beyond its end count as zero. */
  wordAt(address: number, depth: number): number {
    const length = this.length(address);
    const bytes = this.#bytes[address >>> 16];
    const at = startOf(address) + depth;
    if (depth + 4 <= length) {
      return ((bytes[at] << 24) | (bytes[at + 1] << 16) | (bytes[at + 2] << 8) | bytes[at + 3]) >>> 0;
    }
    let value = 0;
    for (let index = 0; index < 4; index++) value = value * 256 + (depth + index < length ? bytes[at + index] : 0);
    return value;
  }

  /**
   * Checks the next slab and, if less than half of it is live, moves the live keys to the tail and drops the slab. One
   * call costs at most half a slab's worth of copying (about 1,000 keys of 60 bytes in a small slab), and the look-up of each key.
   */
  evacuate(owner: KeyOwner): void {
    if (this.#bytes.length === 0) return;
    this.#evacuateNext = (this.#evacuateNext + 1) % this.#bytes.length;
    const slab = this.#evacuateNext;
    const size = this.#bytes[slab].length;
    if (slab === this.#tail || this.#live[slab] * 2 >= size) return;
    for (let offset = 0; this.#live[slab] > 0;) {
      const address = addressOf(slab, offset);
      offset += entrySize(slab, this.length(address));
      if (this.#halves[slab][headerOf(address)] >= freedBit) continue;
      const key = this.view(address);
      owner.keyMoved(key, this.add(key));
      this.#free(address);
    }
    this.#dropSlab(slab);
  }

  /** Number of slabs that {@link evacuate} cycles through. */
  get slabCount(): number {
    return this.#bytes.length;
  }

  #setSlab(slab: number, bytes: Uint8Array): void {
    this.#allocated += bytes.length - (this.#bytes.at(slab)?.length ?? 0);
    this.#bytes[slab] = bytes;
    this.#halves[slab] = new Uint16Array(bytes.buffer);
    this.#views[slab] = new DataView(bytes.buffer);
    this.#live[slab] = 0;
  }

  #dropSlab(slab: number): void {
    this.#setSlab(slab, new Uint8Array(0));
    this.#longLengths.delete(slab);
    this.#unused.push(slab);
  }
}

/** An address that no key can have, because its slab number is never allocated. */
export const unusedAddress = 0xffff_ffff;

/** Copies eight bytes as a double, which preserves all bits unless the value is NaN. */
function copyEight(source: DataView, from: number, target: DataView, to: number): void {
  const eight = source.getFloat64(from, true);
  if (!Number.isNaN(eight)) {
    target.setFloat64(to, eight, true);
  } else {
    target.setInt32(to, source.getInt32(from));
    target.setInt32(to + 4, source.getInt32(from + 4));
  }
}

/** The slab's unit is 2 to this power. */
function unitShift(slab: number): number {
  return 1 + 2 * (slab >>> 14);
}

function slabBytes(slab: number): number {
  return 0x10000 << unitShift(slab);
}

function entrySize(slab: number, length: number): number {
  const mask = (1 << unitShift(slab)) - 1;
  return (headerBytes + length + mask) & ~mask;
}

function isShared(slab: number, length: number): boolean {
  return headerBytes + length <= slabBytes(slab) * sharedFraction;
}

function addressOf(slab: number, offset: number): number {
  return ((slab << 16) | (offset >>> unitShift(slab))) >>> 0;
}

/** Where the entry's header is among the 16-bit words of its slab. */
function headerOf(address: number): number {
  return (address & 0xffff) << (2 * (address >>> 30));
}

/** Where the key's bytes begin in its slab. */
function startOf(address: number): number {
  return 2 * headerOf(address) + headerBytes;
}
