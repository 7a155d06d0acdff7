/** `quorate/client` under partitions and crashes, in virtual time, so that deadlines can be asserted exactly. */
import { getEventListeners } from "node:events";
import { compareSync } from "bcryptjs";
import { expect, onTestFinished, test, vi } from "vitest";
import { CompactedError, LeaseLostError, UnknownOutcomeError } from "../../src/client/api/index.ts";
import { openClient } from "../../src/client/api/open-client.ts";
import { methods } from "../../src/client/methods.ts";
import { Passwords } from "../../src/server/auth/passwords.ts";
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
  machines,
  other,
  platformOf,
  third,
  useFleet,
} from "./fleet.ts";
import { aborted, collect, enableAuth } from "./support.ts";

useFleet();

const faults: Record<string, (machine: Machine) => void> = {
  "is killed": ({ name }) => fleet.kill(name),
  "loses power": ({ name }) => fleet.kill(name, "powerFailed"),
  "is partitioned from its peers": isolate,
};

test.each(Object.keys(faults))(
  "a watch without events, a lease and reads continue when their member %s",
  async (name) => {
    const client = await connectTo(leader);
    await fleet.run(client.put("k", "before"));
    const lease = await fleet.run(client.lease(10));
    const watch = await fleet.run(client.watch("k"));
    faults[name](leader);
    await elected(leader);
    for (const value of ["1", "2"]) await fleet.run(other.put("k", value));
    expect((await fleet.run(client.get("k")))?.value).toBe("2");
    expect([await fleet.run(watch.next()), await fleet.run(watch.next())].map(({ value }) => value?.value)).toEqual([
      "1",
      "2",
    ]);
    await fleet.advance(15_000);
    await fleet.run(client.put("k", "3", { lease }));
    expect((await fleet.run(watch.next())).value?.value).toBe("3");
    expect(lease.signal.aborted).toBe(false);
  },
);

test.each(Object.keys(faults))(
  "a client with only a watch fails over within 10 seconds when its member %s",
  async (name) => {
    const watch = await fleet.run((await connectTo(follower)).watch("k"));
    await fleet.advance(100);
    faults[name](follower);
    const startMs = fleet.scheduler.nowMs;
    await fleet.run(other.put("k", "v"));
    expect((await fleet.run(watch.next())).value?.value).toBe("v");
    expect(fleet.scheduler.nowMs - startMs).toBeLessThan(10_000);
  },
);

test("a watch that loses its member between fragments delivers the revision once", async () => {
  const keys = Array.from({ length: 12 }, (_, index) => `k/${index + 10}`);
  for (const key of keys) await fleet.run(other.put(key, new Uint8Array(200_000)));
  const watch = await fleet.run((await connectTo(follower)).watch({ prefix: "k/" }, { previous: true }));
  let receivedBytes = 0;
  const receive = fleet.internet.deliver.bind(fleet.internet);
  fleet.internet.onArrival = (from, to, bytes) => {
    if (from === follower.host && to === clientHost) receivedBytes += bytes.length;
  };
  // Drops everything after the first fragment.
  fleet.internet.deliver = (from, to, deliver) => {
    if (from !== follower.host || to !== clientHost || receivedBytes < 1_000_000) receive(from, to, deliver);
  };
  await fleet.run(other.delete({ prefix: "k/" }));
  await fleet.run(other.put("k/end", ""));
  expect((await fleet.run(collect(watch, 13))).map(({ key }) => key)).toEqual([...keys, "k/end"]);
  expect(receivedBytes).toBeGreaterThan(1_000_000);
  expect(receivedBytes).toBeLessThan(2_400_000);
});

test("an idle watch survives a compaction followed by a failover", async () => {
  const watch = await fleet.run((await connectTo(follower)).watch("quiet"));
  await fleet.run(other.put("busy", "1"));
  const { revision } = await fleet.run(other.put("busy", "2"));
  await fleet.advance(7000);
  const admin = await fleet.access().connect([third.clientUrl]);
  await fleet.run(admin.call(methods.compact, { revision: BigInt(revision) }));
  fleet.kill(follower.name);
  await fleet.run(other.put("quiet", "v"));
  expect((await fleet.run(watch.next())).value?.value).toBe("v");
});

test("a watch reports a compaction that happened while it was disconnected", async () => {
  const watch = await fleet.run((await connectTo(follower)).watch("k"));
  await fleet.advance(100);
  fleet.kill(follower.name, "powerFailed");
  await fleet.run(other.put("k", "1"));
  const { revision } = await fleet.run(other.put("k", "2"));
  const admin = await fleet.access().connect([third.clientUrl]);
  await fleet.run(admin.call(methods.compact, { revision: BigInt(revision) }));
  expect(await failure(watch.next())).toEqual(new CompactedError(revision));
});

test("closing thousands of watches does not fail a write in flight", async () => {
  const client = await connectTo(follower);
  const watches = await Promise.all(Array.from({ length: 5500 }, () => client.watch("k", { fromRevision: 2 })));
  await fleet.advance(100);
  const put = client.put("other", "v");
  for (const watch of watches) watch.close();
  expect(await failure(put)).toBe("succeeded");
});

test("an unread watch receives no more than its window", async () => {
  const watch = await fleet.run((await connectTo(follower)).bytes.watch("k"));
  let receivedBytes = 0;
  fleet.internet.onArrival = (_, to, bytes) => void (receivedBytes += to === clientHost ? bytes.length : 0);
  for (let count = 0; count < 50; count++) await fleet.run(other.put("k", new Uint8Array(200_000)));
  await fleet.advance(1000);
  expect(receivedBytes).toBeLessThan(5_000_000);
  expect((await fleet.run(collect(watch, 50))).at(-1)?.version).toBe(50);
});

test.each([
  ["the client is partitioned", () => machines.forEach(({ host }) => fleet.internet.cut(host, clientHost))],
  [
    "the client is partitioned together with the leader",
    () => {
      isolate(leader);
      for (const { host } of [follower, third]) fleet.internet.cut(host, clientHost);
    },
  ],
  [
    "the last renewal's response is delayed",
    async () => {
      fleet.internet.link(leader.host, clientHost).delayMs = 2500;
      for (const { host } of [follower, third]) fleet.internet.cut(host, clientHost);
      await fleet.advance(2000);
      fleet.internet.cutOneWay(clientHost, leader.host);
    },
  ],
])("a lock's signal aborts before its successor acquires it when %s", async (_, fault) => {
  const lock = await fleet.run((await connectTo(leader)).lock("job", { ttlSeconds: 5 }));
  // Captured now, so that only the timer can abort it.
  const { signal } = lock;
  const successor = other.lock("job", { ttlSeconds: 60 }).then(({ token }) => ({ token, wasAborted: signal.aborted }));
  await fleet.advance(6000);
  expect(signal.aborted).toBe(false);
  await Promise.resolve(fault());
  const faultMs = fleet.scheduler.nowMs;
  expect(await fleet.run(aborted(signal))).toBeInstanceOf(LeaseLostError);
  expect(fleet.scheduler.nowMs - faultMs).toBeLessThan(7000);
  const { token, wasAborted } = await fleet.run(successor);
  expect(wasAborted).toBe(true);
  expect(token).toBeGreaterThan(lock.token);
  expect(await failure(lock.release())).toMatchObject({ name: "EtcdError", code: "DeadlineExceeded" });
  await fleet.run(Promise.resolve(lock[Symbol.asyncDispose]()));
});

test("a lease's signal is aborted immediately after the event loop was blocked for its TTL", async () => {
  const lease = await fleet.run((await connectTo(leader)).lease(5));
  fleet.scheduler.nowMs += 5000;
  expect(lease.signal.aborted).toBe(true);
});

test("a waiter whose key was deleted does not acquire the lock", async () => {
  const held = await fleet.run(other.lock("job"));
  const waiting = (await connectTo(leader)).lock("job").catch((error: unknown) => error);
  await fleet.advance(500);
  await fleet.run(other.delete({ prefix: "job/" }));
  expect(await fleet.run(waiting)).toBeInstanceOf(LeaseLostError);
  expect(await fleet.run(aborted(held.signal))).toBeInstanceOf(LeaseLostError);
});

test("a wait for a lock ends at its deadline and leaves no key", async () => {
  await fleet.run(other.lock("job"));
  const client = await connectTo(leader);
  expect(await failure(client.lock("job", { timeoutMs: 1000 }))).toMatchObject({ code: "DeadlineExceeded" });
  await fleet.advance(100);
  expect((await fleet.run(other.list({ prefix: "job/" }))).count).toBe(1);
});

test.each(["reset", "deadline", "abort", "close"])(
  "a write whose response is lost is reported and not resent: %s",
  async (how) => {
    const client = await connectTo(follower);
    const controller = new AbortController();
    fleet.internet.cutOneWay(follower.host, clientHost);
    const put = client.put("k", "v", { signal: controller.signal }).catch((error: unknown) => error);
    await fleet.advance(100);
    if (how === "reset") {
      fleet.internet.reset(follower.host);
      fleet.internet.healAll();
    } else if (how === "abort") controller.abort();
    else if (how === "close") await fleet.run(client.close());
    expect(await fleet.run(put)).toBeInstanceOf(UnknownOutcomeError);
    await fleet.advance(1000);
    expect((await fleet.run(other.get("k")))?.version).toBe(1);
    expect(getEventListeners(controller.signal, "abort")).toEqual([]);
  },
);

test("a write that no member accepted fails as not applied, or succeeds when a leader returns", async () => {
  const client = await connectTo(follower);
  machines.forEach(isolate);
  await fleet.advance(3000);
  const startMs = fleet.scheduler.nowMs;
  expect(await failure(client.put("lost", "v", { timeoutMs: 1000 }))).toMatchObject({ code: "DeadlineExceeded" });
  expect(fleet.scheduler.nowMs - startMs).toBeCloseTo(1000, -1);
  expect(await fleet.run(client.get("lost", { serializable: true }))).toBeUndefined();
  const put = client.put("k", "v");
  await fleet.advance(1000);
  fleet.internet.healAll();
  await fleet.run(put);
  expect((await fleet.run(collect(await fleet.run(other.list({ prefix: "" }))))).map(({ key }) => key)).toEqual(["k"]);

  for (const { name } of machines) fleet.kill(name);
  await fleet.advance(1000);
  const error = await failure(client.put("k", "v"));
  expect(error).toMatchObject({ name: "EtcdError", message: expect.stringContaining("connection refused") as string });
});

/** Virtual time would run ahead of the real thread that hashes passwords, by an amount that depends on the machine's load. */
function hashWithoutThread(): void {
  vi.spyOn(Passwords.prototype, "hash").mockImplementation(async function (this: Passwords, password) {
    return this.hashSync(password);
  });
  vi.spyOn(Passwords.prototype, "matches").mockImplementation(async (password, hash) =>
    compareSync(password, hash ?? ""),
  );
  onTestFinished(() => void vi.restoreAllMocks());
}

test("expired tokens are replaced for requests, renewals and resumed watches", async () => {
  hashWithoutThread();
  await fleet.run(enableAuth(await fleet.access().connect([third.clientUrl]), "app/"));
  const client = await connectTo(follower, { user: "app", password: "secret" });
  const lease = await fleet.run(client.lease(15));
  await fleet.run(client.put("app/leased", "v", { lease }));
  const watch = await fleet.run(client.watch("app/k"));
  await fleet.advance(19_000);
  fleet.kill(follower.name);
  await fleet.advance(5000);
  await fleet.run(client.put("app/k", "v"));
  expect((await fleet.run(watch.next())).value?.version).toBe(1);
  expect(lease.signal.aborted).toBe(false);
});

test("many calls share one listener of a signal, which aborts reads and watches with its reason", async () => {
  const client = await connectTo(follower);
  const controller = new AbortController();
  const { signal } = controller;
  const watch = await fleet.run(client.watch("k", { signal }));
  const calls: Promise<unknown>[] = [watch.next(), ...Array.from({ length: 50 }, () => client.get("k", { signal }))];
  expect(getEventListeners(signal, "abort")).toHaveLength(1);
  controller.abort("enough");
  calls.push(client.put("k", "v", { signal }));
  for (const result of await Promise.allSettled(calls))
    expect(result).toEqual({ status: "rejected", reason: "enough" });
  expect(await fleet.run(other.get("k"))).toBeUndefined();
});

test("invalid arguments are rejected and change nothing", async () => {
  const { revision } = await fleet.run(other.put("k", "v"));
  const loose = other as unknown as Record<string, (...args: unknown[]) => Promise<unknown>>;
  const calls: [string, unknown[], string][] = [
    ["put", ["", "v"], "key must not be empty"],
    ["put", ["k", 7], "value must be a string or a Uint8Array"],
    ["put", ["\ud800", "v"], "lone surrogate"],
    ["put", ["k", "v", { lease: 7 }], "lease must be"],
    ["put", ["k", "v", { lease: 1n << 63n }], "64-bit"],
    ["put", ["k", "v", { timeoutMs: Number.NaN }], "timeoutMs"],
    ["delete", ["k", { prefix: true }], 'unknown property "prefix"'],
    ["delete", [{ prefix: undefined }], "prefix must be"],
    ["delete", [{}], "start must be"],
    ["delete", [{ start: "a", end: "\0" }], "end must be greater"],
    ["get", ["k", { revision: 1.5 }], "revision must be an integer"],
    ["list", ["k", { pageSize: 0 }], "pageSize"],
    ["watch", ["k", { fromRevision: 0 }], "fromRevision"],
    ["txn", [{ if: [], success: [{ delete: "k" }] }], 'unknown property "if"'],
    ["txn", [{ compare: [{ key: "k" }], success: [{ delete: "k" }] }], "exactly one of"],
    ["txn", [{ compare: [{ key: "k", version: undefined }] }], "version must be a number"],
    ["txn", [{ success: [{ put: "k", value: "", delete: "k" }] }], 'unknown property "delete"'],
    ["put", ["k", "v", { ttlSeconds: 0 }], "ttlSeconds"],
    ["put", ["k", "v", { ttlSeconds: 5, lease: 1n }], "together"],
    ["list", ["k", { limit: 0 }], "limit"],
    ["list", ["k", { sortBy: "toString" }], "sortBy must be one of"],
    ["list", ["k", { order: "desc" }], "order must be one of ascending, descending"],
    ["watch", ["k", { only: "both" }], "only must be one of"],
    ["update", ["k", "v"], "change must be a function"],
    ["update", ["k", () => 7], "value must be"],
    ["update", [["k", "k"], () => ["a", "b"]], "must differ"],
    ["update", [["k", "l"], () => ["a"]], "array of 2 values"],
    ["compact", [0], "revision"],
    ["getLease", ["7"], "lease must be"],
    ["lease", [0.5], "ttlSeconds"],
    ["lock", [""], "name must be"],
  ];
  for (const [method, args, message] of calls) {
    await expect(fleet.run(loose[method](...args)), method).rejects.toThrow(message);
  }
  expect((await fleet.run(other.list("k"))).revision).toBe(revision);

  const options: [object, string][] = [
    [{ endpoints: [] }, "at least one"],
    [{ endpoints: "10.0.0.1" }, "missing port"],
    [{ endpoints: "http://ann:secret@10.0.0.1:2379" }, "use the auth option"],
    [{ endpoints: third.clientUrl, tls: {} }, "unencrypted"],
    [{ endpoints: "10.0.0.1:2379", tls: { root: "x" } }, 'unknown property "root"'],
    [{ endpoints: "10.0.0.1:2379", onConnection: true }, "onConnection must be a function"],
    [{ endpoints: "10.0.0.1:2379", tls: { certFile: "x" } }, "together"],
  ];
  for (const [given, message] of options) {
    await expect(openClient(platformOf(clientHost), given as never)).rejects.toThrow(message);
  }
});
