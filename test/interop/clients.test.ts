/** Upstream etcdctl as the client of a quorate cluster that loses members. */
import { afterEach, describe, expect, test } from "vitest";
import { eventually, TestCluster } from "../support/cluster.ts";
import { runAsync } from "../support/process.ts";
import { checkWatchAcrossLeaderLoss } from "../support/watch-across-leader-loss.ts";
import { upstreamEtcd, releasesOr, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

describe.each(releasesOr("3.7"))("upstream etcdctl %s", (release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "etcdctl while members fail"), () => {
    let cluster: TestCluster | undefined;
    afterEach(async () => {
      await cluster?.close();
    });

    test("a watch receives every event exactly once while leaders are killed", async () => {
      cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
      await checkWatchAcrossLeaderLoss(cluster, requireUpstreamEtcd(release).etcdctl);
    });

    test("etcdctl fails over to another endpoint when the first is suspended or killed", async () => {
      cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
      const [first, second] = cluster.members;
      await cluster.moveLeader(second);
      const endpoints = cluster.members.map(({ endpoint }) => endpoint).join();
      const etcdctl = (...args: string[]) =>
        runAsync(requireUpstreamEtcd(release).etcdctl, ["--endpoints", endpoints, ...args]);
      expect(await etcdctl("put", "k", "v")).toMatchObject({ code: 0, stdout: "OK\n" });
      first.process?.signal("SIGSTOP");
      for (let count = 0; count < 3; count++) {
        expect(await etcdctl("get", "k")).toMatchObject({ code: 0, stdout: "k\nv\n" });
      }
      first.process?.signal("SIGCONT");
      await first.kill();
      await eventually("a write succeeds", async () => {
        expect(await etcdctl("put", "k", "w")).toMatchObject({ code: 0 });
      });
    });
  });
});
