import { readFileSync } from "node:fs";
import { crc32 } from "node:zlib";
import { expect, test } from "vitest";
import { goSort } from "./go-sort.ts";

/** The value at `index` of an input of the given kind. `random` is the generator's output for that index. */
function valueOf(kind: string, index: number, length: number, random: number): number {
  switch (kind) {
    case "random":
      return random;
    case "few":
      return random % 5;
    case "ascending":
      return Math.floor(index / 3);
    case "descending":
      return Math.floor((length - index) / 3);
    case "saw":
      return index % 17;
    case "organ":
      return index > Math.floor(length / 2) ? length - index : index;
    case "almost":
      return random % 20 === 0 ? random % (length + 1) : index;
    default:
      return 1;
  }
}

/**
 * testdata/go-sort.txt is the output of a Go program (sort.Sort and sort.Reverse). Each line has the kind of input, its
 * length, whether it is reversed, and the CRC-32 of the original indexes in sorted order, each followed by a comma.
 */
test("equal elements come out in the order of Go's sort.Sort, for every kind of input", () => {
  const lines = readFileSync(new URL("testdata/go-sort.txt", import.meta.url), "utf8")
    .trim()
    .split("\n");
  expect(lines.length).toBe(208);
  for (const line of lines) {
    const [kind, lengthText, reversed, sum] = line.split(" ");
    const length = Number(lengthText);
    let random = length * 7 + kind.length;
    const items = Array.from({ length }, (_, index) => {
      random = (Math.imul(random, 1664525) + 1013904223) >>> 0;
      return { value: valueOf(kind, index, length, random >>> 8), position: index };
    });
    if (reversed === "true") goSort(items, (a, b) => b.value < a.value);
    else goSort(items, (a, b) => a.value < b.value);
    expect(crc32(items.map(({ position }) => `${position},`).join("")), line).toBe(Number(sum));
  }
});
