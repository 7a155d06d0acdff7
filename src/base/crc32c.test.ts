import * as fc from "fast-check";
import { expect, test } from "vitest";
import { revertCrc32c, updateCrc32c } from "./crc32c.ts";

const text = (value: string): Uint8Array => new TextEncoder().encode(value);

test("matches the standard check value and the vectors of RFC 3720 B.4", () => {
  expect(updateCrc32c(0, text("123456789"))).toBe(0xe306_9283);
  expect(updateCrc32c(0, new Uint8Array(32))).toBe(0x8a91_36aa);
  expect(updateCrc32c(0, new Uint8Array(32).fill(0xff))).toBe(0x62a8_ab43);
  expect(
    updateCrc32c(
      0,
      Uint8Array.from({ length: 32 }, (_, index) => index),
    ),
  ).toBe(0x46dd_794e);
  expect(updateCrc32c(0, new Uint8Array(0))).toBe(0);
});

test("any split into chunks matches a bitwise reference implementation", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 2_000 }), fc.nat(2_000), fc.nat(2_000), (bytes, a, b) => {
      const first = Math.min(a, b, bytes.length);
      const second = Math.min(Math.max(a, b), bytes.length);
      const chunked = updateCrc32c(
        updateCrc32c(updateCrc32c(0, bytes, 0, first), bytes, first, second),
        bytes.subarray(second),
      );
      expect(chunked).toBe(bitwise(bytes));
    }),
  );
});

test("a large range at any offset has the same checksum as its small chunks", () => {
  const bytes = Uint8Array.from({ length: 200_000 }, (_, index) => Math.imul(index, 0x9e37_79b1) >>> 13);
  const ranges = [
    [0, bytes.length],
    [3, 65_539],
    [1, 131_089],
    [7, 70_000],
  ];
  // Lengths around the threshold of the folding algorithm.
  for (let length = 1200; length < 2600; length += 7) ranges.push([length, 2 * length]);
  for (const [start, end] of ranges) {
    let chunked = 99;
    for (let at = start; at < end; at += 100) chunked = updateCrc32c(chunked, bytes, at, Math.min(at + 100, end));
    expect(updateCrc32c(99, bytes, start, end)).toBe(chunked);
  }
});

test("revertCrc32c inverts updateCrc32c", async () => {
  await fc.assert(
    fc.property(fc.nat(0xffff_ffff), fc.uint8Array({ maxLength: 100 }), (before, bytes) => {
      expect(revertCrc32c(updateCrc32c(before, bytes), bytes)).toBe(before);
    }),
  );
});

function bitwise(bytes: Uint8Array): number {
  let value = 0xffff_ffff;
  for (const byte of bytes) {
    value ^= byte;
    for (let bit = 0; bit < 8; bit++) value = (value >>> 1) ^ ((value & 1) === 1 ? 0x82f6_3b78 : 0);
  }
  return ~value >>> 0;
}
