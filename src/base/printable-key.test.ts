import { expect, test } from "vitest";
import { printableKey } from "./printable-key.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text));

test("printable keys are unchanged, and all others are quoted", () => {
  expect(printableKey(bytes("/registry/pods/default/web-1"))).toBe("/registry/pods/default/web-1");
  expect(printableKey(bytes("\x1b]0;title\x07"))).toBe(String.raw`"\x1b]0;title\a"`);
  expect(printableKey(bytes("a b"))).toBe('"a b"');
  expect(printableKey(bytes('"a"'))).toBe(String.raw`"\"a\""`);
  expect(printableKey(bytes("\u202eexe.png"))).toBe(String.raw`"\u202eexe.png"`);
  expect(printableKey(new Uint8Array([0xff, 0x61]))).toBe(String.raw`"\xffa"`);
  expect(printableKey(new Uint8Array(0))).toBe('""');
});

test("long keys are truncated at a character boundary", () => {
  expect(printableKey(bytes("x".repeat(200)))).toBe(`${"x".repeat(100)}...`);
  for (let max = 4; max < 12; max++) {
    const text = printableKey(bytes("\u{1f600}".repeat(5)), max);
    expect(Buffer.from(text).toString(), `${max}`).toBe(text);
    expect(text.length).toBeLessThanOrEqual(max + 3);
  }
});
