import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import { runToCompletion, WorkMeter } from "../base/steps.ts";
import { keyInterval, type KeyInterval, KeyIntervals, mergeIntervals } from "./key-intervals.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
const intervalOf = (key: string, rangeEnd: string): KeyInterval => {
  const interval = keyInterval(bytes(key), bytes(rangeEnd));
  if (interval === undefined) throw new Error(`no keys in [${key}, ${rangeEnd})`);
  return interval;
};

/** Spreads the permissions over two roles. */
function granted(...ranges: readonly (readonly [string, string])[]): KeyIntervals {
  const roles: KeyInterval[][] = [[], []];
  for (const [index, [key, end]] of ranges.entries()) roles[index % 2].push(intervalOf(key, end));
  return new KeyIntervals(roles.map((intervals) => runToCompletion(mergeIntervals(intervals, new WorkMeter()))));
}

/** All keys of up to three letters from a two-letter alphabet, which covers every relative position of two intervals. */
const letters = ["a", "b"];
const keys = [1, 2, 3].flatMap((length) => words(length)).sort();
function words(length: number): string[] {
  if (length === 0) return [""];
  return words(length - 1).flatMap((word) => letters.map((letter) => word + letter));
}
const key = fc.constantFrom(...keys);
const rangeEnd = fc.oneof(key, fc.constant(""), fc.constant("\0"));
const range = fc.tuple(key, rangeEnd).filter(([start, end]) => keyInterval(bytes(start), bytes(end)) !== undefined);

/** The test keys and keys between them. A range is checked against each of these. */
const universe = keys.flatMap((candidate) => [candidate, `${candidate}\0`, `${candidate}~`]);
const isIn = (candidate: string, [start, end]: readonly [string, string]): boolean => {
  if (end === "") return candidate === start;
  return candidate >= start && (end === "\0" || candidate < end);
};

test("a key is permitted if any permission contains it", async () => {
  await fc.assert(
    fc.property(fc.array(range, { maxLength: 8 }), fc.constantFrom(...universe), (ranges, candidate) => {
      expect(granted(...ranges).hasKey(bytes(candidate))).toBe(ranges.some((each) => isIn(candidate, each)));
    }),
  );
});

test("a range is permitted if all its keys are, even by different permissions", async () => {
  await fc.assert(
    fc.property(fc.array(range, { maxLength: 8 }), range, (ranges, [start, end]) => {
      fc.pre(end !== "");
      // An open-ended range also contains keys after all test keys.
      const requested = [...universe, "zz"].filter((candidate) => isIn(candidate, [start, end]));
      const isPermitted = requested.every((candidate) => ranges.some((each) => isIn(candidate, each)));
      expect(granted(...ranges).hasRange(bytes(start), bytes(end))).toBe(isPermitted);
    }),
    { numRuns: fullOr(2000, 300) },
  );
});

test("adjacent intervals merge, but not across a gap of one key", () => {
  expect(granted(["a", "c"], ["c", "e"]).hasRange(bytes("a"), bytes("e"))).toBe(true);
  expect(granted(["a", ""], ["a\0", "b"]).hasRange(bytes("a"), bytes("b"))).toBe(true);
  expect(granted(["a", ""], ["a\0\0", "b"]).hasRange(bytes("a"), bytes("b"))).toBe(false);
});

test("a permission for a single key does not cover later keys", () => {
  const single = granted(["k", ""]);
  expect(single.hasKey(bytes("k"))).toBe(true);
  expect(single.hasRange(bytes("k"), bytes("\0"))).toBe(false);
  expect(single.hasRange(bytes("k"), bytes("l"))).toBe(false);
  expect(single.hasRange(bytes("k"), bytes("k\0"))).toBe(true);
});

test("an open-ended range requires an open-ended permission", () => {
  expect(granted(["a", "\0"]).hasRange(bytes("b"), bytes("\0"))).toBe(true);
  expect(granted(["a", "\xff\xff\xff"]).hasRange(bytes("b"), bytes("\0"))).toBe(false);
});

test("a range whose end equals its key is permitted if that key is", () => {
  expect(granted(["a", "c"]).hasRange(bytes("b"), bytes("b"))).toBe(true);
  expect(granted(["a", "c"]).hasRange(bytes("c"), bytes("c"))).toBe(false);
});

test("an empty key, or an end that is not after the key, yields no interval", () => {
  expect(keyInterval(bytes(""), bytes("b"))).toBeUndefined();
  expect(keyInterval(bytes("b"), bytes("a"))).toBeUndefined();
  expect(keyInterval(bytes("b"), bytes("b"))).toBeUndefined();
});
