/** Member-local state must not affect the result of applying an entry. */
import { expect, test } from "vitest";
import { outcomeOf, startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";

test("the proposer's --max-learners applies on all members, even if the WAL is replayed with a different limit", async () => {
  const { cluster, leader, follower, members } = await startServedCluster();
  await follower.restart({ maxLearners: 2 });
  await cluster.scheduler.runFor(6_000);
  const add = (via: typeof leader, host: number): Promise<string> =>
    outcomeOf(via.call(methods.memberAdd, { peerURLs: [`http://10.0.1.${host}:2380`], isLearner: true }));
  expect(await add(leader, 1)).toBe("ok");
  expect(await add(leader, 2)).toBe("too many learner members in cluster");
  expect(await add(follower, 3)).toBe("ok");
  await follower.restart({ maxLearners: 1 });
  await cluster.scheduler.runFor(300);
  for (const { member } of members) {
    expect(member.membership.members().filter(({ isLearner }) => isLearner)).toHaveLength(2);
    expect(member.raftStatus().config.learners.size).toBe(2);
  }
});

test("a write that exceeds one member's quota is applied by every member, and raises the alarm", async () => {
  const { cluster, leader, follower, members } = await startServedCluster();
  await follower.restart({ quotaBackendBytes: 100_000 });
  await leader.call(methods.put, { key: Buffer.from("k"), value: Buffer.alloc(200_000) });
  await cluster.scheduler.runFor(300);
  for (const { member } of members) {
    expect(member.store.currentRevision).toBe(2);
    expect(member.alarms.list().map(({ memberId }) => memberId)).toEqual([follower.member.memberId]);
  }
});
