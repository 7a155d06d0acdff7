/**
 * Orders the values of a range that do not all fit into memory. A prefix of each value is kept, and rows are read again only where
 * prefixes tie. A comparison inside a sort could not wait for the disk, so the values are ranked first, by a quicksort that
 * compares a whole partition with its pivot.
 */
import { asBuffer, compareBytes, copyBytes } from "../base/bytes.ts";
import type { Steps } from "../base/steps.ts";
import type { ReadView } from "./read-view.ts";
import type { Selection } from "./selection.ts";

/** A sort by value keeps this much in memory, as equal shares of the values' first bytes. */
const prefixesBytesMax = 32 << 20;
const prefixBytesMin = 16;
const comparedInLoopMax = 32;

/** The bytes to keep of each value. The offsets of all prefixes must fit into 32 bits. */
export function prefixShare(values: number): number {
  const shareOf = (bytes: number): number => Math.floor(bytes / Math.max(values, 1));
  return Math.min(Math.max(prefixBytesMin, shareOf(prefixesBytesMax)), shareOf(2 ** 32 - 1));
}

/** The first bytes of the values, by position in the selection. */
class Prefixes {
  /** Whether any value may be longer than its prefix. */
  areTruncated = false;
  readonly #share: number;
  readonly #bytes: Buffer;
  readonly #starts: Uint32Array;

  constructor({ length, bytes }: Selection) {
    this.#share = prefixShare(length);
    this.#bytes = asBuffer(new Uint8Array(Math.min(bytes, this.#share * length)));
    this.#starts = new Uint32Array(length + 1);
  }

  /** Positions must ascend. */
  add(at: number, value: Uint8Array): void {
    const prefix = value.subarray(0, this.#share);
    this.#bytes.set(prefix, this.#starts[at]);
    this.#starts[at + 1] = this.#starts[at] + prefix.length;
    this.areTruncated ||= prefix.length === this.#share;
  }

  lengthOf(at: number): number {
    return this.#starts[at + 1] - this.#starts[at];
  }

  /** @returns undefined if the rows must decide. */
  compare(a: number, b: number): number | undefined {
    const starts = this.#starts;
    const order = a === b ? 0 : compareParts(this.#bytes, starts[a], starts[a + 1], starts[b], starts[b + 1]);
    return order !== 0 || a === b || this.lengthOf(a) < this.#share ? order : undefined;
  }
}

/** @returns a comparison of two positions that needs no read. */
export function* compareByValue(view: ReadView, pairs: Selection): Steps<(a: number, b: number) => boolean> {
  const { slot, main, sub, length } = pairs;
  const prefixes = new Prefixes(pairs);
  yield* view.readEach(pairs, length, (at) => prefixes.add(at, view.pair(slot[at], main[at], sub[at]).value));
  if (prefixes.areTruncated) {
    const ranks = yield* rankValues(view, pairs, prefixes);
    return (a, b) => ranks[a] < ranks[b];
  }
  return (a, b) => {
    view.core.meter.charge(prefixes.lengthOf(a) / 1024);
    return prefixes.compare(a, b)! < 0;
  };
}

/** For each position, the number of smaller values. */
function* rankValues(view: ReadView, { slot, main, sub, length }: Selection, prefixes: Prefixes): Steps<Uint32Array> {
  const { meter } = view.core;
  const order = new Uint32Array(length);
  const ranks = new Uint32Array(length);
  const signs = new Int8Array(length);
  for (let at = 0; at < length; at++) {
    order[at] = at;
    if (meter.spend(1 / 64)) yield;
  }
  const partitions = [[0, length]];
  for (let random = view.revision, next = partitions.pop(); next !== undefined; next = partitions.pop()) {
    const [from, to] = next;
    if (from === to) continue;
    const part = order.subarray(from, to);
    random = (Math.imul(random, 1_664_525) + 1_013_904_223) >>> 0;
    const pivot = part[Math.floor((random / 2 ** 32) * part.length)];
    let pivotValue: Uint8Array | undefined;
    const valueAt = (position: number): Uint8Array => view.pair(slot[position], main[position], sub[position]).value;
    yield* view.readInSteps(
      part.length,
      (at) => {
        const position = part[at];
        meter.charge(prefixes.lengthOf(position) / 1024);
        const prefixOrder = prefixes.compare(position, pivot);
        if (prefixOrder === undefined) pivotValue ??= copyBytes(valueAt(pivot));
        signs[position] = Math.sign(prefixOrder ?? compareBytes(valueAt(position), pivotValue!));
      },
      (wait, at) =>
        prefixes.compare(part[at], pivot) !== undefined ||
        view.readAhead(wait, slot[part[at]], main[part[at]], sub[part[at]]),
    );
    let [less, greater] = [0, part.length];
    for (let at = 0; at < greater;) {
      const position = part[at];
      if (signs[position] > 0) [part[at], part[--greater]] = [part[greater - 1], position];
      else if (signs[position] < 0) [part[at++], part[less++]] = [part[less], position];
      else at++;
      if (meter.spend(1 / 32)) yield;
    }
    for (let at = less; at < greater; at++) {
      ranks[part[at]] = from + less;
      if (meter.spend(1 / 64)) yield;
    }
    partitions.push([from, from + less], [from + greater, to]);
  }
  return ranks;
}

/** Most values differ early, where a loop is faster than a native call. */
function compareParts(bytes: Buffer, a: number, aEnd: number, b: number, bEnd: number): number {
  const length = Math.min(aEnd - a, bEnd - b, comparedInLoopMax);
  for (let at = 0; at < length; at++) if (bytes[a + at] !== bytes[b + at]) return bytes[a + at] - bytes[b + at];
  return bytes.compare(bytes, b, bEnd, a, aEnd);
}
