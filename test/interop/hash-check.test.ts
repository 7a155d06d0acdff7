/** The comparison of compaction hashes, which the chart and the unit enable, during a migration from upstream. */
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { bytes } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { expectNoFalseAlarm } from "../support/hash-check-rollout.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

/** The hashes of the revision that deleted the last key, before and after the compaction at that revision. */
function hashesOfEmptiedStore(member: ClusterMember): Promise<{ hash: number; compactRevision: bigint }[]> {
  return member.withClient(async (client) => {
    const key = bytes("key");
    const hashAt = async (revision: bigint) => {
      const { hash, compactRevision } = await client.call(methods.hashKv, { revision });
      return { hash, compactRevision };
    };
    await client.call(methods.put, { key });
    await client.call(methods.compact, { revision: 2n, physical: true });
    await client.call(methods.deleteRange, { key });
    const before = await hashAt(3n);
    await client.call(methods.compact, { revision: 3n, physical: true });
    await eventually("the hash is cached", async () => (await hashAt(3n)).compactRevision === 2n);
    return [before, await hashAt(3n)];
  });
}

for (const release of ["3.5", "3.6", "3.7"] as const) {
  const withUpstream = test.skipIf(upstreamEtcd(release) === undefined);

  withUpstream(titleFor(release, "a migration raises no false alarm"), () =>
    expectNoFalseAlarm(requireUpstreamEtcd(release).etcd, release),
  );

  // An upstream leader compares its second hash with the first hash of a follower that lags.
  withUpstream(titleFor(release, "a compaction that leaves no key changes the hash of its revision"), async () => {
    const results = [];
    for (const command of [requireUpstreamEtcd(release).etcd, undefined]) {
      const cluster = await TestCluster.bootstrap([command]);
      results.push(await hashesOfEmptiedStore(cluster.members[0]).finally(() => cluster.close()));
    }
    const [[before, after], own] = results;
    expect(after.compactRevision).toBe(before.compactRevision);
    expect(after.hash).not.toBe(before.hash);
    expect(own).toEqual([before, after]);
  });
}
