import { expect, test } from "vitest";
import { Slab } from "./slab.ts";

test("slab arrays are zeroed, have the requested length and do not overlap", () => {
  const slab = new Slab();
  const sizes = Array.from({ length: 300 }, (_, index) => (index * 37) % 2000);
  const arrays = sizes.map((size) => slab.allocate(size));
  for (const [index, array] of arrays.entries()) {
    expect(array).toHaveLength(sizes[index]);
    expect(array.every((byte) => byte === 0)).toBe(true);
    array.fill(1 + (index % 255));
  }
  for (const [index, array] of arrays.entries()) expect(array.every((byte) => byte === 1 + (index % 255))).toBe(true);
});

test("a large array gets its own buffer", () => {
  const large = new Slab().allocate(10_000);
  expect(large.buffer.byteLength).toBe(10_000);
});
