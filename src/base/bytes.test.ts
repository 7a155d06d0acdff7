import { expect, test } from "vitest";
import { joinBytes, viewOf, prefixEnd } from "./bytes.ts";

test("prefixEnd returns the first key after the prefix range and does not modify the prefix", () => {
  const prefix = Buffer.from("p/");
  expect(Buffer.from(prefixEnd(prefix)).toString()).toBe("p0");
  expect(prefix.toString()).toBe("p/");
  expect([...prefixEnd(Uint8Array.of(1, 0xff))]).toEqual([2]);
  expect([...prefixEnd(Uint8Array.of(0xff, 0xff))]).toEqual([0]);
});

test("joinBytes returns a new plain Uint8Array", () => {
  const joined = joinBytes([Buffer.from("ab"), new Uint8Array(0), Buffer.from("c")], 3);
  expect(joined).toEqual(Uint8Array.of(0x61, 0x62, 0x63));
  expect(Buffer.isBuffer(joined)).toBe(false);
});

test("viewOf returns a view of the given array, also after a call with another array", () => {
  const first = Uint8Array.of(0, 1, 2, 3, 4).subarray(1);
  const second = Uint8Array.of(9, 8, 7);
  expect(viewOf(first, 1, 2)).toEqual(Uint8Array.of(2, 3));
  expect(viewOf(first, 3, 1)).toEqual(Uint8Array.of(4));
  expect(viewOf(second, 0, 2)).toEqual(Uint8Array.of(9, 8));
  viewOf(first, 0, 1)[0] = 5;
  expect(first[0]).toBe(5);
});
