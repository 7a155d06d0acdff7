/** `etcd_cluster_version` is the same on every member, both in a new cluster and immediately after restarts. */
import { afterEach, describe, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { clusterVersions } from "../support/metrics.ts";
import { upstreamEtcd, releasesOr, titleFor } from "./upstream-etcd.ts";
import { MixedCluster } from "./mixed-cluster.ts";

let mixed: MixedCluster | undefined;
afterEach(() => mixed?.close());

describe.each(releasesOr("3.7"))("%s", (release) => {
  test.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "the cluster version metric"), async () => {
    mixed = await MixedCluster.bootstrap(["quorate", release, release]);
    const { cluster, members } = mixed;
    const scrape = () => Promise.all(members.map(({ endpoint }) => clusterVersions(endpoint)));
    const expectAgreement = async (): Promise<string[]> => {
      const all = await scrape();
      expect(all).toEqual(members.map(() => ({ ...all[0], [release]: 1 })));
      return Object.keys(all[0]).filter((version) => version !== release);
    };
    // A leader elected before the last member is up first sets version 3.0. That series stays at 0 until the member
    // restarts.
    const earlier = await cluster.step("the cluster is new", () =>
      eventually("all members report the cluster version", expectAgreement),
    );
    const zeros = Object.fromEntries(earlier.map((version) => [version, 0]));
    const expectSingleVersion = async (): Promise<void> => {
      for (const versions of await scrape()) expect({ ...zeros, ...versions }).toEqual({ ...zeros, [release]: 1 });
    };
    await cluster.step("exactly one version is set", expectSingleVersion);
    const commands = members.map((member) => member.process?.command);
    for (const position of [0, 1]) {
      await members[position].stop();
      await cluster.start(members[position], commands[position]);
    }
    await cluster.step("one quorate and one upstream member were restarted", expectSingleVersion);
    await Promise.all(members.map((member) => member.stop()));
    await Promise.all(members.map((member, position) => cluster.start(member, commands[position])));
    await cluster.step("all members were restarted", expectSingleVersion);
  });
});
