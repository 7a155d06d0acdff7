/** A follower with `--quorate-apply-ahead` among upstream members, whose leader limits the appends in flight. */
import { spawnSync } from "node:child_process";
import { describe, expect, onTestFinished, test } from "vitest";
import { get, put } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { DiskStall } from "../support/disk-stall.ts";
import { releases, requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

const canStall = process.platform === "linux" && spawnSync("cc", ["--version"]).status === 0;
/** Each write takes two appends, and upstream allows 512 in flight. */
const writesWithinLimit = 50;
const writesBeyondLimit = 600;

for (const release of releases) {
  describe.runIf(canStall && upstreamEtcd(release) !== undefined)(titleFor(release, "a follower's disk hangs"), () => {
    test("it serves, catches up afterwards, and upstream starts on what it leaves when killed", async () => {
      const { etcd } = requireUpstreamEtcd(release);
      const cluster = await TestCluster.plan(3);
      onTestFinished(() => cluster.close());
      const [stalled, leader, follower] = cluster.members;
      const stall = new DiskStall(cluster.folder);
      await Promise.all([
        cluster.launch(stalled, { env: stall.env, flags: ["--quorate-apply-ahead"] }).ready(),
        cluster.start(leader, etcd),
        cluster.start(follower, etcd),
      ]);
      await cluster.moveLeader(leader);
      const write = (member: typeof leader, key: string, count: number) =>
        member.withClient(async (client) => {
          for (let number = 1; number <= count; number++) await put(client, key, String(number));
          expect(await get(client, key)).toBe(String(count));
        });
      const read = (key: string) =>
        eventually(`${key} is read`, () => stalled.withClient((client) => get(client, key)));
      const appliedAhead = async () => {
        const metrics = await (await fetch(`${stalled.endpoint}/metrics`)).text();
        return Number(/^quorate_server_applied_ahead_entries (\d+)$/m.exec(metrics)?.[1]);
      };
      // A change of the cluster version is never applied ahead.
      await eventually("the cluster version is set", async () => {
        const { etcdcluster } = (await (await fetch(`${stalled.endpoint}/version`)).json()) as { etcdcluster: string };
        return etcdcluster === `${release}.0`;
      });
      // A leader sends a new follower one append at a time, until it has acknowledged one.
      await write(stalled, "healthy", 5);

      stall.begin("writes", stalled.dataDir);
      await write(stalled, "first stall", writesWithinLimit);
      expect(await appliedAhead()).toBeGreaterThanOrEqual(writesWithinLimit);
      await write(leader, "beyond the limit", writesBeyondLimit);
      stall.end();
      expect(await read("beyond the limit")).toBe(String(writesBeyondLimit));
      await eventually("its WAL has caught up", async () => (await appliedAhead()) === 0);

      stall.begin("writes", stalled.dataDir);
      await write(stalled, "second stall", writesWithinLimit);
      expect(await appliedAhead()).toBeGreaterThanOrEqual(writesWithinLimit);
      await stalled.kill();
      await cluster.start(stalled, etcd);
      expect(await read("second stall")).toBe(String(writesWithinLimit));
      const [own, ...others] = await cluster.hashes();
      expect(others).toEqual([own, own]);
    });
  });
}
