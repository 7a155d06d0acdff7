/** The memory budget and the stall monitor in a real process. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { put, withClient } from "../support/client.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

const folder = temporaryFolder();
let server: ServerProcess;

/** On SIGUSR2, uses up the current pool and prints how much memory a small buffer keeps alive. */
const reportPool = `process.on("SIGUSR2", () => {
  const buffers = Array.from({ length: 100 }, () => Buffer.allocUnsafe(1000));
  require("node:fs").writeSync(2, "pool bytes: " + buffers[99].buffer.byteLength + "\\n");
});`;

beforeAll(async () => {
  const preload = join(folder, "report-pool.cjs");
  writeFileSync(preload, reportPool);
  const env = { GOMEMLIMIT: "128MiB", NODE_OPTIONS: `--require=${preload}` };
  server = await ServerProcess.start({ dataDir: join(folder, "data"), env });
});

afterAll(async () => {
  await server.stop();
  removeFolder(folder);
});

async function metric(name: string): Promise<number> {
  const text = await (await fetch(`${server.endpoint}/metrics`)).text();
  return Number(new RegExp(`^${name} (.*)`, "m").exec(text)?.[1]);
}

test("the budget is logged at startup and its limit is exported", async () => {
  const line: unknown = JSON.parse(server.lines.find((each) => each.includes("memory budget")) ?? "{}");
  expect(line).toMatchObject({ source: "GOMEMLIMIT", "limit-bytes": 128 << 20, "page-cache-bytes": 4 << 20 });
  expect(await metric("quorate_memory_limit_bytes")).toBe(128 << 20);
});

test("buffers stay well below the amount of data written", async () => {
  await withClient(server.endpoint, async (client) => {
    const value = Buffer.alloc(1_000_000);
    for (let count = 0; count < 90; count++) await put(client, "k", value);
  });
  expect(await metric("go_memstats_other_sys_bytes")).toBeLessThan(75e6);
});

test("a small buffer, such as an event for a stalled watcher, keeps little other memory alive", async () => {
  server.signal("SIGUSR2");
  expect(await server.waitForLine("pool bytes")).toBe(true);
  expect(Number(/pool bytes: (\d+)/.exec(server.lines.join("\n"))?.[1])).toBeLessThan(9 << 10);
});

test("a suspended process logs a stall and records the delay", async () => {
  const before = await metric("quorate_event_loop_delay_seconds_sum");
  server.lines.length = 0;
  server.signal("SIGSTOP");
  await expect(fetch(`${server.endpoint}/livez`, { signal: AbortSignal.timeout(300) })).rejects.toThrow("timeout");
  server.signal("SIGCONT");
  expect(await server.waitForLine("event loop stalled")).toBe(true);
  expect(await metric("quorate_event_loop_delay_seconds_sum")).toBeGreaterThan(before);
});
