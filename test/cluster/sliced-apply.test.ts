/**
 * An entry that takes many event loop iterations to apply is atomic for readers, commits, crashes, shutdown and
 * snapshots.
 */
import { expect, test, vi } from "vitest";
import { runToCompletion } from "../../src/base/steps.ts";
import { slicerOf } from "../../src/platform/slicer.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { LeaseRevokeRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { encodeDeleteRangeRequest } from "../../src/wire/hot/kv-requests.ts";
import { txnRequest } from "../support/kv-json.ts";
import { dumpSha256, get, hashKv, leaseGrant, propose, put, putRequest, rangeAll } from "../support/member.ts";
import { VirtualCluster, type VirtualMember } from "../support/virtual-cluster.ts";

const keyCount = 100;
const requests = {
  deleteRange: encodeDeleteRangeRequest({ ...rangeAll(), prevKv: false }),
  leaseRevoke: LeaseRevokeRequest.encode({ ID: 7n }).finish(),
};
const allVersionsAreOne = txnRequest({
  compare: [{ key: "AA==", range_end: "AA==", target: "VERSION", result: "EQUAL", version: "1" }],
});

function observe(member: Member): unknown {
  const { store, lessor } = member;
  return {
    revision: store.currentRevision,
    keyCount: store.keyCount,
    contents: dumpSha256(member, 0),
    hash: hashKv(member, 0),
    leasedKeys: runToCompletion(lessor.keysOf(7n)).length,
    compare: runToCompletion(store.readTxn(allVersionsAreOne)).response.succeeded,
  };
}

/** Returns when one member has deleted half of the keys. It needs several election timeouts for all of them. */
async function halfApplied(kind: keyof typeof requests, role: "leader" | "follower") {
  const cluster = await VirtualCluster.bootstrap(3);
  const leader = await cluster.leader();
  const follower = cluster.members.find((one) => one !== leader)!;
  const [slow, other] = role === "leader" ? [leader, follower] : [follower, leader];
  await cluster.run(propose(leader.member, "leaseGrant", leaseGrant(7n, 3_600n)));
  const keys = Array.from({ length: keyCount }, (_, at) => putRequest(`key${at}`, "value", { lease: 7n }));
  await cluster.run(Promise.all(keys.map((request) => propose(leader.member, "put", request))));
  await cluster.scheduler.runFor(500);
  const before = observe(slow.member);
  const { term } = leader.member.raft;
  const slicer = slicerOf(slow.platform.clock);
  slicer.meter.unitsPerStep = 1;
  slicer.requestIteration = (run) => void slow.platform.clock.setTimer(run, 500);
  await cluster.run(propose(other.member, kind, requests[kind]));
  await cluster.scheduler.runUntil(() => slow.member.backend.lastRow()!.sub >= keyCount / 2);
  return { cluster, slow, other, before, term };
}

async function expectToConverge(cluster: VirtualCluster, slow: VirtualMember, other: VirtualMember): Promise<void> {
  await cluster.run(put(other.member, "after", "1"));
  await cluster.scheduler.runUntil(() => get(slow.member, "after") === "1");
  expect(slow.member.store.keyCount).toBe(1);
  expect(observe(slow.member)).toEqual(observe(other.member));
}

test.each(["deleteRange", "leaseRevoke"] as const)(
  "a leader exposes no partial %s and remains the leader",
  async (kind) => {
    const { cluster, slow, other, before, term } = await halfApplied(kind, "leader");
    expect(observe(slow.member)).toEqual(before);
    const image = await cluster.run(slow.member.backend.snapshot());
    expect(runToCompletion(image.lastRow())).toMatchObject({ main: keyCount + 2, sub: keyCount - 1 });
    image.close();
    await expectToConverge(cluster, slow, other);
    expect(slow.member.raft.term).toBe(term);
  },
);

test.each(["crash", "shutdown", "error"] as const)(
  "an entry interrupted by %s is complete after a restart",
  async (interruption) => {
    const { cluster, slow, other } = await halfApplied("deleteRange", "follower");
    if (interruption === "error") {
      vi.spyOn(slow.member.backend, "putRow").mockImplementationOnce(() => {
        throw new RangeError("Array buffer allocation failed");
      });
      await cluster.scheduler.runUntil(() => slow.hasLogged("Array buffer allocation failed"));
    }
    if (interruption !== "crash") await cluster.run(slow.member.stop());
    cluster.crash(slow);
    await cluster.run(cluster.start(slow));
    await expectToConverge(cluster, slow, other);
  },
);
