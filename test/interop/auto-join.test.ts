/** `--quorate-auto-join` in a cluster whose other members run upstream etcd. */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { AutoJoinCluster } from "../support/auto-join-cluster.ts";
import { get, put } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { releasesOr, requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

let cluster: AutoJoinCluster;

beforeEach(async () => {
  cluster = await AutoJoinCluster.create();
});
afterEach(() => cluster.close());

for (const release of releasesOr("3.6")) {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "auto-join"), { timeout: 240_000 }, () => {
    beforeEach(async () => {
      await cluster.start([0, 1, 2], { command: requireUpstreamEtcd(release).etcd });
      await put(cluster.connect(0), "key", "value");
    });

    test("replaces a lost member, but not one that runs; upstream opens the result", async () => {
      const before = await cluster.list(0);
      const flags = [
        "--name=m2",
        `--initial-advertise-peer-urls=${cluster.peerUrl(2)}`,
        `--advertise-client-urls=${cluster.endpoint(2)}`,
      ];
      const twin = cluster.launch(3, { flags });
      expect(await twin.waitForLine("the leader may still be connected")).toBe(true);
      await twin.kill();
      expect(await cluster.list(0)).toEqual(before);

      await cluster.wipe(2);
      await cluster.start([2]);
      const after = await cluster.list(2);
      expect(after.map(({ ID, isLearner }, at) => [ID === before[at].ID, isLearner])).toEqual([
        [true, false],
        [true, false],
        [false, false],
      ]);
      await cluster.members[2]?.kill();
      await cluster.start([2], { command: requireUpstreamEtcd(release).etcd });
      expect(await get(cluster.connect(2), "key")).toBe("value");
    });

    test("with authentication, it needs a certificate with the role root, and says so", async () => {
      await cluster.enableAuth();
      await cluster.wipe(2);
      const member = cluster.launch(2);
      expect(await member.waitForLine("grant the role root")).toBe(true);
      const root = cluster.connect(0);
      await eventually("the user is added", () =>
        root.call(methods.userAdd, { name: "member", options: { noPassword: true } }),
      );
      await root.call(methods.userGrantRole, { user: "member", role: "root" });
      await member.ready();
      expect(await get(cluster.connect(2), "key")).toBe("value");
    });
  });
}
