import { expect, test } from "vitest";
import { put } from "../../../test/support/member.ts";
import { startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";

test("a compaction runs only a few batches ahead of a slow backend commit", async () => {
  const { cluster, leader, follower } = await startServedCluster({ compactionBatchLimit: 5 });
  const revisions = 200;
  await cluster.run(Promise.all(Array.from({ length: revisions }, () => put(leader.member, "k", "v"))));
  await cluster.scheduler.runFor(1000);
  const { store } = follower.member;
  const resume = follower.pauseAt("beforeCommit");
  await leader.call(methods.compact, { revision: BigInt(store.currentRevision) });
  await cluster.scheduler.runFor(2000);
  expect(store.counters.compactedRows).toBe(8 * 5);
  resume();
  await cluster.scheduler.runUntil(() => store.pendingCompactions === 0);
  expect(store.counters.compactedRows).toBe(revisions - 1);
});
