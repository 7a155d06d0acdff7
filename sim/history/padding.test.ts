import { expect, test } from "vitest";
import { abbreviate, expand, padded } from "./padding.ts";

test("only a value with intact padding has an abbreviation", () => {
  const text = padded("c1-7", 1_000);
  const bytes = expand(text)!;
  expect(bytes.length).toBe(1_000);
  expect(abbreviate(bytes)).toBe(text);
  bytes[900] ^= 1;
  expect(abbreviate(bytes)).toBeUndefined();
  expect(expand("c1-7")).toBeUndefined();
  expect(abbreviate(Buffer.from("c1-7"))).toBeUndefined();
});
