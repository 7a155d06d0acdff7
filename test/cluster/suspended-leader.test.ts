/** Real processes that are suspended for a while, as on a starved or migrating virtual machine. */
import { afterEach, expect, test } from "vitest";
import { get, put, withClient } from "../support/client.ts";
import { eventually, TestCluster, type ClusterMember } from "../support/cluster.ts";
import { metricLines } from "../support/metrics.ts";

let cluster: TestCluster | undefined;
let suspended: ClusterMember | undefined;
afterEach(async () => {
  suspended?.process?.signal("SIGCONT");
  await cluster?.close();
});

test("a suspended leader is replaced and becomes a follower when it resumes; no acknowledged write is lost", async () => {
  cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
  const leader = await cluster.leader();
  suspended = leader;
  const peers = cluster.members.filter((member) => member !== leader);
  await withClient(leader.endpoint, (client) => put(client, "before", "1"));

  leader.process?.signal("SIGSTOP");
  const reads = peers.map((member) => withClient(member.endpoint, (client) => get(client, "before")));
  await eventually("another member is the leader", async () => {
    const states = await Promise.all(peers.map((member) => member.status()));
    const next = states.find((state) => state.memberId === state.leaderId);
    if (next === undefined || states.some(({ leaderId }) => leaderId !== next.memberId)) throw new Error("not yet");
  });
  // These reads were in flight at the old leader, and wait for the new one.
  expect(await Promise.all(reads)).toEqual(["1", "1"]);
  for (const member of peers) {
    const name = "etcd_server_read_indexes_failed_total";
    expect(await metricLines(member.endpoint, name)).toEqual([`${name} 0`]);
  }
  for (const member of peers) {
    await withClient(member.endpoint, (client) => put(client, `through/${member.name}`, "2"));
  }

  leader.process?.signal("SIGCONT");
  // A linearizable read on the former leader must return the writes made while it was suspended.
  for (const member of peers) {
    expect(await withClient(leader.endpoint, (client) => get(client, `through/${member.name}`))).toBe("2");
  }
  expect(new Set((await cluster.hashes()).map(({ hash }) => hash)).size).toBe(1);
});
