/** `etcd_cluster_version` says the same on every member: when the cluster is new, and at once after members were started again. */
import { afterEach, describe, expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { clusterVersions } from "../support/metrics.ts";
import { goEtcd, releases, titleFor } from "./go-etcd.ts";
import { MixedCluster } from "./mixed-cluster.ts";

let mixed: MixedCluster | undefined;
afterEach(() => mixed?.close());

describe.each(releases)("%s", (release) => {
  test.skipIf(goEtcd(release) === undefined)(titleFor(release, "the metric of the cluster's version"), async () => {
    mixed = await MixedCluster.found(["ours", release, release]);
    const { cluster, members } = mixed;
    const scrape = () => Promise.all(members.map(({ endpoint }) => clusterVersions(endpoint)));
    const agree = async (): Promise<string[]> => {
      const all = await scrape();
      expect(all).toEqual(members.map(() => ({ ...all[0], [release]: 1 })));
      return Object.keys(all[0]).filter((version) => version !== release);
    };
    // A leader that is elected before the last member runs begins with 3.0. That stays at 0 until a member is started again.
    const earlier = await cluster.step("the cluster is new", () => eventually("all know its version", agree));
    const zeros = Object.fromEntries(earlier.map((version) => [version, 0]));
    const expectOne = async (): Promise<void> => {
      for (const versions of await scrape()) expect({ ...zeros, ...versions }).toEqual({ ...zeros, [release]: 1 });
    };
    await cluster.step("it has one version", expectOne);
    const commands = members.map((member) => member.process?.command);
    for (const position of [0, 1]) {
      await members[position].stop();
      await cluster.start(members[position], commands[position]);
    }
    await cluster.step("one of each kind was started again", expectOne);
    await Promise.all(members.map((member) => member.stop()));
    await Promise.all(members.map((member, position) => cluster.start(member, commands[position])));
    await cluster.step("all were started again", expectOne);
  });
});
