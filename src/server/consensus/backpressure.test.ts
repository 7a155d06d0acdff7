/** A member that cannot commit to its database, while clients write through another member. */
import { expect, onTestFinished, test } from "vitest";
import { wrap } from "../../../sim/world/wrap.ts";
import { everyNth } from "../../../test/support/counts.ts";
import { type ServedCluster, type ServedMember, startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";
import { MemoryStorage } from "../../raft/memory-storage.ts";
import { MessageType } from "../../wire/raft/types.ts";
import { memoryBudget } from "../contract/memory-budget.ts";
import { Consensus } from "./consensus.ts";

const limitBytes = 256 << 10;
const valueBytes = 32 << 10;
const memory = { ...memoryBudget(undefined), writeBufferBytes: limitBytes, raftLogBytes: limitBytes };

/**
 * Writes many times the limits through `via`.
 *
 * @returns the peak write buffer size of `observed` and the peak unapplied bytes of any member.
 */
async function write({ cluster }: ServedCluster, via: ServedMember, observed: ServedMember) {
  const peak = { bufferedBytes: 0, backlogBytes: 0 };
  const undo = wrap(MemoryStorage.prototype, "append", function (this: MemoryStorage, append, entries) {
    append.call(this, entries);
    peak.backlogBytes = Math.max(peak.backlogBytes, this.unarchivedBytes);
  });
  onTestFinished(undo);
  for (let count = 0; count < 60; count++) {
    await via
      .call(methods.put, { key: Buffer.from(`k${count % 10}`), value: Buffer.alloc(valueBytes, count) })
      .catch(() => undefined);
    await cluster.scheduler.runFor(5);
    peak.bufferedBytes = Math.max(peak.bufferedBytes, observed.member.backend.bufferedBytes);
  }
  return peak;
}

async function expectEqualData({ cluster, members }: ServedCluster): Promise<void> {
  await cluster.scheduler.runFor(10_000);
  const hashes = new Set<string>();
  for (const member of members) {
    const { hash, header } = await member.call(methods.hashKv, {});
    expect(header?.revision).toBeGreaterThan(55n);
    hashes.add(`${hash} ${header?.revision} ${(await member.call(methods.leaseList, {})).leases.length}`);
  }
  expect(hashes.size).toBe(1);
}

test.each(["follower", "leader"] as const)(
  "a stalled %s stays within its memory budget while its peers keep writing",
  async (role) => {
    const served = await startServedCluster({ memory });
    const stalled = served[role];
    const resume = stalled.pauseAt("beforeCommit");
    const peak = await write(served, served.other, stalled);
    expect(peak.bufferedBytes).toBeLessThan(limitBytes + 2 * valueBytes);
    expect(peak.backlogBytes).toBeLessThan(limitBytes + 2 * valueBytes);
    expect(stalled.virtual.isLeader).toBe(false);
    resume();
    await expectEqualData(served);
  },
);

test.each(everyNth(2, ["follower", "leader"] as const))(
  "a long defragmentation neither overfills the buffer nor stops a %s, and loses no write",
  async (role) => {
    const served = await startServedCluster({ memory });
    const { leader, cluster, [role]: member } = served;
    await leader.call(methods.leaseGrant, { ID: 1n, TTL: 1_000n });
    const resume = member.pauseAt("defragBeforeRename");
    const defragmented = member.send(methods.defragment, {});
    await cluster.scheduler.runFor(200);
    await leader.call(methods.leaseRevoke, { ID: 1n });
    for (const ID of [2n, 3n]) await leader.call(methods.leaseGrant, { ID, TTL: 1_000n });
    expect((await write(served, leader, member)).bufferedBytes).toBeLessThan(limitBytes + 2 * valueBytes);
    expect((await member.call(methods.range, { key: Buffer.from("k9") })).kvs[0].value[0]).toBe(59);
    resume();
    await cluster.run(defragmented);
    await member.restart({ memory });
    await expectEqualData(served);
  },
);

test("the leader limits the bytes in flight to a follower that acknowledges nothing, and retains its entries", async () => {
  const { cluster, leader, follower } = await startServedCluster({ memory: { ...memory, raftLogBytes: 4 << 20 } });
  const resume = follower.pauseAt("walBeforeSync");
  let receivedBytes = 0;
  const undo = wrap(Consensus.prototype, "receive", function (this: Consensus, receive, message) {
    if (message.type === MessageType.App && message.to === follower.member.memberId)
      for (const { data } of message.entries) receivedBytes += data.length;
    return receive.call(this, message);
  });
  onTestFinished(undo);
  for (let count = 0; count < 16; count++)
    await leader.call(methods.put, { key: Buffer.from(`k${count}`), value: Buffer.alloc(512 << 10) });
  expect(receivedBytes >> 19).toBe(4);
  resume();
  await cluster.scheduler.runUntil(() => follower.member.store.keyCount === 16);
  expect(follower.virtual.hasLogged('"applying snapshot"')).toBe(false);
});
