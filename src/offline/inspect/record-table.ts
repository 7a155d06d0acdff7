/**
 * One record for each key, encoded in one buffer. As objects, the records would outlive the young generation of a tool's small heap,
 * and collecting them would cost as much as sorting them. A record is:
 *
 *     key length u32, little endian | the fields, as the format writes them | key
 */
import { randomFillSync } from "node:crypto";
import { viewOf } from "../../base/bytes.ts";
import { hashKey } from "../../base/key-hash.ts";

export interface Keyed {
  /** Latin-1, so that strings compare as bytes do. */
  readonly key: string;
}

export interface RecordFormat<Item extends Keyed> {
  /** The size of the fields other than the key. */
  readonly bytes: number;
  write(item: Item, buffer: Buffer, at: number): void;
  read(key: string, buffer: Buffer, at: number): Item;
  /** The record that replaces two of the same key. Default: the newer one. */
  combine?(older: Item, newer: Item): Item;
}

export const lengthBytes = 4;
const firstBufferBytes = 4096;
const firstSlots = 64;
const free = -1;

export class RecordTable<Item extends Keyed> {
  readonly #format: RecordFormat<Item>;
  readonly #headerBytes: number;
  readonly #seed = randomFillSync(new Int32Array(2));
  #buffer = Buffer.allocUnsafeSlow(firstBufferBytes);
  #view = new DataView(this.#buffer.buffer);
  #usedBytes = 0;
  /** The offsets of the records. */
  #offsets: number[] = [];
  /** The same offsets by the hash of the key, with linear probing. At most half of the slots are used. */
  #slots = new Float64Array(firstSlots).fill(free);

  constructor(format: RecordFormat<Item>) {
    this.#format = format;
    this.#headerBytes = lengthBytes + format.bytes;
  }

  /** Takes records from oldest to newest. @returns whether the key is new. */
  add(item: Item): boolean {
    const { key } = item;
    const format = this.#format;
    const at = this.#usedBytes;
    const end = at + this.#headerBytes + key.length;
    if (end > this.#buffer.length) this.#grow(end);
    const buffer = this.#buffer;
    this.#view.setUint32(at, key.length, true);
    buffer.write(key, at + this.#headerBytes, "latin1");
    const slot = this.#slotOf(at);
    const older = this.#slots[slot];
    if (older !== free) {
      const combined = format.combine?.(format.read(key, buffer, older + lengthBytes), item) ?? item;
      format.write(combined, buffer, older + lengthBytes);
      return false;
    }
    format.write(item, buffer, at + lengthBytes);
    this.#usedBytes = end;
    this.#slots[slot] = at;
    if (2 * this.#offsets.push(at) > this.#slots.length) {
      this.#slots = new Float64Array(2 * this.#slots.length).fill(free);
      for (const offset of this.#offsets) this.#slots[this.#slotOf(offset)] = offset;
    }
    return true;
  }

  /** Keeps the memory. */
  clear(): void {
    this.#usedBytes = 0;
    this.#offsets = [];
    this.#slots.fill(free);
  }

  /** In key order. */
  *items(): Generator<Item, undefined, undefined> {
    for (const at of this.#sortedOffsets()) {
      const key = this.#buffer.toString("latin1", at + this.#headerBytes, this.#endOf(at));
      yield this.#format.read(key, this.#buffer, at + lengthBytes);
    }
  }

  /** Views of the encoded records, in key order. */
  *records(): Generator<Uint8Array> {
    for (const at of this.#sortedOffsets()) yield viewOf(this.#buffer, at, this.#endOf(at) - at);
  }

  #sortedOffsets(): readonly number[] {
    return this.#offsets.sort((a, b) => this.#compare(a, b));
  }

  #endOf(at: number): number {
    return at + this.#headerBytes + this.#view.getUint32(at, true);
  }

  /** The slot that has the key of the record at this offset, or else a free one. */
  #slotOf(at: number): number {
    const slots = this.#slots;
    const key = viewOf(this.#buffer, at + this.#headerBytes, this.#view.getUint32(at, true));
    let slot = hashKey(key, this.#seed[0], this.#seed[1]) & (slots.length - 1);
    while (slots[slot] !== free && this.#compare(slots[slot], at) !== 0) slot = (slot + 1) & (slots.length - 1);
    return slot;
  }

  /** Compares the keys of two records. */
  #compare(first: number, second: number): number {
    const view = this.#view;
    const firstLength = view.getUint32(first, true);
    const secondLength = view.getUint32(second, true);
    let a = first + this.#headerBytes;
    let b = second + this.#headerBytes;
    const end = a + Math.min(firstLength, secondLength);
    for (; a + 4 <= end && view.getInt32(a) === view.getInt32(b); a += 4) b += 4;
    for (; a < end; a++, b++) {
      const difference = view.getUint8(a) - view.getUint8(b);
      if (difference !== 0) return difference;
    }
    return firstLength - secondLength;
  }

  #grow(bytes: number): void {
    const grown = Buffer.allocUnsafeSlow(Math.max(bytes, 2 * this.#buffer.length));
    this.#buffer.copy(grown, 0, 0, this.#usedBytes);
    this.#buffer = grown;
    this.#view = new DataView(grown.buffer);
  }
}
