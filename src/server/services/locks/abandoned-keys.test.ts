/** Once its member has a quorum again, a failed Lock or Campaign leaves no key, unless a retry owns it. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { recipes } from "../../../../test/support/recipe-methods.ts";
import {
  outcomeOf,
  type ServedCluster,
  type ServedMember,
  startServedCluster,
} from "../../../../test/support/served-cluster.ts";
import { call } from "../../../../test/support/service-member.ts";
import { type Method, methods } from "../../../client/methods.ts";
import { PeerClient } from "../../../peer/client.ts";
import { WaiterDeletions } from "../../cluster/waiter-deletions.ts";
import { LeaderLoss } from "../../consensus/leader-loss.ts";

const name = Buffer.from("q");
const holderKey = { key: Buffer.from("q/1") };

async function start(): Promise<ServedCluster> {
  const served = await startServedCluster();
  for (const ID of [1n, 2n]) await served.leader.call(methods.leaseGrant, { ID, TTL: 600n });
  return served;
}

function isolate({ cluster, members }: ServedCluster, member: ServedMember): void {
  for (const peer of members) if (peer !== member) cluster.internet.cut(member.virtual.host, peer.virtual.host);
}

async function queueAfterHealing({ cluster, other }: ServedCluster): Promise<bigint[]> {
  cluster.internet.healAll();
  await cluster.scheduler.runFor(8000);
  const { kvs } = await other.call(methods.range, { key: Buffer.from("q/"), rangeEnd: Buffer.from("q0") });
  return kvs.map(({ lease }) => lease);
}

describe.each(["lock", "campaign"] as const)("%s", (recipe) => {
  const acquire = recipes[recipe] as unknown as Method<object, unknown>;

  /** Starts a call with lease 2. @returns a function that cancels it. */
  function begin(member: ServedMember): () => void {
    const controller = new AbortController();
    void outcomeOf(member.sendUntil(controller.signal, acquire, { name, lease: 2n }));
    return () => controller.abort();
  }

  /** Lease 1 holds the lock. The call of lease 2 waits at `member`, and is cancelled while that is cut off. */
  async function failWhileIsolated(served: ServedCluster, member: ServedMember, forMs = 3000): Promise<void> {
    const { scheduler } = served.cluster;
    await served.other.call(acquire, { name, lease: 1n });
    const cancel = begin(member);
    await scheduler.runFor(100);
    isolate(served, member);
    await scheduler.runFor(300);
    cancel();
    await scheduler.runFor(forMs);
  }

  test.each([
    ["follower", 3000, true],
    ["follower", 20_000, true],
    ["leader", 3000, true],
    ["leader", 3000, false],
  ] as const)(
    "a call that fails at a %s that is cut off for %i ms leaves no key; freed: %s",
    async (at, ms, isFreed) => {
      const served = await start();
      await failWhileIsolated(served, served[at], ms);
      if (isFreed) await served.other.call(methods.deleteRange, holderKey);
      expect(await queueAfterHealing(served)).toEqual(isFreed ? [] : [1n]);
    },
  );

  test.each([true, false])("a retry at another member keeps the key; it holds the lock: %s", async (holds) => {
    const served = await start();
    await failWhileIsolated(served, served.follower);
    if (holds) await served.other.call(methods.deleteRange, holderKey);
    begin(served.other);
    await served.cluster.scheduler.runFor(100);
    expect(await queueAfterHealing(served)).toEqual(holds ? [2n] : [1n, 2n]);
  });

  test("a retry that fails at the same member leaves no key", async () => {
    const served = await start();
    await failWhileIsolated(served, served.follower, 10);
    const cancel = begin(served.follower);
    await served.cluster.scheduler.runFor(100);
    cancel();
    await served.other.call(methods.deleteRange, holderKey);
    expect(await queueAfterHealing(served)).toEqual([]);
  });

  /** The retry fails at `served.other` before that member applies its join. @returns a function that lets it apply. */
  async function failLateRetry({ cluster, other }: ServedCluster): Promise<() => void> {
    const resume = other.pauseApply();
    const cancel = begin(other);
    await cluster.scheduler.runFor(100);
    cancel();
    await cluster.scheduler.runFor(100);
    return resume;
  }

  test.each([
    [0, false],
    [0, true],
    [200_000, true],
  ])("a retry whose join is applied %i ms after it failed leaves no key; freed: %s", async (lateMs, isFreed) => {
    const served = await start();
    const { cluster, leader } = served;
    await failWhileIsolated(served, served.follower, 10);
    const resume = await failLateRetry(served);
    if (isFreed) await leader.call(methods.deleteRange, holderKey);
    cluster.internet.healAll();
    await cluster.scheduler.runFor(3000 + lateMs);
    expect((await leader.call(methods.range, { key: Buffer.from("q/2") })).count).toBe(1n);
    resume();
    expect(await queueAfterHealing(served)).toEqual(isFreed ? [] : [1n]);
  });

  test.each([true, false])("a failed retry keeps the key of a third call; it holds the lock: %s", async (holds) => {
    const served = await start();
    await failWhileIsolated(served, served.follower, 10);
    const resume = await failLateRetry(served);
    if (holds) await served.leader.call(methods.deleteRange, holderKey);
    begin(served.leader);
    await served.cluster.scheduler.runFor(100);
    resume();
    expect(await queueAfterHealing(served)).toEqual(holds ? [2n] : [1n, 2n]);
  });

  test.each([100, 10_000])("a join that is applied %i ms after its call has ended leaves no key", async (lateMs) => {
    const served = await start();
    const { cluster, follower, other } = served;
    const resume = follower.pauseApply();
    const cancel = begin(follower);
    await cluster.scheduler.runFor(100);
    cancel();
    await cluster.scheduler.runFor(lateMs);
    expect((await other.call(methods.range, { key: Buffer.from("q/2") })).count).toBe(1n);
    resume();
    expect(await queueAfterHealing(served)).toEqual([]);
  });

  test.each([true, false])("a late join keeps its key for a retry that waits; cancelled: %s", async (isCancelled) => {
    const served = await start();
    const { cluster, leader, follower, other } = served;
    await leader.call(acquire, { name, lease: 1n });
    await cluster.scheduler.runFor(200);
    const resume = follower.pauseApply();
    const cancel = isCancelled ? begin(follower) : undefined;
    if (!isCancelled) void outcomeOf(call(follower.client, acquire, { name, lease: 2n }, { timeoutMs: 50 }));
    await cluster.scheduler.runFor(100);
    cancel?.();
    begin(other);
    await cluster.scheduler.runFor(100);
    // It applies its own join, but not yet the retry's.
    resume();
    const resumeAgain = follower.pauseApply();
    await cluster.scheduler.runFor(100);
    resumeAgain();
    expect(await queueAfterHealing(served)).toEqual([1n, 2n]);
  });

  test("a call with an unknown lease appends only its join", async () => {
    const { cluster, leader, follower } = await start();
    const { commitIndex } = leader.member.raft;
    expect(await cluster.run(outcomeOf(follower.send(acquire, { name, lease: 3n })))).toContain("lease not found");
    await cluster.scheduler.runFor(3000);
    expect(leader.member.raft.commitIndex).toBe(commitIndex + 1);
  });

  test("a cancelled call keeps the key with which an earlier call holds the lock", async () => {
    const served = await start();
    const { cluster, follower } = served;
    await follower.call(acquire, { name, lease: 2n });
    const resume = follower.pauseApply();
    const cancel = begin(follower);
    await cluster.scheduler.runFor(100);
    cancel();
    await cluster.scheduler.runFor(100);
    resume();
    expect(await queueAfterHealing(served)).toEqual([2n]);
  });

  test("the leader rejects a deletion that a retry has overtaken", async () => {
    const served = await start();
    const { cluster, follower, other } = served;
    const send: PeerClient["deleteWaiter"] = Reflect.get(PeerClient.prototype, "deleteWaiter");
    await failWhileIsolated(served, follower);
    const delayed = vi.spyOn(PeerClient.prototype, "deleteWaiter");
    onTestFinished(() => delayed.mockRestore());
    delayed.mockImplementationOnce(async function (this: PeerClient, ...request) {
      await other.send(acquire, { name, lease: 2n });
      return send.apply(this, request);
    });
    await other.call(methods.deleteRange, holderKey);
    expect(await queueAfterHealing(served)).toEqual([2n]);
    expect(await cluster.run(delayed.mock.results[0].value as Promise<string>)).toBe("again");
  });

  test.each([true, false])("under a leader without the route, only a first key stays: %s", async (isFirst) => {
    const served = await start();
    const missing = vi.spyOn(PeerClient.prototype, "deleteWaiter").mockResolvedValue("unsupported");
    onTestFinished(() => missing.mockRestore());
    await failWhileIsolated(served, served.follower);
    if (isFirst) await served.other.call(methods.deleteRange, holderKey);
    expect(await queueAfterHealing(served)).toEqual(isFirst ? [2n] : [1n]);
    expect(missing.mock.calls.map(([, , { isRecent }]) => isRecent)).toEqual([true, false]);
  });
});

/** What the client does at the leader after its Campaign has failed at a follower that is cut off. */
const sequels = {
  "waits again": { isFreed: false, campaigns: true },
  "leads again": { isFreed: true, campaigns: true },
  "resumes with a proclamation": { isFreed: true, campaigns: false },
};

describe.each(["the log", "a snapshot"])("a member that catches up from %s", (source) => {
  test.each(Object.entries(sequels))("keeps the key of a client that %s", async (_, { isFreed, campaigns }) => {
    const isSnapshot = source === "a snapshot";
    const served = await startServedCluster(isSnapshot ? { snapshotCount: 10, snapshotCatchUpEntries: 2 } : {});
    const { cluster, leader, follower } = served;
    for (const ID of [1n, 2n]) await leader.call(methods.leaseGrant, { ID, TTL: 600n });
    await leader.call(recipes.campaign, { name, lease: 1n });
    const controller = new AbortController();
    void outcomeOf(follower.sendUntil(controller.signal, recipes.campaign, { name, lease: 2n }));
    await cluster.scheduler.runFor(100);
    isolate(served, follower);
    // The connections end, and with them the appends that they hold.
    await cluster.scheduler.runFor(20_000);
    controller.abort();
    if (isFreed) await leader.call(methods.deleteRange, holderKey);
    const [{ key, createRevision: rev }] = (await leader.call(methods.range, { key: Buffer.from("q/2") })).kvs;
    if (campaigns) void outcomeOf(leader.send(recipes.campaign, { name, lease: 2n }));
    else await leader.call(recipes.proclaim, { leader: { name, key, rev, lease: 2n } });
    for (let count = 0; count < 40; count++) await leader.call(methods.put, { key: name });
    await cluster.scheduler.runFor(20_000);
    expect(await queueAfterHealing(served)).toEqual(isFreed ? [2n] : [1n, 2n]);
    const events = follower.member.events.after(0);
    expect(events.some(({ summary }) => summary.startsWith("Installed"))).toBe(isSnapshot);
  });
});

test.each([
  ["lock", 2000, [1n]],
  ["lock", 10_000, [1n, 2n]],
  ["campaign", 2000, [1n, 2n]],
] as const)("a snapshot that may hide a retry of a %s that failed %i ms ago", async (recipe, ms, queue) => {
  const served = await startServedCluster({ snapshotCount: 10, snapshotCatchUpEntries: 2 });
  const { cluster, leader, follower } = served;
  const acquire = recipes[recipe] as unknown as Method<object, unknown>;
  for (const ID of [1n, 2n]) await leader.call(methods.leaseGrant, { ID, TTL: 600n });
  await leader.call(acquire, { name, lease: 1n });
  const controller = new AbortController();
  void outcomeOf(follower.sendUntil(controller.signal, acquire, { name, lease: 2n }));
  await cluster.scheduler.runFor(100);
  isolate(served, follower);
  await cluster.scheduler.runFor(20_000);
  for (let count = 0; count < 40; count++) await leader.call(methods.put, { key: name });
  await cluster.scheduler.runFor(20_000);
  controller.abort();
  await cluster.scheduler.runFor(ms);
  expect(await queueAfterHealing(served)).toEqual(queue);
  expect(follower.member.events.after(0).some(({ summary }) => summary.startsWith("Installed"))).toBe(true);
});

test("a Campaign that fails at the same member with another value leaves no key", async () => {
  const served = await start();
  const { cluster, leader, follower } = served;
  await leader.call(recipes.campaign, { name, lease: 1n });
  const controller = new AbortController();
  for (const value of [Buffer.from("a"), Buffer.from("b")]) {
    void outcomeOf(follower.sendUntil(controller.signal, recipes.campaign, { name, lease: 2n, value }));
    await cluster.scheduler.runFor(100);
  }
  isolate(served, follower);
  await cluster.scheduler.runFor(300);
  controller.abort();
  await cluster.scheduler.runFor(3000);
  await leader.call(methods.deleteRange, holderKey);
  expect(await queueAfterHealing(served)).toEqual([]);
});

test.each([false, true])("the leader deletes a key with its caller's permissions; revoked: %s", async (isRevoked) => {
  const served = await start();
  const { cluster, leader, follower } = served;
  const range = { key: Buffer.from("q/"), rangeEnd: Buffer.from("q0") };
  for (const user of ["root", "ann"]) {
    await leader.call(methods.userAdd, { name: user, password: "p" });
    await leader.call(methods.roleAdd, { name: user });
    await leader.call(methods.userGrantRole, { user, role: user });
  }
  await leader.call(methods.roleGrantPermission, { name: "ann", perm: { permType: 2, ...range } });
  await leader.call(methods.authEnable, {});
  const root = (await leader.call(methods.authenticate, { name: "root", password: "p" })).token;
  const ann = (await follower.call(methods.authenticate, { name: "ann", password: "p" })).token;
  await leader.call(recipes.lock, { name, lease: 1n }, root);
  const options = { metadata: { token: ann }, timeoutMs: 1000 };
  void outcomeOf(call(follower.client, recipes.lock, { name, lease: 2n }, options));
  await cluster.scheduler.runFor(100);
  isolate(served, follower);
  await cluster.scheduler.runFor(3000);
  await leader.call(methods.deleteRange, holderKey, root);
  if (isRevoked) await leader.call(methods.userRevokeRole, { name: "ann", role: "ann" }, root);
  cluster.internet.healAll();
  await cluster.scheduler.runFor(8000);
  const { commitIndex } = leader.member.raft;
  await cluster.scheduler.runFor(2000);
  expect(leader.member.raft.commitIndex, "the deletion is not repeated").toBe(commitIndex);
  expect((await leader.call(methods.range, range, root)).count).toBe(isRevoked ? 1n : 0n);
});

test("a retry whose join is applied with an error leaves no key", async () => {
  const served = await start();
  const { cluster, leader, follower, other } = served;
  await leader.call(methods.userAdd, { name: "root", password: "p" });
  await leader.call(methods.roleAdd, { name: "root" });
  await leader.call(methods.userGrantRole, { user: "root", role: "root" });
  await leader.call(methods.authEnable, {});
  const { token } = await leader.call(methods.authenticate, { name: "root", password: "p" });
  await leader.call(recipes.lock, { name, lease: 1n }, token);
  const lock = ({ client }: ServedMember): Promise<unknown> =>
    outcomeOf(call(client, recipes.lock, { name, lease: 2n }, { metadata: { token }, timeoutMs: 1000 }));
  void lock(follower);
  await cluster.scheduler.runFor(100);
  isolate(served, follower);
  await cluster.scheduler.runFor(1000);
  // The join then has an outdated auth revision.
  const resume = other.pauseApply();
  await leader.call(methods.roleAdd, { name: "another" }, token);
  const retry = lock(other);
  await cluster.scheduler.runFor(100);
  resume();
  expect(String(await cluster.run(retry))).toContain("revision of auth store is old");
  cluster.internet.healAll();
  await cluster.scheduler.runFor(8000);
  expect((await leader.call(methods.range, { key: Buffer.from("q/2") }, token)).count).toBe(0n);
});

test("a failed call leaves no key while a cluster of version 3.5 is full", async () => {
  const served = await start();
  const { cluster, leader, follower } = served;
  await leader.call(recipes.lock, { name, lease: 1n });
  void outcomeOf(call(follower.client, recipes.lock, { name, lease: 2n }, { timeoutMs: 3000 }));
  await leader.call(methods.downgrade, { action: 1, version: "3.5" });
  await cluster.scheduler.runUntil(() => follower.member.membership.clusterVersion?.minor === 5);
  await leader.call(methods.alarm, { action: 1, alarm: 1, memberID: 1n });
  isolate(served, follower);
  await cluster.scheduler.runFor(3000);
  await leader.call(methods.deleteRange, holderKey);
  expect((await leader.call(methods.range, { key: Buffer.from("q/2") })).count).toBe(1n);
  expect(await queueAfterHealing(served)).toEqual([]);
  expect(follower.member.alarms.list(1)).toHaveLength(1);
});

describe.each(["the log", "a snapshot"])("a call fails at a silent member that needs %s", (source) => {
  /** Lease 1 leads, and lease 2 waits at the follower. That applies nothing, and has not heard from the leader for 300 ms. */
  async function startSilent(beforeSilence?: (served: ServedCluster) => Promise<unknown>) {
    const served = await startServedCluster(
      source === "a snapshot" ? { snapshotCount: 10, snapshotCatchUpEntries: 5 } : {},
    );
    const { cluster, leader, follower } = served;
    for (const ID of [1n, 2n]) await leader.call(methods.leaseGrant, { ID, TTL: 600n });
    await leader.call(recipes.campaign, { name, lease: 1n });
    const controller = new AbortController();
    void outcomeOf(follower.sendUntil(controller.signal, recipes.campaign, { name, lease: 2n }));
    await cluster.scheduler.runFor(100);
    follower.pauseApply();
    await beforeSilence?.(served);
    await write(served);
    isolate(served, follower);
    await cluster.scheduler.runFor(300);
    return { ...served, fail: () => controller.abort() };
  }

  async function write({ leader }: ServedCluster): Promise<void> {
    for (let count = 0; count < 40; count++) await leader.call(methods.put, { key: name });
  }

  test.each([20, 500])("it leaves the queue if the silence ends %i ms later", async (afterMs) => {
    const served = await startSilent();
    const decide = vi.spyOn(WaiterDeletions.prototype, "decide");
    onTestFinished(() => decide.mockRestore());
    served.fail();
    await served.cluster.scheduler.runFor(afterMs);
    expect(await queueAfterHealing(served)).toEqual([1n]);
    expect(await decide.mock.results[0].value).toBe(source === "the log" ? "done" : "unavailable");
  });

  test.each([20, 500, 3000])("a retry keeps the key if the silence ends %i ms later", async (afterMs) => {
    const served = await startSilent();
    served.fail();
    void outcomeOf(served.leader.send(recipes.campaign, { name, lease: 2n }));
    await served.cluster.scheduler.runFor(afterMs);
    if (afterMs > 1000) await write(served);
    expect(await queueAfterHealing(served)).toEqual([1n, 2n]);
  });

  test.each([false, true])("a retry before further writes never leads without its key; etcd: %s", async (hasEtcd) => {
    const served = await startSilent();
    const { cluster, leader, other } = served;
    const isQuorate = vi.spyOn(LeaderLoss.prototype, "isQuorate");
    onTestFinished(() => isQuorate.mockRestore());
    isQuorate.mockImplementation((id) => !hasEtcd || id !== other.member.memberId);
    served.fail();
    const retry = outcomeOf(other.send(recipes.campaign, { name, lease: 2n }));
    await write(served);
    const isKept = hasEtcd || source === "the log";
    expect(await queueAfterHealing(served)).toEqual(isKept ? [1n, 2n] : [1n]);
    await leader.call(methods.deleteRange, holderKey);
    expect((await cluster.run(retry)).includes("election: not leader")).toBe(!isKept);
  });

  test("an earlier call that leads keeps the key", async () => {
    const served = await startSilent(async ({ leader }) => {
      await leader.call(methods.deleteRange, holderKey);
      await leader.call(recipes.campaign, { name, lease: 2n });
    });
    served.fail();
    expect(await queueAfterHealing(served)).toEqual([2n]);
  });
});
