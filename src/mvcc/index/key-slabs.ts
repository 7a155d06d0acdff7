/**
 * Bytes of all keys of the index, in slabs of 128 KiB: no object per key, nothing for the garbage collector to walk.
 *
 * An entry is 2-aligned:
 *
 *     +0  u16: length of the key, or 0x7fff when it has a slab of its own, with 0x8000 when it is freed
 *     +2  key bytes, padded to a multiple of 2
 *
 * and is named by its address: slab number in the upper 16 bits, offset / 2 in the lower 16. A key too long to share a
 * slab gets one of its own. Written bytes never change: a view of a key stays valid even after its slab is evacuated.
 *
 * Removal only marks an entry. {@link evacuate} moves the live keys of a mostly dead slab to the tail, one slab per call.
 */
import { assert } from "../../base/assert.ts";

const slabBytes = 128 * 1024;
const headerBytes = 2;
/** Longer entries get their own slab, so that at most an eighth of a slab is wasted at its end. */
const sharedBytesMax = slabBytes / 8;
/** 16 bits of an address, without {@link unusedAddress}: 8 GiB of keys. */
const slabsMax = 0xffff;
const freedBit = 0x8000;
const lengthMask = 0x7fff;
const dedicatedSlab = 0x7fff;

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
  #tail = -1;
  #tailEnd = slabBytes;
  #allocated = 0;
  #evacuateNext = 0;

  /** Memory held, in bytes. */
  get allocatedBytes(): number {
    return this.#allocated;
  }

  /** Copies `key` in; returns its address. */
  add(key: Uint8Array): number {
    const size = entrySize(key.length);
    if (size > sharedBytesMax) return this.#addDedicated(key);
    if (this.#tailEnd + size > slabBytes) {
      this.#tail = this.#newSlab(slabBytes);
      this.#tailEnd = 0;
    }
    const slab = this.#tail;
    const offset = this.#tailEnd;
    this.#tailEnd += size;
    this.#halves[slab][offset >>> 1] = key.length;
    this.#bytes[slab].set(key, offset + headerBytes);
    this.#live[slab] += size;
    return ((slab << 16) | (offset >>> 1)) >>> 0;
  }

  #addDedicated(key: Uint8Array): number {
    const size = headerBytes + key.length;
    const slab = this.#newSlab(size);
    this.#halves[slab][0] = dedicatedSlab;
    this.#bytes[slab].set(key, headerBytes);
    this.#live[slab] = size;
    return (slab << 16) >>> 0;
  }

  remove(address: number): void {
    const slab = address >>> 16;
    const halves = this.#halves[slab];
    const half = address & 0xffff;
    assert(halves[half] < freedBit, "key removed twice");
    this.#live[slab] -= halves[half] === dedicatedSlab ? this.#live[slab] : entrySize(halves[half]);
    halves[half] |= freedBit;
    if (this.#live[slab] === 0 && slab !== this.#tail) this.#dropSlab(slab);
  }

  /** A view that stays valid; see the file header. */
  view(address: number): Uint8Array {
    // Takes half as long as `subarray`.
    return new Uint8Array(this.#bytes[address >>> 16].buffer, startOf(address), this.length(address));
  }

  length(address: number): number {
    const slab = address >>> 16;
    const length = this.#halves[slab][address & 0xffff] & lengthMask;
    return length === dedicatedSlab ? this.#bytes[slab].length - headerBytes : length;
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
    const start = (address & 0xffff) + headerBytes / 2;
    const otherStart = (other & 0xffff) + headerBytes / 2;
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
   * call costs at most half a slab's worth of copying (about 1,000 keys of 60 bytes), and the look-up of each key.
   */
  evacuate(owner: KeyOwner): void {
    if (this.#bytes.length === 0) return;
    this.#evacuateNext = (this.#evacuateNext + 1) % this.#bytes.length;
    const slab = this.#evacuateNext;
    const bytes = this.#bytes[slab];
    if (slab === this.#tail || bytes.length !== slabBytes || this.#live[slab] * 2 >= slabBytes) return;
    const halves = this.#halves[slab];
    let offset = 0;
    while (this.#live[slab] > 0) {
      const header = halves[offset >>> 1];
      const length = header & lengthMask;
      if (header < freedBit) {
        const start = offset + headerBytes;
        const key = bytes.subarray(start, start + length);
        owner.keyMoved(key, this.add(key));
        halves[offset >>> 1] |= freedBit;
        this.#live[slab] -= entrySize(length);
      }
      offset += entrySize(length);
    }
    this.#dropSlab(slab);
  }

  /** Number of slabs that {@link evacuate} cycles through. */
  get slabCount(): number {
    return this.#bytes.length;
  }

  #newSlab(size: number): number {
    const slab = this.#unused.pop() ?? this.#bytes.length;
    assert(slab < slabsMax, "key index is full: 8 GiB of keys");
    const bytes = new Uint8Array(size);
    this.#bytes[slab] = bytes;
    this.#halves[slab] = new Uint16Array(bytes.buffer, 0, size >>> 1);
    this.#views[slab] = new DataView(bytes.buffer);
    this.#live[slab] = 0;
    this.#allocated += size;
    return slab;
  }

  #dropSlab(slab: number): void {
    this.#allocated -= this.#bytes[slab].length;
    this.#bytes[slab] = new Uint8Array(0);
    this.#halves[slab] = new Uint16Array(0);
    this.#views[slab] = new DataView(new ArrayBuffer(0));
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

function entrySize(length: number): number {
  return (headerBytes + length + 1) & ~1;
}

/** Where the key's bytes begin in its slab. */
function startOf(address: number): number {
  return ((address & 0xffff) << 1) + headerBytes;
}
