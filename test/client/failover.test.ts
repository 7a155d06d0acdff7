/** How `quorate/client` finds a healthy member and what it costs, in virtual time. */
import { expect, test } from "vitest";
import { type Client, type ConnectionEvent, LeaseLostError } from "../../src/client/api/index.ts";
import { openClient } from "../../src/client/api/open-client.ts";
import type { Network } from "../../src/platform/network.ts";
import type { Machine } from "../support/virtual-fleet.ts";
import {
  clientHost,
  connectTo,
  elected,
  failure,
  fleet,
  follower,
  isolate,
  leader,
  other,
  platformOf,
  third,
  useFleet,
} from "./fleet.ts";
import { aborted, collect } from "./support.ts";

useFleet();

/** Like a stopped process: nothing arrives, and no connection is reset. */
function freeze(machine: Machine): void {
  isolate(machine);
  fleet.internet.cut(machine.host, clientHost);
}

function withConnect(network: Network, connect: Network["connect"]): Network {
  return Object.assign(Object.create(network) as Network, { connect });
}

function abortsIn(delayMs: number): AbortSignal {
  const controller = new AbortController();
  fleet.access().clock.setTimer(() => controller.abort("timeout"), delayMs);
  return controller.signal;
}

/** Repeats a call until it succeeds. @returns how long that took. */
async function timeUntilSuccess(call: () => Promise<unknown>): Promise<number> {
  const startMs = fleet.scheduler.nowMs;
  while ((await failure(call())) !== "succeeded" && fleet.scheduler.nowMs - startMs < 30_000);
  return fleet.scheduler.nowMs - startMs;
}

const calls: Record<string, (client: Client) => Promise<unknown>> = {
  "a read without a deadline": (client) => client.get("k", { timeoutMs: Infinity }),
  "a read with a signal": (client) => client.get("k", { signal: abortsIn(2000) }),
  "a read with a short signal": (client) => client.get("k", { signal: abortsIn(100) }),
  "a serializable read": (client) => client.get("k", { serializable: true }),
  "a write with a short signal": (client) => client.put("k", "v", { signal: abortsIn(200) }),
  "a write with a short timeout": (client) => client.put("k", "v", { timeoutMs: 200 }),
  tryLock: (client) => client.tryLock("job", { timeoutMs: 2000 }),
};

test.each(Object.keys(calls))("%s leaves a frozen member within a second", async (name) => {
  const client = await connectTo(follower);
  freeze(follower);
  expect(await timeUntilSuccess(() => calls[name](client))).toBeLessThan(1000);
});

test("a member that responds but has lost its peers is left before it notices", async () => {
  const client = await connectTo(follower);
  isolate(follower);
  expect(await timeUntilSuccess(() => client.get("k"))).toBeLessThan(1000);
});

test("serializable reads find the only member that responds, although it has no leader", async () => {
  const client = await connectTo(follower);
  freeze(follower);
  freeze(leader);
  expect(await timeUntilSuccess(() => client.get("k", { serializable: true }))).toBeLessThan(1000);
});

test("a name with several addresses fails over between them, and finds new ones", async () => {
  const events: ConnectionEvent[] = [];
  const resolveTo = (...members: Machine[]): unknown =>
    fleet.internet.names.addresses.set(
      "etcd.test",
      members.map(({ host }) => host),
    );
  resolveTo(follower, leader);
  fleet.internet.link(leader.host, clientHost).delayMs = 20;
  const onConnection = (event: ConnectionEvent): void => void events.push(event);
  const client = await fleet.run(openClient(platformOf(clientHost), { endpoints: "etcd.test:2379", onConnection }));
  await fleet.advance(2000);
  fleet.internet.cut(follower.host, clientHost);
  expect(await timeUntilSuccess(() => client.get("k"))).toBeLessThan(1000);
  await fleet.advance(2000);
  resolveTo(third);
  fleet.internet.cut(leader.host, clientHost);
  expect(await timeUntilSuccess(() => client.get("k"))).toBeLessThan(2000);
  expect(events.slice(0, 4).map(({ type, address, connections }) => [type, address, connections])).toEqual([
    ["connected", follower.host, 1],
    ["connected", leader.host, 2],
    ["disconnected", follower.host, 1],
    ["connected", third.host, 2],
  ]);
  expect(events[2]).toMatchObject({ endpoint: "etcd.test:2379", reason: "the member does not respond" });
});

test.each([1600, 1700, 2400, 3300])("locks survive a leader that freezes after %i ms", async (delayMs) => {
  const clients = [await connectTo(leader), await connectTo(follower)];
  const locks = await fleet.run(Promise.all(clients.map((client, at) => client.lock(`job${at}`, { ttlSeconds: 5 }))));
  await fleet.advance(delayMs - 100);
  freeze(leader);
  const frozenMs = fleet.scheduler.nowMs;
  await elected(leader);
  expect(fleet.scheduler.nowMs - frozenMs).toBeLessThan(2200);
  await fleet.advance(10_000);
  expect(locks.map(({ signal }) => signal.aborted)).toEqual([false, false]);
});

test("a distant member is neither left nor dialed again", async () => {
  const events: string[] = [];
  fleet.internet.link(follower.host, clientHost).delayMs = 900;
  const onConnection = ({ type }: ConnectionEvent): void => void events.push(type);
  const client = await fleet.run(openClient(platformOf(clientHost), { endpoints: follower.clientUrl, onConnection }));
  for (let count = 0; count < 5; count++) {
    await fleet.run(client.put("k", "v"));
    await fleet.advance(3000);
  }
  expect(events).toEqual(["connected"]);
});

test("a write survives the replacement of its connection", async () => {
  const client = await fleet.run(openClient(platformOf(clientHost), { endpoints: follower.clientUrl }));
  fleet.internet.cutOneWay(follower.host, clientHost);
  const put = client.put("k", "v");
  await fleet.advance(4000);
  fleet.internet.healAll();
  expect(await failure(put)).toBe("succeeded");
});

test("close revokes a lock that was lost locally but still exists", async () => {
  const client = await connectTo(follower);
  const lock = await fleet.run(client.lock("job", { ttlSeconds: 60 }));
  expect(await failure(lock.release({ signal: AbortSignal.abort("no") }))).toBe("no");
  expect(await fleet.run(aborted(lock.signal))).toBeInstanceOf(LeaseLostError);
  await fleet.run(client.close());
  expect(await fleet.run(other.count({ prefix: "job/" }))).toBe(0);
});

test("an update gives up at its deadline, without a write", async () => {
  const client = await connectTo(follower);
  const interfere = async (): Promise<string> => (await other.put("k", "other"), "mine");
  const error = await failure(client.update("k", interfere, { timeoutMs: 1000 }));
  expect(error).toMatchObject({ code: "DeadlineExceeded" });
  expect(await fleet.run(other.get("k"))).toMatchObject({ value: "other" });
});

test("a list whose values grow suddenly receives no large page", async () => {
  const small = Array.from({ length: 64 }, (_, index) => ({ put: `a/${index}`, value: "" }));
  await fleet.run(other.txn({ success: small }));
  for (let index = 0; index < 60; index++) await fleet.run(other.put(`b/${index}`, new Uint8Array(200_000)));
  const list = await fleet.run((await connectTo(follower)).bytes.list({ prefix: "" }));
  let receivedBytes = 0;
  fleet.internet.onArrival = (_, to, bytes) => void (receivedBytes += to === clientHost ? bytes.length : 0);
  expect(await fleet.run(collect(list, 65))).toHaveLength(65);
  expect(receivedBytes).toBeLessThan(8 << 20);
  expect(await fleet.run(collect(list))).toHaveLength(124);
});

test("an update whose callback hangs ends at its deadline or signal", async () => {
  const hang = (): Promise<string> => new Promise(() => undefined);
  expect(await failure(other.update("k", hang, { timeoutMs: 1000 }))).toMatchObject({ code: "DeadlineExceeded" });
  expect(await failure(other.update("k", hang, { signal: abortsIn(1000) }))).toBe("timeout");
});

test("ending an observer ends its pending wait", async () => {
  const states = other.observe("vote")[Symbol.asyncIterator]();
  await fleet.run(states.next());
  const pending = states.next();
  await fleet.advance(100);
  expect(await fleet.run(Promise.all([pending, states.return?.()]))).toMatchObject([{ done: true }, { done: true }]);
});

test("an address that leads to another member now is dialed again when the first has lost its quorum", async () => {
  const platform = platformOf(clientHost);
  let backend = follower;
  let dials = 0;
  const balancer = withConnect(
    platform.network,
    () => (dials++, platform.network.connect({ host: backend.host, port: 2379 })),
  );
  const client = await fleet.run(openClient({ ...platform, network: balancer }, { endpoints: "10.0.3.1:2379" }));
  isolate(follower);
  await fleet.advance(3000);
  backend = leader;
  expect(await timeUntilSuccess(() => client.get("k"))).toBeLessThan(3000);

  isolate(leader);
  dials = 0;
  expect(await failure(client.get("k", { timeoutMs: 60_000 }))).toMatchObject({ code: "DeadlineExceeded" });
  expect(dials).toBeLessThan(8);
});

test("a name is resolved again when its only known member has no leader", async () => {
  const { addresses } = fleet.internet.names;
  addresses.set("etcd.test", [follower.host]);
  const platform = platformOf(clientHost);
  const network = withConnect(platform.network, (address, options) =>
    platform.network.connect(address, { ...options, ip: options?.ip ?? follower.host }),
  );
  const client = await fleet.run(openClient({ ...platform, network }, { endpoints: "etcd.test:2379" }));
  isolate(follower);
  await fleet.advance(5000);
  addresses.set("etcd.test", [leader.host, third.host]);
  expect(await timeUntilSuccess(() => client.get("k"))).toBeLessThan(1000);
});

test("close lets the write of an update finish", async () => {
  const client = await connectTo(follower);
  const updated = client.update("k", () => (fleet.access().clock.setTimer(() => void client.close(), 0), "v"));
  expect(await fleet.run(updated)).toMatchObject({ value: "v" });
});

test("on a slow link, a large read and a watch's catch-up are transferred once", async () => {
  const platform = platformOf(clientHost);
  let receivedBytes = 0;
  const network = withConnect(platform.network, async (address, options) => {
    const connection = await platform.network.connect(address, options);
    const setHandlers = connection.setHandlers.bind(connection);
    let idleAtMs = 0;
    connection.setHandlers = (handlers) =>
      setHandlers({
        data(chunk) {
          receivedBytes += chunk.length;
          // 100 KB per second.
          for (let at = 0; at < chunk.length; at += 5000) {
            const part = Uint8Array.from(chunk.subarray(at, at + 5000));
            idleAtMs = Math.max(idleAtMs, fleet.scheduler.nowMs) + part.length / 100;
            fleet.scheduler.at(idleAtMs, () => handlers.data(part));
          }
        },
        end: () => handlers.end(),
        drained: () => handlers.drained(),
        closed: (error) => handlers.closed(error),
      });
    return connection;
  });
  const endpoints = [leader, follower, third].map(({ clientUrl }) => clientUrl);
  const client = await fleet.run(openClient({ ...platform, network }, { endpoints }));
  for (let count = 0; count < 4; count++) await fleet.run(other.put(`k/${count}`, new Uint8Array(200_000)));
  expect(await fleet.run(collect(await fleet.run(client.list({ prefix: "k/" }, { timeoutMs: 30_000 }))))).toHaveLength(
    4,
  );
  const watch = await fleet.run(client.watch({ prefix: "k/" }, { fromRevision: 2 }));
  expect(await fleet.run(collect(watch, 4))).toHaveLength(4);
  expect(receivedBytes).toBeLessThan(1_700_000);
});

test("thousands of calls that wait for the stream limit fail one by one when their connection ends", async () => {
  fleet.kill(follower.name);
  await fleet.run(fleet.restart(follower.name, ["--max-concurrent-streams=10"]));
  const client = await fleet.run(openClient(platformOf(clientHost), { endpoints: follower.clientUrl }));
  const reads = Promise.allSettled(Array.from({ length: 6000 }, () => client.get("k", { timeoutMs: 200 })));
  fleet.kill(follower.name);
  expect(new Set((await fleet.run(reads)).map(({ status }) => status))).toEqual(new Set(["rejected"]));
});

test.each([{}, { ttlSeconds: 60 }])("a put with %j survives the deposition of its leader", async (options) => {
  const client = await fleet.run(openClient(platformOf(clientHost), { endpoints: [leader.clientUrl] }));
  isolate(leader);
  const written = client.put("k", "v", { ...options, timeoutMs: 5000 });
  await elected(leader);
  fleet.internet.healAll();
  expect(await failure(written)).toBe("succeeded");
  expect(await fleet.run(other.get("k"))).toMatchObject({ version: 1 });
});

test.each(["lock", "tryLock"] as const)("%s survives the deposition of its leader", async (method) => {
  const client = await fleet.run(openClient(platformOf(clientHost), { endpoints: [leader.clientUrl] }));
  isolate(leader);
  const locked = client[method]("job", { timeoutMs: 5000 });
  await elected(leader);
  fleet.internet.healAll();
  expect(await fleet.run(locked)).toBeDefined();
  expect(await fleet.run(other.tryLock("job"))).toBeUndefined();
});
