/** A restore replaces the members in the database and keeps the former cluster's `confState` row. */
import { expect, test } from "vitest";
import { historyFromDatabase } from "../../src/server/bootstrap/force-new-cluster.ts";
import { writeConfState } from "../../src/storage/backend/schema.ts";
import { createConfState } from "../../src/wire/raft/types.ts";
import { put } from "../support/member.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";

test("a Raft snapshot rebuilt from the database ignores a stale confState row", async () => {
  const { member } = await (await VirtualCluster.bootstrap(1)).leader();
  writeConfState(member.backend, { ...createConfState(), voters: [1n] });
  const history = { snapshot: undefined, entries: [], hardState: { term: 1, vote: 0n, commit: 0 } };
  expect(historyFromDatabase(history, member).snapshot.metadata.confState.voters).toEqual([member.memberId]);
});

test("a follower catches up from a snapshot of a database with a stale confState row", async () => {
  const cluster = await VirtualCluster.bootstrap(3, { snapshotCount: 10, snapshotCatchUpEntries: 2 });
  const leader = await cluster.leader();
  const follower = cluster.members.find((member) => member !== leader)!;
  cluster.crash(follower);
  for (let index = 0; index < 30; index++) await cluster.run(put(leader.member, `k${index}`, "v"));
  writeConfState(leader.member.backend, { ...createConfState(), voters: [1n] });
  await cluster.run(cluster.start(follower));
  await cluster.scheduler.runFor(3000);
  expect(follower.hasLogged('"applied snapshot"')).toBe(true);
  expect(follower.member.store.keyCount).toBe(30);
});
