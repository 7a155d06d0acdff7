/**
 * Request totals by label in a table of fixed size. Adding to it takes constant time and allocates nothing.
 *
 * The table is set-associative: a row can occupy one of eight slots. When all are taken, a new row evicts the lightest one and
 * inherits its weight, but not its totals (Space-Saving; Metwally, Agrawal and El Abbadi, 2005). A heavy client therefore stays
 * in the table among any number of light ones, and a row never reports more than it received.
 */
import type { Totals } from "../../wire/gen/quoratepb/statistics.ts";
import { type Label, noLabel } from "./label.ts";

const ways = 8;

export class Load implements Totals {
  requests = 0;
  errors = 0;
  receivedBytes = 0;
  sentBytes = 0;
  timeMs = 0;
  maxMs = 0;

  add(other: Totals): void {
    this.requests += other.requests;
    this.errors += other.errors;
    this.receivedBytes += other.receivedBytes;
    this.sentBytes += other.sentBytes;
    this.timeMs += other.timeMs;
    if (other.maxMs > this.maxMs) this.maxMs = other.maxMs;
  }
}

export interface Row {
  readonly client: Label;
  readonly method: Label;
  readonly prefix: Label;
  readonly load: Load;
}

/** One request, one kilobyte and one millisecond count the same. An error may be counted after its request. */
export function weightOf({ requests, errors, receivedBytes, sentBytes, timeMs }: Totals): number {
  return (requests || errors) + (receivedBytes + sentBytes) * (1 / 1024) + timeMs;
}

/** The number of values per slot, in the field order of {@link Load}. */
const valuesPerSlot = 6;

/** `load` is borrowed. */
type AddLoad = (client: Label, method: Label, prefix: Label, load: Load) => void;

export class LoadTable {
  readonly #setMask: number;
  readonly #hashes: Int32Array;
  /** 0 marks a free slot. */
  readonly #weights: Float64Array;
  readonly #values: Float64Array;
  /** Client, method and prefix of each slot. */
  readonly #labels: Label[];

  readonly #onEvict: AddLoad | undefined;
  readonly #evicted = new Load();

  /** @param size - a power of two, at least 8. */
  constructor(size: number, onEvict?: AddLoad) {
    this.#onEvict = onEvict;
    this.#setMask = size / ways - 1;
    this.#hashes = new Int32Array(size).fill(-1);
    this.#weights = new Float64Array(size);
    this.#values = new Float64Array(size * valuesPerSlot);
    this.#labels = Array.from({ length: size * 3 }, () => noLabel);
  }

  add(client: Label, method: Label, prefix: Label, load: Load): void {
    const slot = this.#slotOf(client, method, prefix);
    this.#weights[slot] += weightOf(load);
    const values = this.#values;
    const at = slot * valuesPerSlot;
    values[at] += load.requests;
    values[at + 1] += load.errors;
    values[at + 2] += load.receivedBytes;
    values[at + 3] += load.sentBytes;
    values[at + 4] += load.timeMs;
    if (load.maxMs > values[at + 5]) values[at + 5] = load.maxMs;
  }

  /** A copy of the rows. */
  rows(): Row[] {
    const rows: Row[] = [];
    const labels = this.#labels;
    for (let slot = 0; slot < this.#weights.length; slot++) {
      if (this.#weights[slot] === 0) continue;
      const load = this.#read(slot, new Load());
      rows.push({ client: labels[slot * 3], method: labels[slot * 3 + 1], prefix: labels[slot * 3 + 2], load });
    }
    return rows;
  }

  clear(): void {
    this.#hashes.fill(-1);
    this.#weights.fill(0);
  }

  #read(slot: number, load: Load): Load {
    const values = this.#values;
    const at = slot * valuesPerSlot;
    load.requests = values[at];
    load.errors = values[at + 1];
    load.receivedBytes = values[at + 2];
    load.sentBytes = values[at + 3];
    load.timeMs = values[at + 4];
    load.maxMs = values[at + 5];
    return load;
  }

  #slotOf(client: Label, method: Label, prefix: Label): number {
    const hash = (client.hash ^ (method.hash >>> 1) ^ (prefix.hash >>> 2)) & 0x3fff_ffff;
    const first = (hash & this.#setMask) * ways;
    const labels = this.#labels;
    for (let slot = first; slot < first + ways; slot++) {
      if (this.#hashes[slot] !== hash) continue;
      const at = slot * 3;
      if (isSame(labels[at], client) && labels[at + 1] === method && isSame(labels[at + 2], prefix)) return slot;
    }
    const weights = this.#weights;
    let lightest = first;
    for (let slot = first + 1; slot < first + ways; slot++) if (weights[slot] < weights[lightest]) lightest = slot;
    if (this.#onEvict !== undefined && weights[lightest] > 0) {
      const at = lightest * 3;
      this.#onEvict(labels[at], labels[at + 1], labels[at + 2], this.#read(lightest, this.#evicted));
    }
    this.#hashes[lightest] = hash;
    labels[lightest * 3] = client;
    labels[lightest * 3 + 1] = method;
    labels[lightest * 3 + 2] = prefix;
    for (let at = lightest * valuesPerSlot; at < (lightest + 1) * valuesPerSlot; at++) this.#values[at] = 0;
    return lightest;
  }
}

function isSame(a: Label, other: Label): boolean {
  return a === other || a.key === other.key;
}
