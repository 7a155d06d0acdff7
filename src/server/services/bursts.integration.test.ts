/** Bursts of several times the client budget wait for memory, and small calls overtake them. */
import { expect, test } from "vitest";
import { call, put, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { StalledClient } from "../../../test/support/stalled-client.ts";
import { methods } from "../../client/methods.ts";
import type { GrpcClient } from "../../grpc/client.ts";
import { Code } from "../../wire/errors.ts";
import { memoryBudget } from "../contract/memory-budget.ts";

const MiB = 1 << 20;
const clientBytes = 8 * MiB;
const count = 100;
const value = Buffer.alloc(250_000, 7);
const key = Buffer.from("k");
const list = { key: Buffer.from("l/"), rangeEnd: Buffer.from("l0") };

const sleep = (running: ServiceMember, ms: number): Promise<void> =>
  running.run(new Promise((resolve) => running.platform.clock.setTimer(resolve, ms)));

async function start(): Promise<ServiceMember> {
  const running = await ServiceMember.start({ memory: { ...memoryBudget(undefined), clientBytes } });
  const { client } = running.connect();
  const small = Array.from({ length: 300 }, (_, n) => put(client, `l/${n}`, Buffer.alloc(1000)));
  await running.run(Promise.all([put(client, "k", value), ...small]));
  return running;
}

const isValue = (pair: { value: Uint8Array } | undefined): boolean => pair !== undefined && value.equals(pair.value);

/** Each resolves to whether its response is right. */
const bursts: Record<string, (client: GrpcClient) => Promise<boolean>> = {
  puts: async (client) => isValue((await call(client, methods.put, { key, value, prevKv: true })).prevKv),
  gets: async (client) => isValue((await call(client, methods.range, { key })).kvs[0]),
  lists: async (client) => (await call(client, methods.range, list)).kvs.length === 300,
  "read-only transactions": async (client) => {
    const { responses } = await call(client, methods.txn, {
      success: [{ requestRange: { key } }, { requestRange: list }],
    });
    return isValue(responses[0].responseRange?.kvs[0]) && responses[1].responseRange?.kvs.length === 300;
  },
  "transactions of many gets": async (client) => {
    const success = Array.from({ length: 10 }, () => ({ requestRange: { ...list, limit: 30n } }));
    return (await call(client, methods.txn, { success })).responses[9].responseRange?.kvs.length === 30;
  },
  "small writes with large responses": async (client) => {
    const success = [{ requestRange: { key } }, { requestPut: { key: Buffer.from("other") } }];
    return isValue((await call(client, methods.txn, { success })).responses[0].responseRange?.kvs[0]);
  },
};

/** On a new connection, which responds to PING as HTTP/2 requires. */
async function durationOfGets(running: ServiceMember, length: number): Promise<number> {
  const { client } = running.connect();
  const startMs = running.platform.clock.monotonic();
  expect(await running.run(Promise.all(Array.from({ length }, () => bursts["gets"](client))))).not.toContain(false);
  return running.platform.clock.monotonic() - startMs;
}

test.each(Object.keys(bursts).flatMap((kind) => [1, count].map((connections) => ({ kind, connections }))))(
  "$kind on $connections connections wait for memory, and small calls on those connections do not",
  async ({ kind, connections }) => {
    const running = await start();
    const { budget } = running.server;
    const clients = Array.from({ length: connections }, () => running.connect().client);
    const last = clients[connections - 1];
    const { ID } = await running.run(call(last, methods.leaseGrant, { TTL: 60n }));
    const renewals = new TypedStream(last, methods.leaseKeepAlive);
    const calls = Array.from({ length: count }, (_, n) => bursts[kind](clients[n % connections]));
    await running.run(Promise.race(calls));
    // More than the window that streams have while requests wait.
    for (let n = 0; n < 100; n++) renewals.send({ ID });
    for (let n = 0; n < 100; n++) await running.run(renewals.next());
    await running.run(call(last, methods.range, { key: Buffer.alloc(5000), serializable: true }));
    expect(budget.waitingCount).toBeGreaterThan(0);
    expect(budget.bytes).toBeLessThan(clientBytes * 0.75);
    expect(new Set(await running.run(Promise.all(calls)))).toEqual(new Set([true]));
    await sleep(running, 300);
    expect([budget.evictions.memory, budget.bytes, running.member.backend.openReaders]).toEqual([0, 0, 0]);
  },
);

test("clients that read slowly are not evicted, however long they fill the budget", async () => {
  const running = await start();
  const clients = Array.from({ length: 60 }, () => new StalledClient(running, 100));
  for (const client of clients) client.open(methods.range, { key });
  running.platform.clock.setTicker(() => clients.forEach((client) => client.grant(1, 10_000)), 250);
  await sleep(running, 4000);
  expect(running.server.budget.waitingCount).toBeGreaterThan(0);
  expect(running.server.budget.bytes).toBeLessThan(clientBytes);
  await sleep(running, 20_000);
  expect(new Set(clients.map((client) => client.status(1)))).toEqual(new Set([Code.OK]));
});

test.each<[string, (client: StalledClient) => void]>([
  ["never read their responses", (client) => client.open(methods.range, { key })],
  ["send part of a request", (client) => client.open(methods.put, { key, value }, 0.5)],
])("clients that %s delay the large calls of another client by less than two seconds", async (_name, stall) => {
  const running = await start();
  for (let n = 0; n < 60; n++) stall(new StalledClient(running, 100));
  await sleep(running, 10);
  const { clock } = running.platform;
  const startedMs = clock.monotonic();
  const { client } = running.connect();
  expect(await running.run(Promise.all([bursts["gets"](client), bursts["puts"](client)]))).toEqual([true, true]);
  expect(clock.monotonic() - startedMs).toBeLessThan(2000);
});

test("a cancelled call releases its place in the queue and the view of its response", async () => {
  const running = await start();
  const client = new StalledClient(running, 100);
  const success = [{ requestRange: { key } }, { requestPut: { key: Buffer.from("other") } }];
  for (let n = 0; n < 30; n++) client.open(methods.txn, { success });
  for (let n = 0; n < 30; n++) client.open(methods.rangeStream, list);
  for (let n = 0; n < 30; n++) client.open(methods.put, { key, value }, 0.01);
  await sleep(running, 200);
  const { budget } = running.server;
  expect(budget.waitingCount).toBeGreaterThan(45);
  client.far.destroy();
  await sleep(running, 300);
  expect([budget.waitingCount, budget.bytes, running.member.backend.openReaders]).toEqual([0, 0, 0]);
});

test("paused readers that fit in the budget delay another client by less than a second", async () => {
  const running = await start();
  for (let n = 0; n < 22; n++) new StalledClient(running, 100).open(methods.range, { key });
  expect(await durationOfGets(running, 1)).toBeLessThan(700);
  expect(running.server.budget.evictions.memory).toBe(0);
});

test("streams that their application reads slowly do not block the lists of their connection", async () => {
  const running = await start();
  const client = new StalledClient(running, 100);
  const streams = Array.from({ length: 30 }, () => client.open(methods.rangeStream, list));
  running.platform.clock.setTicker(() => streams.forEach((id) => client.grant(id, 6000)), 250);
  await sleep(running, 3000);
  const id = client.open(methods.range, list);
  client.grant(id, MiB);
  await sleep(running, 300);
  expect([client.status(id), client.status(streams[0])]).toEqual([Code.OK, undefined]);
});

test.each([1, count])("streams of small and then large values on %i connections wait to grow", async (connections) => {
  const running = await start();
  const clients = Array.from({ length: connections }, () => new StalledClient(running));
  await running.run(put(running.connect().client, "l/last", Buffer.alloc(MiB)));
  const streams = Array.from({ length: 40 }, (_, n) => {
    const client = clients[n % connections];
    return { client, id: client.open(methods.rangeStream, list) };
  });
  running.platform.clock.setTicker(() => streams.forEach(({ client, id }) => client.grant(id, 50_000)), 100);
  await sleep(running, 10_000);
  expect(new Set(streams.map(({ client, id }) => client.status(id)))).toEqual(new Set([Code.OK]));
});

test("a stream that grows passes the streams of its connection that have not started", async () => {
  const running = await start();
  await running.run(put(running.connect().client, "l/last", value));
  const client = new StalledClient(running);
  running.platform.clock.setTicker(() => client.grant(0, 1), 50);
  const [first] = Array.from({ length: 300 }, () => client.open(methods.rangeStream, list));
  await sleep(running, 5000);
  expect(running.server.budget.waitingCount).toBeGreaterThan(0);
  client.grant(first, MiB);
  await sleep(running, 500);
  expect(client.status(first)).toBe(Code.OK);
});

test("incomplete small requests are charged for what has arrived", async () => {
  const running = await start();
  const client = new StalledClient(running);
  for (let n = 0; n < 1000; n++) client.open(methods.put, { key, value: Buffer.alloc(10_000) }, 0.1);
  await sleep(running, 200);
  expect(running.server.budget.evictions.memory).toBe(0);
  expect(running.server.budget.bytes).toBeLessThan(2 * MiB);
});

test("one connection's slow streams leave memory for other connections", async () => {
  const running = await start();
  const slow = new StalledClient(running, 100);
  const ids = Array.from({ length: 60 }, () => slow.open(methods.range, { key }));
  running.platform.clock.setTicker(() => ids.forEach((id) => slow.grant(id, 5000)), 250);
  await sleep(running, 7000);
  const healthy = new StalledClient(running, MiB);
  healthy.open(methods.range, { key });
  await sleep(running, 300);
  expect(healthy.status(1)).toBe(Code.OK);
});

test("a burst survives a pause of all its clients", async () => {
  const running = await start();
  const clients = Array.from({ length: count }, () => new StalledClient(running, 100));
  for (const client of clients) client.open(methods.range, { key });
  await sleep(running, 14_000);
  for (const client of clients) client.grant(1, MiB);
  await sleep(running, 500);
  expect(new Set(clients.map((client) => client.status(1)))).toEqual(new Set([Code.OK]));
});

test.each([0, 3000, 12_000, 20_000])(
  "a client that arrives %i ms after hundreds of paused ones passes them",
  async (ms) => {
    const running = await start();
    for (let n = 0; n < 300; n++) new StalledClient(running, 100).open(methods.range, { key });
    await sleep(running, ms);
    expect(await durationOfGets(running, 2)).toBeLessThan(2000);
  },
);

test("a client that is queued between hundreds of frozen ones passes them", async () => {
  const running = await start();
  const { client } = running.connect();
  const addFrozen = async (): Promise<void> => {
    for (let n = 0; n < 150; n++) new StalledClient(running, 100).open(methods.range, { key });
    await sleep(running, 10);
  };
  await addFrozen();
  await sleep(running, 100);
  const response = call(client, methods.range, { key });
  await sleep(running, 10);
  await addFrozen();
  const startMs = running.platform.clock.monotonic();
  await running.run(response);
  expect(running.platform.clock.monotonic() - startMs).toBeLessThan(2500);
  expect(running.server.budget.evictions.memory).toBe(0);
});

test.each([
  ["RangeStream", (client: StalledClient) => client.open(methods.rangeStream, list)],
  ["Snapshot", (client: StalledClient) => client.open(methods.snapshot, {})],
])("unary reads do not wait for hundreds of running clients that leave a %s unread", async (_name, open) => {
  const running = await start();
  const { clock } = running.platform;
  const addUnread = async (): Promise<void> => {
    for (let n = 0; n < 150; n++) {
      const unread = new StalledClient(running, 100);
      open(unread);
      clock.setTicker(() => unread.grant(0, 1), 250);
    }
    await sleep(running, 10);
  };
  await addUnread();
  await sleep(running, 100);
  const responses = Promise.all([bursts["gets"](running.connect().client), bursts["lists"](running.connect().client)]);
  await sleep(running, 10);
  await addUnread();
  const startMs = clock.monotonic();
  expect(await running.run(responses)).toEqual([true, true]);
  expect(clock.monotonic() - startMs).toBeLessThan(500);
});

test("the request of a transaction stays charged while its response waits", async () => {
  const running = await start();
  const client = new StalledClient(running, 100);
  const success = [{ requestRange: { key } }, { requestRange: { key: Buffer.alloc(50_000) } }];
  for (let n = 0; n < 60; n++) client.open(methods.txn, { success });
  await sleep(running, 300);
  expect(running.server.budget.bytes).toBeGreaterThan(60 * 50_000);
  client.far.destroy();
  await sleep(running, 300);
  expect(running.server.budget.bytes).toBe(0);
});
