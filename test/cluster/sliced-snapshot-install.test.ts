/** A member installs a leader's snapshot atomically, in many short event loop iterations. */
import { afterEach, expect, test, vi } from "vitest";
import { runToCompletion } from "../../src/base/steps.ts";
import { KeyIndex } from "../../src/mvcc/index/key-index.ts";
import { VerifiedState } from "../../src/server/cluster/snapshots/verified-state.ts";
import { leaseGrant, get, propose, put, putRequest } from "../support/member.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";

afterEach(() => void vi.restoreAllMocks());

test.each(["verification", "installation"])(
  "the %s builds the key index of a received snapshot in many iterations, and readers see the old state until it is complete",
  async (builder) => {
    const isRebuilt = builder === "installation";
    if (isRebuilt) vi.spyOn(VerifiedState.prototype, "keep").mockReturnValue();
    const keyCount = 12_000;
    const cluster = await VirtualCluster.bootstrap(3, { snapshotCount: 500, snapshotCatchUpEntries: 50 });
    const leader = await cluster.leader();
    const lagging = cluster.members.find((member) => member !== leader)!;
    // The state that the follower has before the snapshot.
    await cluster.run(put(leader.member, "before", "1"));
    await cluster.run(propose(leader.member, "leaseGrant", leaseGrant(7n, 3_600n)));
    await cluster.scheduler.runFor(500);

    // The leader compacts its Raft log while the follower is down.
    cluster.crash(lagging);
    for (let start = 0; start < keyCount; start += 2_000) {
      const batch = Array.from({ length: 2_000 }, (_, at) => {
        const lease = (start + at) % 10 === 0 ? 7n : 0n;
        return propose(leader.member, "put", putRequest(`key/${start + at}`, "x".repeat(50), { lease }));
      });
      await cluster.run(Promise.all(batch));
    }
    await cluster.run(cluster.start(lagging));
    const [loads, sorts] = [vi.spyOn(KeyIndex.prototype, "beginLoad"), vi.spyOn(KeyIndex.prototype, "endLoad")];

    const iterationsByKeyCount = new Map<number, number>();
    // The value of etcd_server_snapshot_apply_in_progress_total.
    const gauge = (): number => lagging.member.counters.snapshotsInstalling;
    const gauges = { before: new Set<number>(), meanwhile: new Set<number>() };
    // Sample the state at the start of every event loop iteration.
    const { clock } = lagging.platform;
    const nextIteration = clock.nextIteration.bind(clock);
    clock.nextIteration = (callback) =>
      nextIteration(() => {
        if (loads.mock.calls.length >= (isRebuilt ? 2 : 1)) {
          const { keyCount: keys } = lagging.member.store;
          iterationsByKeyCount.set(keys, (iterationsByKeyCount.get(keys) ?? 0) + 1);
        }
        if (!lagging.hasLogged('"applying snapshot"')) gauges.before.add(gauge());
        else if (!lagging.hasLogged('"applied snapshot"')) gauges.meanwhile.add(gauge());
        callback();
      });
    await cluster.scheduler.runUntil(() => lagging.hasLogged('"applied snapshot"'));
    await cluster.scheduler.runFor(200);
    expect([gauges, gauge()]).toEqual([{ before: new Set([0]), meanwhile: new Set([1]) }, 0]);
    expect([loads, sorts].map(({ mock }) => mock.calls.length)).toEqual(isRebuilt ? [2, 2] : [1, 1]);
    // Only the old and the new state are observed.
    expect([...iterationsByKeyCount.keys()]).toEqual([1, leader.member.store.keyCount]);
    // At least one iteration per 2,000 rows, plus some for sorting the keys.
    expect(iterationsByKeyCount.get(1)).toBeGreaterThan(keyCount / 2_000 + 3);

    await cluster.run(put(leader.member, "after", "2"));
    await cluster.scheduler.runUntil(() => get(lagging.member, "after") === "2");
    expect(runToCompletion(lagging.member.lessor.keysOf(7n))).toHaveLength(keyCount / 10);
    expect(get(lagging.member, "key/11999")).toBe("x".repeat(50));
  },
);
