import { expect, test } from "vitest";
import { runSync } from "../../../test/support/process.ts";
import { ioThreadLimits } from "./thread-limits.ts";

/** Allocates one array, frees it into V8's pool of large pages, and starts a thread. */
const program = `
const { Worker } = require("node:worker_threads");
const [resourceLimits, mebibytes] = process.argv.slice(1).map((text) => JSON.parse(text));
(() => void new Array(mebibytes << 17).fill(0.5))();
gc({ type: "minor" });
new Worker("", { eval: true, resourceLimits, execArgv: [] });`;

test.each([8, 15, 20, 31, 63, 100])("a thread starts after the process has freed an array of %i MiB", (mebibytes) => {
  const args = ["--expose-gc", "--eval", program, JSON.stringify(ioThreadLimits), `${mebibytes}`];
  const { code, stderr } = runSync(process.execPath, args);
  expect(code, stderr).toBe(0);
});
