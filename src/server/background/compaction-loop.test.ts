import { expect, test } from "vitest";
import { call, put, ServiceMember } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";
import type { MemberConfig } from "../contract/config.ts";
import { memoryBudget } from "../contract/memory-budget.ts";

const MiB = 1 << 20;
const value = Buffer.alloc(20_000);

async function start(config: Partial<MemberConfig> = {}) {
  const served = await ServiceMember.start({ memory: memoryBudget(128 * MiB), ...config });
  const { client } = served.connect();
  const { store } = served.member;
  const compact = (physical: boolean): Promise<unknown> =>
    call(client, methods.compact, { revision: BigInt(store.currentRevision), physical });
  const write = async (count: number, keyOf: (at: number) => number): Promise<void> => {
    let next = 0;
    const writer = async (): Promise<void> => {
      while (next < count) await put(client, `k${keyOf(next++)}`, value);
    };
    await Promise.all(Array.from({ length: 20 }, writer));
  };
  return { served, client, store, compact, write, ...served.platform };
}

test("a compaction runs only a few batches ahead of a slow backend commit", async () => {
  const { served, store, disk, compact, write } = await start();
  await served.run(write(1_200, (at) => at >>> 1));
  await served.scheduler.runFor(500);
  await served.run(compact(false));
  disk.times.syncMs = 1_000;
  await served.scheduler.runFor(900);
  // Each deleted row shares a large leaf with a kept row, and 6 MiB hold about 260 kept rows.
  expect(store.counters.compactedRows).toBeGreaterThan(200);
  expect(store.counters.compactedRows).toBeLessThan(350);
  await served.scheduler.runUntil(() => store.pendingCompactions === 0);
  expect(store.counters.compactedRows).toBe(600);
});

test("deleted values count toward that limit if they share their leaves with small live rows", async () => {
  const { served, client, store, disk, compact } = await start();
  for (let at = 0; at < 600; at++) {
    await served.run(put(client, "large", value).then(() => put(client, `small${at}`, "v")));
  }
  await served.scheduler.runFor(500);
  await served.run(compact(false));
  disk.times.syncMs = 1_000;
  await served.scheduler.runFor(900);
  expect(store.counters.compactedRows * value.length).toBeLessThan(9 * MiB);
  await served.scheduler.runUntil(() => store.pendingCompactions === 0);
  expect(store.counters.compactedRows).toBe(599);
});

test("writers slow down for a compaction on a slow disk before the quota fills", async () => {
  const { served, disk, compact, write } = await start({ quotaBackendBytes: 50 * MiB });
  let slowReads = 0;
  disk.readDelay = () => {
    slowReads++;
    return 20;
  };
  const load = { isDone: false };
  const compactRepeatedly = async (): Promise<void> => {
    while (!load.isDone) await compact(true).catch(() => undefined);
  };
  const writes = write(4_000, (at) => at % 100).finally(() => (load.isDone = true));
  await served.run(Promise.all([writes, compactRepeatedly()]));
  expect(slowReads).toBeGreaterThan(100);
  expect(served.member.backend.size).toBeLessThan(30 * MiB);
});

test("a burst during a slow compaction delays no write by more than a second", async () => {
  const { served, client, clock, disk, store, compact, write } = await start({ quotaBackendBytes: 80 * MiB });
  await served.run(write(500, (at) => at));
  await served.scheduler.runFor(500);
  disk.readDelay = (_path, _position, length) => (length > 256 << 10 ? 1_000 : 0);
  await served.run(compact(false).then(() => write(500, (at) => at)));
  const startMs = clock.monotonic();
  await served.run(Promise.all(Array.from({ length: 400 }, () => put(client, "k", value))));
  expect(store.pendingCompactions).toBe(1);
  expect(clock.monotonic() - startMs).toBeLessThan(1_000);
});

test("a compaction that sleeps for long stops slowing writers", async () => {
  const config = { quotaBackendBytes: 100 * MiB, compactionBatchLimit: 1, compactionSleepIntervalMs: 3_600_000 };
  const { served, store, clock, compact, write } = await start(config);
  await served.run(write(10, () => 0).then(() => compact(false)));
  await served.scheduler.runFor(100);
  const startMs = clock.monotonic();
  await served.run(write(1_500, () => 0));
  expect(clock.monotonic() - startMs).toBeLessThan(4_000);
  expect(store.pendingCompactions).toBe(1);
});

test("queued compactions share one scan, and each is answered", async () => {
  const { served, client, store, disk, compact, write } = await start();
  await served.run(write(100, (at) => at));
  await served.scheduler.runFor(500);
  disk.readDelay = () => 50;
  const responses: Promise<unknown>[] = [];
  for (let at = 0; at < 20; at++) {
    await served.run(put(client, `k${at}`, "new"));
    responses.push(compact(true));
  }
  await served.run(Promise.all(responses));
  expect(store.counters.compactedRows).toBe(20);
  expect(store.compactionProgress.workBytes).toBeLessThan(2.1 * 100 * value.length);
});
