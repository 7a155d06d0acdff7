/** A Lock or Campaign that is cancelled or fails neither acquires nor deletes the key of another call. */
import { describe, expect, onTestFinished, test, vi } from "vitest";
import { outcomeOf, type ServedCluster, startServedCluster } from "../../../../test/support/served-cluster.ts";
import { call } from "../../../../test/support/service-member.ts";
import { type Method, methods } from "../../../client/methods.ts";
import { UnaryServerCall } from "../../../grpc/unary-call.ts";
import { EtcdError } from "../../../wire/errors.ts";
import { CampaignRequest, CampaignResponse } from "../../../wire/gen/v3electionpb/v3election.ts";
import { LockRequest, LockResponse } from "../../../wire/gen/v3lockpb/v3lock.ts";

const name = Buffer.from("q");
const keyOf = (lease: number): { key: Buffer } => ({ key: Buffer.from(`q/${lease}`) });

async function start(): Promise<ServedCluster> {
  const served = await startServedCluster();
  for (const ID of [1n, 2n]) await served.leader.call(methods.leaseGrant, { ID, TTL: 600n });
  return served;
}

async function queueOf({ cluster, leader }: ServedCluster): Promise<bigint[]> {
  await cluster.scheduler.runFor(3000);
  const { kvs } = await leader.call(methods.range, { key: Buffer.from("q/"), rangeEnd: Buffer.from("q0") });
  return kvs.map(({ lease }) => lease);
}

describe.each([
  { path: "/v3lockpb.Lock/Lock", request: LockRequest, response: LockResponse },
  { path: "/v3electionpb.Election/Campaign", request: CampaignRequest, response: CampaignResponse },
])("$path", (codecs) => {
  const acquire = { ...codecs, repeatable: false } as unknown as Method<object, unknown>;

  test("a call cancelled while the member has no leader is never proposed", async () => {
    const served = await start();
    const { cluster, leader, follower, other } = served;
    for (const peer of [leader, other]) cluster.internet.cut(follower.virtual.host, peer.virtual.host);
    await cluster.scheduler.runUntil(() => follower.member.raft.leaderId === 0n);
    const controller = new AbortController();
    void outcomeOf(follower.sendUntil(controller.signal, acquire, { name, lease: 1n }));
    await cluster.scheduler.runFor(100);
    controller.abort();
    await cluster.scheduler.runFor(300);
    cluster.internet.healAll();
    await cluster.leader();
    expect(await queueOf(served)).toEqual([]);
  });

  test.each([
    ["holds", [2n]],
    ["waits", [1n, 2n]],
  ])("a cancelled call that was overtaken by a retry that %s keeps the retry's key", async (_, leases) => {
    const served = await start();
    const { cluster, leader, follower } = served;
    const resume = follower.pauseApply();
    for (const lease of leases) {
      void outcomeOf(leader.send(acquire, { name, lease }));
      await cluster.scheduler.runFor(100);
    }
    const controller = new AbortController();
    void outcomeOf(follower.sendUntil(controller.signal, acquire, { name, lease: 2n }));
    await cluster.scheduler.runFor(100);
    controller.abort();
    await cluster.scheduler.runFor(100);
    resume();
    expect(await queueOf(served)).toEqual(leases);
  });

  test("a call cancelled after its key was deleted and created again keeps the new key", async () => {
    const served = await start();
    const { cluster, leader, follower } = served;
    await leader.call(acquire, { name, lease: 1n });
    const controller = new AbortController();
    void outcomeOf(follower.sendUntil(controller.signal, acquire, { name, lease: 2n }));
    await cluster.scheduler.runFor(100);
    await leader.call(methods.deleteRange, keyOf(2));
    void outcomeOf(leader.send(acquire, { name, lease: 2n }));
    await cluster.scheduler.runFor(100);
    controller.abort();
    expect(await queueOf(served)).toEqual([1n, 2n]);
  });

  test("a call cancelled after its retry acquired on another member keeps the key", async () => {
    const served = await start();
    const { cluster, leader, follower } = served;
    await leader.call(acquire, { name, lease: 1n });
    const controller = new AbortController();
    void outcomeOf(follower.sendUntil(controller.signal, acquire, { name, lease: 2n }));
    await cluster.scheduler.runFor(100);
    const resume = follower.pauseApply();
    await leader.call(methods.deleteRange, keyOf(1));
    await leader.call(acquire, { name, lease: 2n });
    controller.abort();
    await cluster.scheduler.runFor(100);
    resume();
    expect(await queueOf(served)).toEqual([2n]);
  });

  test("a call subscribes to its cancellation once, however often its predecessor changes", async () => {
    const { cluster, leader } = await start();
    await leader.call(acquire, { name, lease: 1n });
    const onCancel = vi.spyOn(UnaryServerCall.prototype, "onCancel");
    onTestFinished(() => onCancel.mockRestore());
    void outcomeOf(leader.send(acquire, { name, lease: 2n }));
    for (let change = 0; change < 5; change++) {
      await cluster.scheduler.runFor(100);
      await leader.call(methods.put, { ...keyOf(1), lease: 1n });
    }
    const paths = onCancel.mock.contexts.map((each) => (each as UnaryServerCall).path);
    expect(paths.filter((path) => path === codecs.path)).toHaveLength(1);
  });

  test("a failed call that is cancelled while it leaves the queue keeps the key that its retry holds", async () => {
    const served = await start();
    const { cluster, leader, follower, other } = served;
    await leader.call(acquire, { name, lease: 1n });
    const controller = new AbortController();
    void outcomeOf(follower.sendUntil(controller.signal, acquire, { name, lease: 2n }));
    await cluster.scheduler.runFor(100);
    let failRead!: () => void;
    vi.spyOn(follower.member, "readIndex").mockImplementationOnce((callback) => {
      failRead = () => callback(new EtcdError("timeout"));
    });
    await leader.call(methods.deleteRange, keyOf(1));
    await cluster.scheduler.runFor(100);
    for (const peer of [leader, other]) cluster.internet.cut(follower.virtual.host, peer.virtual.host);
    await cluster.scheduler.runUntil(() => follower.member.raft.leaderId === 0n);
    failRead();
    await cluster.scheduler.runFor(100);
    controller.abort();
    await leader.call(acquire, { name, lease: 2n });
    cluster.internet.healAll();
    await cluster.leader();
    expect(await queueOf(served)).toEqual([2n]);
  });

  test("whenever the holder unlocks during a shutdown, a waiter either acquires or leaves no key", async () => {
    const served = await start();
    const { cluster, leader, follower } = served;
    const outcomes = new Set<string>();
    for (const unlockedMs of [-50, -3, -1, 0, 1, 3, 50]) {
      await follower.restart();
      await leader.call(acquire, { name, lease: 1n });
      const waiting = outcomeOf(follower.send(acquire, { name, lease: 2n }));
      await cluster.scheduler.runFor(100);
      const steps = [() => follower.services.endWaits(), () => leader.send(methods.deleteRange, keyOf(1))];
      const [first, second] = unlockedMs < 0 ? steps.toReversed() : steps;
      const started = first();
      await cluster.scheduler.runFor(Math.abs(unlockedMs));
      const [outcome] = await cluster.run(Promise.all([waiting, started, second()]));
      outcomes.add(outcome);
      expect(await queueOf(served)).toEqual(outcome === "ok" ? [2n] : []);
      await leader.call(methods.deleteRange, keyOf(2));
    }
    expect(outcomes).toEqual(new Set(["ok", "server stopped"]));
  });

  test("whenever the holder unlocks near its deadline, a waiter either acquires or leaves no key", async () => {
    const served = await start();
    const { cluster, leader, follower } = served;
    const outcomes = new Set<boolean>();
    for (const unlockedMs of [700, 795, 798, 799, 800, 801, 805, 990, 995, 998, 999, 1000, 1001]) {
      await leader.call(acquire, { name, lease: 1n });
      const waiting = outcomeOf(call(follower.client, acquire, { name, lease: 2n }, { timeoutMs: 1000 }));
      await cluster.scheduler.runFor(unlockedMs);
      await leader.call(methods.deleteRange, keyOf(1));
      const hasAcquired = (await cluster.run(waiting)) === "ok";
      outcomes.add(hasAcquired);
      expect(await queueOf(served), `after ${unlockedMs} ms`).toEqual(hasAcquired ? [2n] : []);
      await leader.call(methods.deleteRange, keyOf(2));
    }
    expect(outcomes.size).toBe(2);
  });

  test.each([
    [1, "ok", [2n]],
    [2, "ok", [2n]],
    [1, "request timed out", [1n]],
  ])("a call whose read %i fails ends with %s, and its key agrees", async (failing, outcome, leases) => {
    const served = await start();
    const { cluster, leader, follower } = served;
    await leader.call(acquire, { name, lease: 1n });
    const isReleased = outcome === "ok";
    const waiting = outcomeOf(follower.send(acquire, { name, lease: 2n }));
    if (isReleased) await cluster.scheduler.runFor(100);
    const readIndex = follower.member.readIndex.bind(follower.member);
    let reads = 0;
    vi.spyOn(follower.member, "readIndex").mockImplementation((callback) =>
      ++reads === failing ? callback(new EtcdError("timeout")) : readIndex(callback),
    );
    if (isReleased) await leader.call(methods.deleteRange, keyOf(1));
    expect(await cluster.run(waiting)).toBe(outcome);
    expect(await queueOf(served)).toEqual(leases);
  });
});
