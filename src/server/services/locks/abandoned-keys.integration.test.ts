/** The clean-up of a failed Lock or Campaign finishes while other clients keep writing, and appends nothing while it cannot. */
import { expect, type MockInstance, onTestFinished, test, vi } from "vitest";
import { recipes } from "../../../../test/support/recipe-methods.ts";
import { outcomeOf, type ServedCluster, startServedCluster } from "../../../../test/support/served-cluster.ts";
import { call } from "../../../../test/support/service-member.ts";
import { type Method, methods } from "../../../client/methods.ts";
import { PeerClient } from "../../../peer/client.ts";
import type { MemberConfig } from "../../contract/config.ts";
import { withdrawnJoinsMax } from "../../contract/waiter-keys.ts";

const name = Buffer.from("q");
const key = Buffer.from("q/2");
/** A follower that is this slow applies its own proposal only after the election timeout. */
const slowSyncMs = 1_200;
/** The value that another client puts every 160 ms. */
const loads = {
  idle: undefined,
  "6 MB/s": Buffer.alloc(1e6, "x"),
  "values that name the key": Buffer.alloc(20_000, key),
};
const routes = ["open", "refused", "dropped", "missing"] as const;

type Recipe = Method<object, unknown>;

async function start(changes: Partial<MemberConfig> = {}): Promise<ServedCluster> {
  const served = await startServedCluster(changes);
  for (const ID of [1n, 2n]) await served.leader.call(methods.leaseGrant, { ID, TTL: 600n });
  return served;
}

/** The call of lease 2 is cancelled before the follower applies its join. @returns a function that lets it apply. */
async function failLate({ cluster, follower }: ServedCluster, acquire: Recipe): Promise<() => void> {
  const resume = follower.pauseApply();
  const controller = new AbortController();
  void outcomeOf(follower.sendUntil(controller.signal, acquire, { name, lease: 2n }));
  await cluster.scheduler.runFor(100);
  controller.abort();
  await cluster.scheduler.runFor(10);
  return resume;
}

async function exists({ leader }: ServedCluster): Promise<boolean> {
  return (await leader.call(methods.range, { key })).count === 1n;
}

/** Writes until the key is deleted, or for `ms`. */
async function writeWhileKeyExists(served: ServedCluster, value: Buffer | undefined, ms: number): Promise<void> {
  for (let passedMs = 0; passedMs < ms && (await exists(served)); passedMs += 160) {
    if (value !== undefined) await served.leader.call(methods.put, { key: Buffer.from("load"), value });
    await served.cluster.scheduler.runFor(160);
  }
}

function observeRequests(): MockInstance<PeerClient["deleteWaiter"]> {
  const requests = vi.spyOn(PeerClient.prototype, "deleteWaiter");
  onTestFinished(() => requests.mockRestore());
  return requests;
}

const cases = routes.flatMap((route) =>
  [false, true].flatMap((isFirst) => {
    const stays = isFirst && route !== "open";
    const steady = stays ? [] : (["6 MB/s", "values that name the key"] as const);
    const conditions = [
      ["idle", false] as const,
      ...(["idle", ...steady] as const).map((load) => [load, true] as const),
    ];
    return conditions.map(([load, isSlow]) => ({ route, isFirst, stays, load, isSlow }));
  }),
);

test.each(cases.map((each, at) => ({ ...each, recipe: at % 3 === 0 ? ("campaign" as const) : ("lock" as const) })))(
  "$recipe; route to the leader: $route; first: $isFirst; slow disk: $isSlow; load: $load",
  async ({ recipe, route, isFirst, stays, load, isSlow }) => {
    const acquire = recipes[recipe] as unknown as Recipe;
    const served = await start();
    const { cluster, leader, follower } = served;
    const requests = observeRequests();
    const link = cluster.internet.link(follower.virtual.host, leader.virtual.host);
    if (route === "missing") requests.mockResolvedValue("unsupported");
    else if (route !== "open") link.dials = route;
    if (!isFirst) await leader.call(acquire, { name, lease: 1n });
    await cluster.scheduler.runFor(200);
    const resume = await failLate(served, acquire);
    if (isSlow) follower.virtual.platform.disk.times.syncMs = slowSyncMs;
    await writeWhileKeyExists(served, loads[load], 1_600);
    expect(await exists(served)).toBe(true);
    resume();
    await writeWhileKeyExists(served, loads[load], 15_000);
    expect(await exists(served)).toBe(stays);

    await cluster.scheduler.runFor(15_000);
    const { commitIndex } = leader.member.raft;
    requests.mockClear();
    await cluster.scheduler.runFor(20_000);
    expect(leader.member.raft.commitIndex, "an idle cluster appends nothing").toBe(commitIndex);
    const isRepeated = stays && route !== "missing";
    expect(requests.mock.calls.length).toBeLessThanOrEqual(isRepeated ? 4 : 0);
    cluster.internet.healAll();
    await cluster.scheduler.runFor(7_000);
    expect(await exists(served)).toBe(stays && !isRepeated);
  },
);

test("the requests for a first key end when its lease does", async () => {
  const served = await start();
  const { cluster, leader, follower } = served;
  const requests = observeRequests();
  cluster.internet.link(follower.virtual.host, leader.virtual.host).dials = "refused";
  (await failLate(served, recipes.lock))();
  await cluster.scheduler.runFor(5_000);
  expect(requests).toHaveBeenCalled();
  await leader.call(methods.leaseRevoke, { ID: 2n });
  await cluster.scheduler.runFor(16_000);
  requests.mockClear();
  await cluster.scheduler.runFor(20_000);
  expect(requests).not.toHaveBeenCalled();
});

test("the backoff for one key does not delay another", async () => {
  const served = await start();
  const { cluster, leader, follower } = served;
  cluster.internet.link(follower.virtual.host, leader.virtual.host).dials = "refused";
  (await failLate(served, recipes.lock))();
  for (const waitMs of [20_000, 1_700, 1_700]) {
    await cluster.scheduler.runFor(waitMs);
    const resume = follower.pauseApply();
    const controller = new AbortController();
    void outcomeOf(follower.sendUntil(controller.signal, recipes.lock, { name, lease: 1n }));
    await cluster.scheduler.runFor(50);
    controller.abort();
    await cluster.scheduler.runFor(50);
    const count = async (): Promise<bigint> => (await leader.call(methods.range, { key: Buffer.from("q/1") })).count;
    expect(await count()).toBe(1n);
    resume();
    await cluster.scheduler.runFor(300);
    expect(await count()).toBe(0n);
  }
});

test.each(routes)("300 keys behind a slow disk leave their queues together; route to the leader: %s", async (route) => {
  const served = await start();
  const { cluster, leader, follower } = served;
  const names = Array.from({ length: 300 }, (_, at) => Buffer.from(`q${at}`));
  const count = async (): Promise<bigint> =>
    (await leader.call(methods.range, { key: name, rangeEnd: Buffer.from("r"), countOnly: true })).count;
  if (route === "missing") observeRequests().mockResolvedValue("unsupported");
  else if (route !== "open") cluster.internet.link(follower.virtual.host, leader.virtual.host).dials = route;
  await cluster.run(Promise.all(names.map((each) => leader.send(recipes.lock, { name: each, lease: 1n }))));
  await cluster.scheduler.runFor(200);
  const resume = follower.pauseApply();
  for (const each of names)
    void outcomeOf(call(follower.client, recipes.lock, { name: each, lease: 2n }, { timeoutMs: 100 }));
  await cluster.scheduler.runFor(200);
  expect(await count()).toBe(600n);
  follower.virtual.platform.disk.times.syncMs = slowSyncMs;
  resume();
  // The leader is always asked first, because it may know of a retry. Dropped dials allow 16 requests per election timeout.
  await cluster.scheduler.runFor(route === "dropped" ? 25_000 : 4 * slowSyncMs);
  expect(await count()).toBe(300n);
});

test("a shutdown does not wait for the backoff", async () => {
  const served = await start();
  const { cluster, leader, follower } = served;
  const requests = observeRequests();
  cluster.internet.link(follower.virtual.host, leader.virtual.host).dials = "refused";
  (await failLate(served, recipes.lock))();
  await cluster.scheduler.runUntil(() => requests.mock.calls.length >= 8);
  await cluster.scheduler.runFor(50);
  cluster.internet.healAll();
  void follower.services.endWaits();
  await cluster.scheduler.runFor(500);
  expect(await exists(served)).toBe(false);
});

test("a waiting call leaves the queue after more joins elsewhere than a member keeps", async () => {
  const served = await start();
  const { cluster, leader, follower } = served;
  await leader.call(recipes.lock, { name, lease: 1n });
  const controller = new AbortController();
  void outcomeOf(follower.sendUntil(controller.signal, recipes.lock, { name, lease: 2n }));
  await cluster.scheduler.runFor(100);
  const join = { compare: [{ key, target: 1, createRevision: 0n }] };
  for (let count = 0; count <= withdrawnJoinsMax; count++) await leader.call(methods.txn, join);
  await cluster.scheduler.runFor(100);
  controller.abort();
  await cluster.scheduler.runFor(100);
  expect(await exists(served)).toBe(false);
});

/** Runs `overtake` after the follower has created its first request, and before that is sent. @returns the leader's response. */
async function overtakeRequest(served: ServedCluster, overtake: () => Promise<unknown>): Promise<string> {
  const send: PeerClient["deleteWaiter"] = Reflect.get(PeerClient.prototype, "deleteWaiter");
  const requests = observeRequests().mockImplementationOnce(async function (this: PeerClient, ...request) {
    await overtake();
    return send.apply(this, request);
  });
  (await failLate(served, recipes.lock))();
  await served.cluster.scheduler.runUntil(() => requests.mock.calls.length > 0);
  return served.cluster.run((requests.mock.results[0].value as Promise<string>).catch(String));
}

test.each([
  [0, 9],
  [4, 5],
  [5, 4],
  [9, 0],
])("the leader finds a retry's join after %i MB and before %i MB of other entries", async (before, after) => {
  const served = await start();
  const write = async (megabytes: number): Promise<void> => {
    for (let count = 0; count < megabytes; count++)
      await served.leader.send(methods.put, { key: name, value: loads["6 MB/s"] });
  };
  const response = await overtakeRequest(served, async () => {
    await write(before);
    await served.other.send(recipes.lock, { name, lease: 2n });
    await write(after);
  });
  await served.cluster.scheduler.runFor(10_000);
  expect([response, await exists(served)]).toEqual(["again", true]);
});

test.each([false, true])("a leader that has compacted the entries deletes nothing; retried: %s", async (isRetried) => {
  const served = await start({ snapshotCount: 10, snapshotCatchUpEntries: 2 });
  const { cluster, leader, other } = served;
  if (!isRetried) await leader.call(recipes.lock, { name, lease: 1n });
  await cluster.scheduler.runFor(200);
  const response = await overtakeRequest(served, async () => {
    if (isRetried) await other.send(recipes.lock, { name, lease: 2n });
    for (let count = 0; count < 60; count++) await leader.send(methods.put, { key: name });
  });
  expect(response).toContain("503");
  await cluster.scheduler.runFor(50);
  expect(await exists(served), "the ordinary deletion proceeds").toBe(isRetried);
});
