/** etcd 3.5 has its quota only in `/metrics`, and its settings only in `/debug/vars`. */
import { describe, expect, test } from "vitest";
import { put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { program, runAsync } from "../support/process.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.5") === undefined)(titleFor("3.5", "the quota of a learner"), () => {
  test("neither an upstream nor a quorate learner is promoted near a quota below the upstream leader's", async () => {
    const upstream = requireUpstreamEtcd("3.5").etcd;
    const settings = ["--quota-backend-bytes=9000000", "--max-txn-ops=500"];
    const cluster = await TestCluster.bootstrap([upstream], settings);
    try {
      const [{ endpoint }] = cluster.members;
      const learner = await cluster.join("m2", { command: upstream, isLearner: true });
      await withClient(endpoint, (client) => put(client, "key", "x".repeat(1_000_000)));
      const add = () =>
        runAsync(program("quorate"), [
          "member",
          "add",
          `m2=${learner.peerUrl}`,
          "--wait=2s",
          `--endpoints=${endpoint}`,
        ]);
      await learner.stop();
      expect((await add()).stdout).toContain(`--name m2 ${settings.join(" ")}\nOnly the command line of m1 is known`);
      const smallQuota = "--quota-backend-bytes=1100000";
      await cluster.start(learner, upstream, [smallQuota]);
      expect((await add()).stderr).toMatch(/stays a learner, .* --quota-backend-bytes=9000000/);
      await learner.stop();
      await cluster.start(learner, undefined, [smallQuota, "--quorate-auto-promote"]);
      await eventually("the learner reports its quota", () => {
        expect(learner.lines.join()).toContain("not promoting this learner");
      });
      expect((await learner.status()).isLearner).toBe(true);
    } finally {
      await cluster.close();
    }
  });
});
