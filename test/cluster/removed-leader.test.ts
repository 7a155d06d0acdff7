/** The leader of two members is removed. Here it keeps running, as a process that is slow to exit does. */
import { expect, test } from "vitest";
import { promised } from "../../src/base/promised.ts";
import { noCall } from "../../src/server/contract/member.ts";
import { LeaseGrantRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";

const leaseId = 7n;

async function removeLeader() {
  const cluster = await VirtualCluster.bootstrap(2, { strictReconfigCheck: false });
  const removed = await cluster.leader();
  const [last] = cluster.members.filter((member) => member !== removed);
  const grant = LeaseGrantRequest.encode({ ID: leaseId, TTL: 60n }).finish();
  await cluster.run(promised((done) => removed.member.propose("leaseGrant", grant, (error) => done(error), noCall)));
  await cluster.run(last.member.changes.remove(removed.member.memberId));
  await cluster.scheduler.runFor(10);
  return { cluster, removed, last };
}

test("the removed leader serves no linearizable read and renews no lease", async () => {
  const { cluster, removed } = await removeLeader();
  const { member } = removed;
  expect(removed.isLeader).toBe(true);
  const read = promised((done) => member.readIndex(done));
  const renewal = promised<number>((done) => member.renewLease(leaseId, done));
  const outcomes = await cluster.run(Promise.allSettled([read, renewal]));
  expect(outcomes.map(({ status }) => status)).toEqual(["rejected", "rejected"]);
});

test.each([false, true])(
  "the last member becomes leader only after the removed leader has stepped down (restart: %s)",
  async (restarts) => {
    const { cluster, removed, last } = await removeLeader();
    if (restarts) {
      await cluster.run(last.member.stop());
      cluster.crash(last);
      await cluster.run(cluster.start(last));
    }
    const startMs = cluster.scheduler.nowMs;
    await cluster.leader([last]);
    expect(removed.isLeader).toBe(false);
    expect(cluster.scheduler.nowMs - startMs).toBeLessThan(2_500);
  },
);

test("once it has been leader, the last member elects itself immediately after a restart", async () => {
  const { cluster, last } = await removeLeader();
  await cluster.run(promised((done) => last.member.readIndex(done)));
  await cluster.run(last.member.stop());
  cluster.crash(last);
  await cluster.run(cluster.start(last));
  await cluster.scheduler.runFor(90);
  expect(last.isLeader).toBe(true);
});
