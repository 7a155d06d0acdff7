/** Settings that this version does not support. */
import { expect, test } from "vitest";
import { defaultValues } from "./flags.ts";
import { unsupportedFlagError } from "./unsupported-flags.ts";

test.each([
  ["20.19.0", true],
  ["22.11.9", true],
  ["23.0.4", true],
  ["22.12.0", false],
  ["23.1.0", false],
  ["24.0.0", false],
])("--socket-reuse-port on Node.js %s is rejected: %s", (runtime, isRejected) => {
  const values = { ...defaultValues(), "socket-reuse-port": true };
  const text = unsupportedFlagError(values, runtime);
  expect(text).toEqual(
    isRejected ? expect.stringMatching(`needs Node.js 22.12 or newer.*; this is ${runtime}`) : undefined,
  );
});

test("--socket-reuse-address, --memory-mlock and an unused --discovery-proxy are accepted", () => {
  const values = {
    ...defaultValues(),
    "socket-reuse-address": true,
    "memory-mlock": true,
    "discovery-proxy": "http://proxy.example.com",
  };
  expect(unsupportedFlagError(values, "20.19.0")).toBeUndefined();
});
