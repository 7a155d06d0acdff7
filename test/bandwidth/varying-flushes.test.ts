/** One member's block device has enough bandwidth, but flushes that vary widely. With apply-ahead, its clients' writes stay fast. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { eventually } from "../support/eventually.ts";
import { ThrottledDisk } from "../support/throttled-disk.ts";
import { Site } from "./site.ts";
import type { SteadyWriter } from "./steady-writer.ts";

const loadMs = 40_000;
/** So many that the load hardly slows down while responses are delayed. */
const writerCount = 100;
const load = { valueBytes: 5_000, putsPerSecond: 1 };
const flushMs = { min: 200, max: 1_500 };

test("flushes of 0.2 to 1.5 s delay no put of 5 kB by a second", async () => {
  const site = await Site.plan(["--quorate-apply-ahead", "--quorate-memory-limit=1GiB"]);
  const { cluster } = site;
  const [slow, healthy] = cluster.members;
  const disk = await ThrottledDisk.mount(slow.dataDir);
  onTestFinished(async () => {
    await disk.delayFlushes([0]);
    await slow.kill();
    disk.remove();
  });
  await Promise.all(cluster.members.map((member) => cluster.start(member)));
  await cluster.moveLeader(healthy);
  const writers: SteadyWriter[] = [];
  for (let count = 0; count < writerCount; count++) {
    writers.push(site.startWriter(slow, load));
    await eventually("the writer is connected", () => writers[count].acknowledgedBytes > 0);
  }
  for (const writer of writers) writer.longestWaitMs = 0;

  const random = new SeededRandom(Number(process.env["QUORATE_SEED"] ?? 0));
  const drawn = Array.from({ length: 200 }, () => flushMs.min + random.below(flushMs.max - flushMs.min));
  // After short flushes, long ones look like a lack of bandwidth.
  await disk.delayFlushes([flushMs.min, flushMs.min, flushMs.min, ...drawn]);
  await sleep(loadMs);
  const { raftIndex, raftAppliedIndex } = await slow.withClient((client) =>
    client.call(methods.status, {}, { timeoutMs: 5_000 }),
  );
  await Promise.all(writers.map((writer) => writer.stop()));

  const longestWaitMs = Math.max(...writers.map((writer) => writer.longestWaitMs));
  console.log(`the longest wait was ${longestWaitMs} ms`);
  for (const writer of writers) writer.expectBoundedWaits("a writer");
  expect(longestWaitMs).toBeLessThan(1_000);
  expect(raftIndex - raftAppliedIndex, "the entries that waited for the WAL").toBeGreaterThan(10);

  await disk.delayFlushes([0]);
  await site.expectEqualHashes();
});
