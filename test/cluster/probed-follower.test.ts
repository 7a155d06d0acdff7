/** A follower responds to heartbeats while it fsyncs the entries of a probe. In virtual time. */
import { expect, test } from "vitest";
import { get, put, readIndex } from "../support/member.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";

test("linearizable reads do not make the leader resend a restarted follower's backlog", async () => {
  const cluster = await VirtualCluster.bootstrap(3);
  const leader = await cluster.leader();
  const follower = cluster.members.find((member) => member !== leader)!;
  const value = "x".repeat(100_000);
  cluster.crash(follower);
  await cluster.scheduler.runFor(15_000);
  await cluster.run(put(leader.member, "key", value));
  const counters = leader.member.peerMetrics.of(follower.member.memberId);
  const before = counters.sentBytes;

  await cluster.run(cluster.start(follower));
  follower.platform.disk.times.isSyncStalled = true;
  await cluster.scheduler.runUntil(() => counters.sentBytes > before + value.length);
  for (let count = 0; count < 50; count++) await cluster.run(readIndex(leader.member));
  expect(get(follower.member, "key"), "the follower still waits for its fsync").toBeUndefined();
  follower.platform.disk.resumeSyncs();
  await cluster.scheduler.runUntil(() => get(follower.member, "key") === value);
  expect(counters.sentBytes - before).toBeLessThan(4 * value.length);
});
