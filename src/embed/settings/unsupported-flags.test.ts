/** Settings that this version does not support. */
import { expect, test } from "vitest";
import { defaultValues } from "./flags.ts";
import { unsupportedFlagError } from "./unsupported-flags.ts";

test("--socket-reuse-address, --socket-reuse-port, --memory-mlock and an unused --discovery-proxy are accepted", () => {
  const values = {
    ...defaultValues(),
    "socket-reuse-address": true,
    "socket-reuse-port": true,
    "memory-mlock": true,
    "discovery-proxy": "http://proxy.example.com",
  };
  expect(unsupportedFlagError(values)).toBeUndefined();
});
