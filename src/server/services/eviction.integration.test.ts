/** Clients that stop reading or sending, running concurrently with a healthy client. */
import { expect, test, vi } from "vitest";
import { everyNth } from "../../../test/support/counts.ts";
import { call, put, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { StalledClient } from "../../../test/support/stalled-client.ts";
import { methods } from "../../client/methods.ts";
import type { GrpcClient } from "../../grpc/client.ts";
import { Code } from "../../wire/errors.ts";
import { memberConfig } from "../contract/config.ts";
import { memoryBudget } from "../contract/memory-budget.ts";

const MiB = 1 << 20;
const start = (clientBytes: number, quotaBackendBytes = 0): Promise<ServiceMember> =>
  ServiceMember.start({ quotaBackendBytes, memory: { ...memoryBudget(undefined), clientBytes } });
const sleep = (running: ServiceMember, ms: number): Promise<void> =>
  running.run(new Promise((resolve) => running.platform.clock.setTimer(resolve, ms)));
const watchOf = (key: string, startRevision = 0n): object => ({
  createRequest: { key: Buffer.from(key), startRevision },
});

/** @returns a function that writes a watched key and returns how long its event took. */
async function healthyWatcher(running: ServiceMember): Promise<(bytes: number) => Promise<number>> {
  const { client } = running.connect();
  const stream = new TypedStream(client, methods.watch);
  stream.send(watchOf("healthy"));
  await running.run(stream.next());
  return async (bytes) => {
    await running.run(put(client, "healthy", Buffer.alloc(bytes)));
    const writtenMs = running.platform.clock.monotonic();
    expect((await running.run(stream.next())).events[0].kv?.value.length).toBe(bytes);
    return running.platform.clock.monotonic() - writtenMs;
  };
}

test.each([
  ["large events", 1, 50_000],
  ["many small events", 100, 500],
])("frozen watchers of %s are charged once, and neither delay others nor are evicted", async (_name, keys, size) => {
  const running = await start(2 * MiB);
  const eventDelay = await healthyWatcher(running);
  const range = { createRequest: { key: Buffer.from("k"), rangeEnd: Buffer.from("l") } };
  for (let n = 0; n < 100; n++) new StalledClient(running, 100).open(methods.watch, range);
  const { client } = running.connect();
  const success = Array.from({ length: keys }, (_, n) => ({
    requestPut: { key: Buffer.from(`k${n}`), value: Buffer.alloc(size) },
  }));
  for (let n = 0; n < 8; n++) await running.run(call(client, methods.txn, { success }));
  expect(await eventDelay(10)).toBeLessThan(10);
  expect(await eventDelay(200_000)).toBeLessThan(10);
  await sleep(running, 10_000);
  expect(running.server.budget.evictions.memory).toBe(0);
});

test.each([
  ["never read", 0],
  ["read one byte at a time", 1],
])("watchers that %s are evicted when others need their memory", async (_name, granted) => {
  const running = await start(2 * MiB);
  const { budget } = running.server;
  const eventDelay = await healthyWatcher(running);
  const { client } = running.connect();
  for (let n = 0; n < 20; n++) await running.run(put(client, `k${n}`, Buffer.alloc(100_000)));
  const stalled = new StalledClient(running, 100);
  const ids = Array.from({ length: 20 }, (_, n) => stalled.open(methods.watch, watchOf(`k${n}`, 1n)));
  if (granted > 0) running.platform.clock.setTicker(() => ids.forEach((id) => stalled.grant(id, granted)), 250);
  await sleep(running, 50);
  expect(budget.bytes).toBeGreaterThan(1.75 * MiB);
  expect(await eventDelay(10)).toBeLessThan(10);
  const delayMs = await eventDelay(100_000);
  expect(delayMs).toBeGreaterThan(500);
  expect(delayMs).toBeLessThan(1500);
  await sleep(running, 5000);
  const statuses = ids.map((id) => stalled.status(id));
  expect(new Set(statuses)).toEqual(new Set([Code.Unavailable, undefined]));
  expect(budget.evictions.memory).toBe(statuses.filter((status) => status !== undefined).length);
  expect(stalled.far.destroyed).toBe(false);
  stalled.far.destroy();
  await sleep(running, 200);
  expect(budget.bytes).toBe(0);
});

test("slow watchers that keep the budget full leave room for a watcher without a backlog", async () => {
  const running = await start(4 * MiB);
  const eventDelay = await healthyWatcher(running);
  const { client } = running.connect();
  const slow = new StalledClient(running, 100);
  const ids = Array.from({ length: 20 }, (_, n) => slow.open(methods.watch, watchOf(`k${n}`)));
  running.platform.clock.setTicker(() => ids.forEach((id) => slow.grant(id, 10_000)), 100);
  for (let n = 0; n < 100; n++) await running.run(put(client, `k${n % 20}`, Buffer.alloc(100_000)));
  for (let event = 0; event < 3; event++) {
    await sleep(running, 700);
    expect(await eventDelay(30_000)).toBeLessThan(1000);
  }
  expect(running.server.budget.evictions.memory).toBe(0);
});

test("unread watches in four fifths of the budget slow a watcher of large values for only a second", async () => {
  const running = await start(4 * MiB);
  const eventDelay = await healthyWatcher(running);
  const { client } = running.connect();
  const stalled = new StalledClient(running, 100);
  for (let n = 0; n < 33; n++) {
    stalled.open(methods.watch, watchOf(`k${n}`));
    await running.run(put(client, `k${n}`, Buffer.alloc(100_000)));
  }
  await sleep(running, 1500);
  for (let event = 0; event < 3; event++) expect(await eventDelay(300_000)).toBeLessThan(50);
});

test("a connection that reads nothing is closed, after its streams, when its socket buffer is needed", async () => {
  const running = await start(2 * MiB);
  const { client } = running.connect();
  await running.run(put(client, "k", Buffer.alloc(400_000)));
  const evicted: (string | undefined)[] = [];
  running.server.budget.onEvicted = ({ path }) => evicted.push(path);
  const clients = Array.from({ length: 8 }, () => new StalledClient(running, 1 << 30));
  for (const stalled of clients) {
    stalled.far.stalled = true;
    stalled.open(methods.watch, watchOf("k"));
  }
  await sleep(running, 10);
  await running.run(put(client, "k", Buffer.alloc(400_000)));
  await sleep(running, 1500);
  expect(evicted[0]).toBe(methods.watch.path);
  expect(evicted.at(-1)).toBeUndefined();
  expect(new Set(clients.map(({ far }) => far.destroyed))).toEqual(new Set([true, false]));
  expect(running.server.budget.bytes).toBeLessThan(1.75 * MiB);
  await sleep(running, 15_000);
  expect(running.server.budget.bytes).toBeLessThan(1.5 * MiB);
});

test("unread watches stop neither the other watches nor the requests of their connection", async () => {
  const running = await start(512 * MiB);
  const { client } = running.connect();
  const stalled = new StalledClient(running, 100);
  for (let n = 0; n < 70; n++) stalled.open(methods.watch, watchOf("large"));
  stalled.open(methods.watch, watchOf("small"));
  await running.run(put(client, "large", Buffer.alloc(MiB)));
  await running.run(put(client, "small", Buffer.alloc(100_000)));
  const late = stalled.open(methods.range, { key: Buffer.from("none") });
  await sleep(running, 100);
  expect([running.services.hub.eventsDelivered, stalled.status(late)]).toEqual([71, Code.OK]);
  expect(running.server.budget.evictions.memory).toBe(0);
});

test("half-sent requests are evicted for a watcher that needs their memory", async () => {
  const running = await start(2 * MiB);
  const eventDelay = await healthyWatcher(running);
  const stalled = new StalledClient(running);
  const request = { key: Buffer.from("k"), value: Buffer.alloc(250_000) };
  const ids = Array.from({ length: 10 }, () => stalled.open(methods.put, request, 0.9));
  await sleep(running, 50);
  expect(await eventDelay(100_000)).toBeLessThan(1500);
  expect(new Set(ids.map((id) => stalled.status(id)))).toEqual(new Set([Code.Unavailable, undefined]));
});

test("the request of a server stream is charged until its client has ended it", async () => {
  const running = await start(32 * MiB);
  const stream = new TypedStream(running.connect().client, methods.rangeStream);
  stream.send({ key: Buffer.alloc(MiB, 1) });
  await sleep(running, 500);
  expect(running.server.budget.bytes).toBeGreaterThanOrEqual(MiB);
});

test("leaked streams are evicted before the watches of the connection that has the most", async () => {
  const running = await start(100 * 2048);
  const { client } = running.connect();
  for (let count = 0; count < 60; count++) new TypedStream(client, methods.watch).send(watchOf("healthy"));
  for (let count = 0; count < 8; count++) {
    const leaking = running.connect().client;
    for (let streams = 0; streams < 20; streams++) leaking.stream(methods.put.path);
  }
  await sleep(running, 3_000);
  expect(running.server.budget.evictions.streams).toBeGreaterThan(100);
  expect(running.services.hub.streamCount).toBe(60);
});

test("a client that leaks watches does not evict the incomplete request of another connection", async () => {
  const running = await start(100 * 2048);
  const uploading = new StalledClient(running);
  const id = uploading.open(methods.put, { key: Buffer.from("k"), value: Buffer.alloc(1000) }, 0.5);
  const { client } = running.connect();
  for (let count = 0; count < 150; count++) new TypedStream(client, methods.watch).send(watchOf("leaked"));
  await sleep(running, 3_000);
  expect([uploading.status(id), running.services.hub.streamCount]).toEqual([undefined, 99]);
});

const keyCount = 50;
const value = Buffer.alloc(97_000);
const all = { key: Buffer.from("k"), rangeEnd: Buffer.from("l") };
const deleteAll = { ...all, prevKv: true };

/** Replaces every key and compacts the history. */
async function overwrite(running: ServiceMember, client: GrpcClient, pauseMs = 0): Promise<void> {
  for (let n = 0; n < keyCount; n++) {
    const { header } = await running.run(call(client, methods.put, { key: Buffer.from(`k${n}`), value }));
    if (n % 5 < 4) continue;
    await running.run(call(client, methods.compact, { revision: header?.revision, physical: true }));
    await sleep(running, pauseMs);
  }
}

const pinningRequests: [string, (stalled: StalledClient) => number][] = [
  ["Range", (stalled) => stalled.open(methods.range, all)],
  ["Txn", (stalled) => stalled.open(methods.txn, { success: [{ requestRange: all }] })],
  ["DeleteRange with prev_kv", (stalled) => stalled.open(methods.deleteRange, deleteAll)],
  ["RangeStream", (stalled) => stalled.open(methods.rangeStream, all)],
  ["Snapshot", (stalled) => stalled.open(methods.snapshot, {})],
  [
    "watch of a large revision",
    (stalled) => {
      const id = stalled.open(methods.watch, { createRequest: deleteAll });
      stalled.open(methods.deleteRange, all);
      return id;
    },
  ],
];

test.each(everyNth(4, pinningRequests))(
  "an unread %s is evicted before its view fills the quota",
  async (_name, open) => {
    const running = await start(512 * MiB, 9_000_000);
    const { client } = running.connect();
    await overwrite(running, client);
    const stalled = new StalledClient(running);
    const id = open(stalled);
    await sleep(running, 60_000);
    expect(stalled.status(id)).toBeUndefined();
    await overwrite(running, client, 150);
    expect(stalled.status(id)).toBe(Code.Unavailable);
    expect(running.server.budget.evictions).toEqual({ memory: 0, database: 1, streams: 0 });
    expect(running.member.backend.openReaders).toBe(0);
    expect(running.member.backend.size).toBeLessThan(8_600_000);
  },
);

test("stalled views are charged once for the write buffer that they share", async () => {
  const running = await start(512 * MiB);
  await running.run(put(running.connect().client, "k", Buffer.alloc(MiB)));
  const stalled = new StalledClient(running, 100);
  for (let n = 0; n < 8; n++) stalled.open(methods.range, all);
  await sleep(running, 500);
  const beforeBytes = running.server.budget.bytes;
  await sleep(running, 2000);
  expect(Math.round((running.server.budget.bytes - beforeBytes) / MiB)).toBe(1);
});

test("fast writes evict a view even before its client counts as stalled", async () => {
  const running = await start(512 * MiB, 9_000_000);
  const { client } = running.connect();
  await overwrite(running, client);
  const stalled = new StalledClient(running);
  const id = stalled.open(methods.range, all);
  await overwrite(running, client);
  expect(stalled.status(id)).toBe(Code.Unavailable);
});

test("a view is evicted when only its pinned pages prevent a write from fitting", async () => {
  const space = { ...memberConfig({ dataDir: "/data" }).space, reserveBytes: 2 * MiB };
  const running = await ServiceMember.start({ quotaBackendBytes: 9_000_000, space });
  const { client } = running.connect();
  const add = (n: number): Promise<boolean> =>
    running.run(
      put(client, `k${n}`, value).then(
        () => true,
        () => false,
      ),
    );
  for (let n = 0; await add(n); n++) await sleep(running, 100);
  const stalled = new StalledClient(running);
  const id = stalled.open(methods.range, all);
  running.platform.clock.setTicker(() => stalled.grant(id, 10_000), 100);
  const { header } = await running.run(call(client, methods.deleteRange, all));
  await running.run(call(client, methods.compact, { revision: header?.revision, physical: true }));
  await sleep(running, 2000);
  expect(stalled.status(id)).toBeUndefined();
  expect(await add(0)).toBe(true);
  expect(stalled.status(id)).toBe(Code.Unavailable);
});

test.each(everyNth(5, pinningRequests))("an unread %s keeps its view while writes fit", async (_name, open) => {
  const running = await start(512 * MiB, 16_000_000);
  const { client } = running.connect();
  await overwrite(running, client);
  const stalled = new StalledClient(running);
  const id = open(stalled);
  await sleep(running, 2000);
  await overwrite(running, client, 150);
  await sleep(running, 60_000);
  await overwrite(running, client, 150);
  expect(stalled.status(id)).toBeUndefined();
});

test("a stalled reader keeps the file that a defragmentation has replaced until the volume is short of space", async () => {
  const running = await start(512 * MiB);
  const { drive } = running.platform.disk;
  drive.capacity = drive.allocated + 1024 * MiB;
  const { client } = running.connect();
  await overwrite(running, client);
  const stalled = new StalledClient(running);
  const id = stalled.open(methods.snapshot, {});
  await sleep(running, 200);
  await running.run(call(client, methods.defragment, {}));
  await sleep(running, 60_000);
  expect(stalled.status(id)).toBeUndefined();
  drive.capacity = drive.allocated + 100 * MiB;
  await sleep(running, 6000);
  expect(stalled.status(id)).toBe(Code.Unavailable);
});

test("cancelling many reads does not affect the connection or its other requests", async () => {
  const running = await start(512 * MiB);
  const { client } = running.connect();
  const request = methods.range.request.encode(methods.range.request.fromPartial(all)).finish();
  const ignore = (): void => undefined;
  const reads = Array.from({ length: 6000 }, () => client.startUnary(methods.range.path, request, {}, ignore, ignore));
  for (const read of reads) read.cancel();
  await running.run(put(client, "k", "v"));
  expect(client.usable).toBe(true);
});

test.each<[string, (client: GrpcClient) => Promise<unknown>]>([
  ["single keys", (client) => call(client, methods.range, { key: Buffer.from("k") })],
  ["ranges", (client) => call(client, methods.range, all)],
  ["transactions", (client) => call(client, methods.txn, { success: [{ requestRange: all }] })],
])(
  "concurrent reads of %s that exceed the budget wait for their connection and are not evicted",
  async (_name, read) => {
    const running = await start(MiB);
    const { client } = running.connect();
    await running.run(put(client, "k", value));
    await running.run(Promise.all(Array.from({ length: 60 }, () => read(client))));
    expect(running.server.budget.evictions.memory).toBe(0);
  },
);

test("concurrent reads of a value that is sent in chunks wait for their connection and are not evicted", async () => {
  const running = await start(16 * MiB);
  const { client } = running.connect();
  await running.run(put(client, "k", Buffer.alloc(MiB)));
  const read = (): Promise<unknown> => call(client, methods.range, { key: Buffer.from("k") });
  await running.run(Promise.all(Array.from({ length: 60 }, read)));
  expect(running.server.budget.evictions.memory).toBe(0);
});

test("clients that progress and hold four fifths of the budget delay a watcher of large values by less than a second", async () => {
  const running = await start(16 * MiB);
  const eventDelay = await healthyWatcher(running);
  const terminate = vi.fn<() => void>();
  const client = {
    kind: "stream" as const,
    remote: { host: "10.0.0.2", port: 1 },
    tls: undefined,
    path: "/reads",
    queuedBytes: 0,
  };
  running.server.budget.update({ ...client, heldBytes: 12.8 * MiB, takeProgress: () => Infinity, terminate });
  for (let event = 0; event < 5; event++) expect(await eventDelay(500_000)).toBeLessThan(1000);
  expect(terminate).not.toHaveBeenCalled();
});

test("the waiting reads of a frozen connection do not replace its evicted responses", async () => {
  const running = await start(MiB);
  await running.run(put(running.connect().client, "k", value));
  const clients = Array.from({ length: 2 }, () => new StalledClient(running, 1 << 30));
  const ids = clients.map((stalled) => {
    stalled.far.stalled = true;
    return Array.from({ length: 100 }, () => stalled.open(methods.range, all));
  });
  await sleep(running, 20_000);
  expect(running.server.budget.evictions.memory).toBeGreaterThan(0);
  expect(running.server.sentBytes).toBeLessThan(4 * MiB);
  const survivor = clients.findIndex(({ far }) => !far.destroyed);
  clients[survivor].far.flow();
  // Any frame will do as the response to a PING.
  clients[survivor].grant(0, 1);
  await sleep(running, 500);
  expect(clients[survivor].status(ids[survivor][99])).toBe(Code.OK);
});
