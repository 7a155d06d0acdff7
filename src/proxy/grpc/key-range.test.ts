/** Compares the key range functions with a reference model that tests every key. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { compareBytes, isOpenEnded } from "../../base/bytes.ts";
import { isNonEmptyRange, overlap, type KeyRange } from "./key-range.ts";

/** All keys of up to three letters. */
const letters = ["a", "b", "c"];
const keys = letters
  .flatMap((one) => [one, ...letters.flatMap((two) => [one + two, ...letters.map((three) => one + two + three)])])
  .map((text) => Buffer.from(text));

const key = fc.constantFrom(...keys.filter(({ length }) => length < 3));
const range = fc.record({ key, rangeEnd: fc.oneof(key, fc.constant(Buffer.of(0)), fc.constant(Buffer.alloc(0))) });

function contains({ key: start, rangeEnd }: KeyRange, candidate: Uint8Array): boolean {
  if (rangeEnd.length === 0) return compareBytes(candidate, start) === 0;
  return compareBytes(candidate, start) >= 0 && (isOpenEnded(rangeEnd) || compareBytes(candidate, rangeEnd) < 0);
}

test("two ranges overlap when a key is in both", async () => {
  await fc.assert(
    fc.property(range.filter(isNonEmptyRange), range.filter(isNonEmptyRange), (one, other) => {
      expect(overlap(one, other)).toBe(
        keys.some((candidate) => contains(one, candidate) && contains(other, candidate)),
      );
    }),
  );
});

test("a range is non-empty exactly if it contains a key", async () => {
  await fc.assert(
    fc.property(range, (one) => {
      expect(isNonEmptyRange(one)).toBe(keys.some((candidate) => contains(one, candidate)));
    }),
  );
});
