/** What the console can observe on upstream members. */
import { expect, onTestFinished, test } from "vitest";
import { TestCluster } from "../support/cluster.ts";
import { inspectorOf } from "../support/inspector.ts";
import { expectOnlyClientLoad, expectTimeline } from "../support/timeline-cases.ts";
import { releasesOr, requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

for (const release of releasesOr("3.6")) {
  const title = titleFor(release, "polls are not reported as load, and the timeline has the observed events");
  test.skipIf(upstreamEtcd(release) === undefined)(title, async () => {
    const { etcd } = requireUpstreamEtcd(release);
    const cluster = await TestCluster.bootstrap([etcd, etcd, etcd], ["--strict-reconfig-check=false"]);
    const inspector = inspectorOf([cluster.members[0].endpoint]);
    onTestFinished(() => {
      inspector.close();
      return cluster.close();
    });
    await expectOnlyClientLoad(cluster, inspector);
    await expectTimeline(cluster, inspector);
    const [member] = (await inspector.diagnose()).members;
    expect(member).toMatchObject({ product: "etcd", quorateVersion: undefined, cpuCores: expect.any(Number) });
    expect(member.residentBytes).toBeGreaterThan(1_000_000);
  });
}
