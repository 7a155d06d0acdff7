/** The responses of a member with `--quorate-apply-ahead` whose disk hangs, through gRPC in virtual time. */
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { MemberConfig } from "../../src/server/contract/config.ts";
import { memoryBudget } from "../../src/server/contract/memory-budget.ts";
import { outcomeOf, startServedCluster } from "../support/served-cluster.ts";

const roles = ["leader", "follower"] as const;
const key = Buffer.from("key");
const small = { key: Buffer.from("small"), value: key };
const large = Buffer.alloc(1e6, "v");

async function start(role: (typeof roles)[number], changes: Partial<MemberConfig> = {}) {
  const served = await startServedCluster({ applyAhead: true, ...changes });
  const { cluster, other } = served;
  const slow = served[role];
  const timed = async <T>(response: Promise<T>): Promise<{ response: T; tookMs: number }> => {
    const startedMs = cluster.scheduler.nowMs;
    return { response: await response, tookMs: cluster.scheduler.nowMs - startedMs };
  };
  return { cluster, slow, other, disk: slow.virtual.platform.disk, timed };
}

test.each(roles)("a stalled %s lists no alarms, so `endpoint health` fails", async (role) => {
  const { cluster, slow, other, disk } = await start(role);
  const list = (): Promise<string> => outcomeOf(slow.send(methods.alarm, {}));
  disk.stallSyncsBelow("/data");
  expect(await cluster.run(list())).toBe("request timed out");
  await other.call(methods.alarm, {});
  const waiting = list();
  await slow.call(methods.put, small);
  await cluster.scheduler.runFor(1_000);
  disk.resumeSyncs();
  expect(await cluster.run(waiting)).toBe("ok");
});

test("during a hang, the response to a large write is delayed, and no other request waits for it", async () => {
  const { cluster, slow, disk, timed } = await start("follower");
  disk.stallSyncsBelow("/data");
  const written = timed(slow.send(methods.put, { key, value: large }));
  await cluster.scheduler.runFor(100);
  const read = await cluster.run(timed(slow.send(methods.range, { key })));
  expect([read.response.kvs.length, read.tookMs < 20]).toEqual([1, true]);
  expect((await cluster.run(timed(slow.send(methods.put, small)))).tookMs).toBeLessThan(20);
  const { tookMs } = await cluster.run(written);
  expect(tookMs).toBeGreaterThan(2_000);
  expect(tookMs).toBeLessThan(3_000);
});

test.each([
  ["small", Buffer.from("old")],
  ["large", Buffer.alloc(1e6, "o")],
])("a delayed response with a %s previous value is sent when the WAL has its entry", async (_, old) => {
  const { cluster, slow, other, disk, timed } = await start("follower");
  const request = { key, value: large, prevKv: true };
  const { header } = await slow.call(methods.put, { key, value: old });
  await cluster.scheduler.runFor(1_000);
  disk.stallSyncsBelow("/data");
  const put = timed(slow.send(methods.put, request));
  await cluster.scheduler.runFor(100);
  await other.call(methods.put, { key, value: old });
  const txn = timed(slow.send(methods.txn, { success: [{ requestPut: request }] }));
  await cluster.scheduler.runFor(100);
  const { header: last } = await other.call(methods.deleteRange, { key });
  await other.call(methods.compact, { revision: last!.revision });
  await cluster.scheduler.runFor(300);
  disk.resumeSyncs();
  const [first, second] = await cluster.run(Promise.all([put, txn]));
  expect(first.response.header!.revision).toBe(header!.revision + 1n);
  expect(old.equals(first.response.prevKv!.value)).toBe(true);
  expect(old.equals(second.response.responses[0].responsePut!.prevKv!.value)).toBe(true);
  for (const { tookMs } of [first, second]) expect(tookMs > 400 && tookMs < 600, `${tookMs} ms`).toBe(true);
});

test("a call that is cancelled while its response is delayed keeps no view open", async () => {
  const { cluster, slow, disk } = await start("follower");
  await slow.call(methods.put, { key, value: large });
  disk.stallSyncsBelow("/data");
  const controller = new AbortController();
  const request = {
    success: [{ requestPut: { key, value: large } }, { requestRange: { key, rangeEnd: Buffer.of(0) } }],
  };
  const outcome = outcomeOf(slow.sendUntil(controller.signal, methods.txn, request));
  await cluster.scheduler.runFor(100);
  controller.abort();
  expect(await cluster.run(outcome)).not.toBe("ok");
  disk.resumeSyncs();
  await cluster.scheduler.runFor(1_000);
  const { header } = await slow.call(methods.put, { key, value: key });
  await slow.call(methods.compact, { revision: header!.revision, physical: true });
  expect(slow.member.backend.openReaders).toBe(0);
});

test.each(roles)("a stalled %s stops applying ahead while a watch waits for a read", async (role) => {
  const memory = { ...memoryBudget(undefined), pageCacheBytes: 0, rowCacheBytes: 0 };
  const { cluster, slow, other, disk, timed } = await start(role, { memory });
  const unwatched = Buffer.from("unwatched");
  for (const each of [unwatched, key]) await slow.call(methods.put, { key: each, value: large });
  await cluster.scheduler.runFor(1_000);
  const watch = slow.stream(methods.watch);
  watch.send({ createRequest: { key, prevKv: true } });
  await cluster.run(watch.next());
  disk.stallSyncsBelow("/data");
  disk.readDelay = () => 5_000;

  // A read that no watch needs delays only its own request.
  const read = timed(slow.send(methods.range, { key: unwatched }));
  await cluster.scheduler.runFor(3_000);
  expect((await cluster.run(timed(slow.send(methods.put, small)))).tookMs).toBeLessThan(20);
  expect((await cluster.run(read)).tookMs).toBeGreaterThanOrEqual(5_000);

  await other.call(methods.put, { key, value: key });
  const event = timed(watch.next());
  await cluster.scheduler.runFor(1_500);
  const put = timed(slow.send(methods.put, small));
  await cluster.scheduler.runFor(1_000);
  expect((await cluster.run(timed(other.send(methods.put, small)))).tookMs).toBeLessThan(20);
  expect((await cluster.run(event)).tookMs).toBeGreaterThan(4_000);
  expect(slow.virtual.isLeader).toBe(false);
  disk.resumeSyncs();
  expect((await cluster.run(put)).tookMs).toBeGreaterThan(3_000);
});
