/** Watches and leases in large numbers, through the gRPC services. */
import { expect, test, vi } from "vitest";
import { everyNth } from "../../../test/support/counts.ts";
import { countIterationWork } from "../../../test/support/iteration-work.ts";
import { call, put, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { runToCompletion } from "../../base/steps.ts";
import { methods } from "../../client/methods.ts";
import { RetainedRevision } from "../../mvcc/history-hold.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";

const iterationUnitsMax = 10_000;
const all = { key: Buffer.from("k"), rangeEnd: Buffer.from("l") };
const keyAt = (index: number): Buffer => Buffer.from(`k${String(index).padStart(6, "0")}`);

function fill({ member }: ServiceMember, count: number, valueBytes: number, lease = 0n): void {
  const rest = { value: Buffer.alloc(valueBytes), lease, prevKv: false, ignoreValue: false, ignoreLease: false };
  for (let index = 0; index < count; index++) member.store.applyPut({ key: keyAt(index), ...rest });
}

const sleep = (running: ServiceMember, ms: number): Promise<void> =>
  running.run(new Promise((resolve) => running.platform.clock.setTimer(resolve, ms)));

async function take(stream: TypedStream<unknown, WatchResponse>, count: number): Promise<WatchResponse[]> {
  const responses: WatchResponse[] = [];
  while (responses.length < count) responses.push(await stream.next());
  return responses;
}

/** The largest change of a counter within one event-loop iteration. */
function largestChange({ platform: { clock } }: ServiceMember, read: () => number): () => number {
  let [last, largest] = [read(), 0];
  const sample = (): number => {
    largest = Math.max(largest, Math.abs(read() - last));
    last = read();
    return largest;
  };
  const nextIteration = clock.nextIteration.bind(clock);
  clock.nextIteration = (callback) =>
    nextIteration(() => {
      sample();
      callback();
    });
  return sample;
}

test("watchers are created, notified and removed in slices", async () => {
  const count = 15_000;
  const running = await ServiceMember.start({ watchProgressNotifyIntervalMs: 1000 });
  const { hub } = running.services;
  const { client, far } = running.connect();
  const watchers = largestChange(running, () => hub.watcherCount);
  const events = largestChange(running, () => hub.eventsDelivered);
  const notifications = largestChange(running, () => running.services.metrics.watchProgressSeconds.count);
  const stream = new TypedStream(client, methods.watch);
  for (let index = 0; index < count; index++) stream.send({ createRequest: { key: all.key, progressNotify: true } });
  await running.run(take(stream, 2 * count));

  await running.run(put(client, "k", "v"));
  stream.send({ progressRequest: {} });
  const responses = await running.run(take(stream, count + 1));
  expect(responses.pop()).toMatchObject({ watchId: -1n, header: { revision: 2n } });
  expect(new Set(responses.filter((each) => each.events.length === 1).map((each) => each.watchId)).size).toBe(count);

  far.destroy();
  await sleep(running, 10);
  expect(hub.watcherCount).toBe(0);
  for (const largest of [watchers, events, notifications]) expect(largest()).toBeLessThan(5000);
});

test("the streams of a lost connection are closed in slices", async () => {
  const running = await ServiceMember.start();
  const { hub } = running.services;
  const { client, far } = running.connect();
  slicerOf(running.platform.clock).stepsPerIteration = 1;
  for (let index = 0; index < 2000; index++) new TypedStream(client, methods.watch).send({ createRequest: all });
  await sleep(running, 10);
  expect(hub.watcherCount).toBe(2000);
  const streams = largestChange(running, () => hub.streamCount);
  far.destroy();
  await sleep(running, 10);
  expect([hub.streamCount, hub.watcherCount]).toEqual([0, 0]);
  expect(streams()).toBeLessThan(600);
});

test.each(
  everyNth(2, [
    { fragment: false, isSynced: true, count: 12_000, valueBytes: 300 },
    { fragment: true, isSynced: false, count: 12_000, valueBytes: 300 },
    { fragment: true, isSynced: true, count: 30, valueBytes: 500_000 },
  ]),
)("a large revision arrives whole and in order: %j", async ({ fragment, isSynced, count, valueBytes }) => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  fill(running, count, valueBytes);
  const work = countIterationWork(running.platform.clock);
  const stream = new TypedStream(client, methods.watch);
  if (!isSynced) await running.run(call(client, methods.deleteRange, all));
  stream.send({ createRequest: { ...all, prevKv: true, fragment, startRevision: BigInt(count + 2) } });
  await running.run(stream.next());
  if (isSynced) await running.run(call(client, methods.deleteRange, all));
  await running.run(put(client, "k", "later"));
  if (isSynced) await running.run(call(client, methods.compact, { revision: BigInt(count + 3), physical: true }));

  const responses = await running.run(take(stream, 1));
  while (responses.at(-1)?.fragment === true) responses.push(await running.run(stream.next()));
  expect(responses.length > 1).toBe(fragment);
  const events = responses.flatMap((response) => response.events);
  expect(events).toHaveLength(count);
  expect(
    events.every(({ prevKv }, index) => prevKv?.value.length === valueBytes && keyAt(index).equals(prevKv.key)),
  ).toBe(true);
  expect((await running.run(stream.next())).events).toMatchObject([{ kv: { modRevision: BigInt(count + 3) } }]);
  expect(work.max).toBeLessThan(iterationUnitsMax);
});

test("a large revision is not read ahead of its client, which still receives it after a compaction", async ({
  onTestFinished,
}) => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  fill(running, 200, 50_000);
  const slow = running.connect();
  const stream = new TypedStream(slow.client, methods.watch);
  stream.send({ createRequest: { ...all, prevKv: true } });
  await running.run(stream.next());
  const reads = vi.spyOn(RetainedRevision.prototype, "previous");
  onTestFinished(() => reads.mockRestore());
  slow.far.stalled = true;
  await running.run(call(client, methods.deleteRange, all));
  await sleep(running, 35_000);
  expect(reads.mock.calls.length).toBeGreaterThan(0);
  expect(reads.mock.calls.length).toBeLessThan(40);
  expect(running.services.hub.streamCount).toBe(1);

  await running.run(call(client, methods.compact, { revision: 202n, physical: true }));
  await sleep(running, 30_000);
  slow.far.flow();
  const { events } = await running.run(stream.next());
  expect(events.filter(({ prevKv }) => prevKv?.value.length === 50_000)).toHaveLength(200);
});

test("leases and the keys of a lease are listed in slices", async () => {
  const count = 12_000;
  const running = await ServiceMember.start();
  const { client } = running.connect();
  const { lessor } = running.member;
  for (let id = 1; id <= count; id++) lessor.grant(BigInt(id), 100_000 - id, 0);
  fill(running, count, 0, 1n);
  await sleep(running, 500);
  const work = countIterationWork(running.platform.clock);
  const { leases } = await running.run(call(client, methods.leaseList, {}));
  expect(work.total).toBeGreaterThan(3 * count);
  const { keys } = await running.run(call(client, methods.leaseTimeToLive, { ID: 1n, keys: true }));
  expect(work.max).toBeLessThan(iterationUnitsMax);
  expect([leases.length, leases[0].ID, keys.length]).toEqual([count, BigInt(count), count]);
  expect(leases.map(({ ID }) => ID)).toEqual(runToCompletion(lessor.leaseIds()));
});
