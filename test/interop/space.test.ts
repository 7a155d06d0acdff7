/** The load of test/cluster/space.long.test.ts applied to upstream etcd, which becomes read-only and does not recover. */
import { describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { shares } from "../../src/server/space/member-space.ts";
import { AlarmRequest_AlarmAction as AlarmAction } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { overfillQuota, spaceScenario } from "../support/api-server.ts";
import { put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { defaultTimeoutMs } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const scenario = spaceScenario(30);

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "an exhausted quota"), () => {
  test(
    "the compactor's write is rejected, so no space is freed",
    { timeout: scenario.seconds * 1_000 + 5 * defaultTimeoutMs },
    async () => {
      const cluster = await TestCluster.bootstrap(
        [requireUpstreamEtcd("3.6").etcd],
        [`--quota-backend-bytes=${scenario.quotaBytes}`],
      );
      const { endpoint } = cluster.members[0];
      try {
        const load = await overfillQuota([endpoint], scenario);
        load.close();
        expect(load.rejected).toBeGreaterThan(0);
        await withClient(endpoint, async (client) => {
          await expect(put(client, "compact_rev_key", "1")).rejects.toThrow("database space exceeded");
          expect((await client.call(methods.alarm, { action: AlarmAction.GET })).alarms).toHaveLength(1);
        });
      } finally {
        await cluster.close();
      }
    },
  );

  test("quorate members free space in the database of an upstream member that has raised the alarm", async () => {
    const { etcd } = requireUpstreamEtcd("3.6");
    const upstreamQuota = 4 << 20;
    const flagsOf = (command: string): string[] =>
      command === etcd ? [`--quota-backend-bytes=${upstreamQuota}`] : ["--quorate-space-history=1s"];
    const cluster = await TestCluster.bootstrap([undefined, undefined, etcd], flagsOf);
    const [quorate, , upstream] = cluster.members;
    const upstreamDbSize = (): Promise<number> =>
      withClient(upstream.endpoint, async (client) => Number((await client.call(methods.status, {})).dbSize));
    try {
      await withClient(quorate.endpoint, async (client) => {
        const value = new Uint8Array(100_000);
        const fill = async (): Promise<void> => {
          for (;;) await put(client, "key", value);
        };
        await expect(fill()).rejects.toThrow("database space exceeded");
        expect(await upstreamDbSize()).toBeGreaterThan(upstreamQuota * 0.9);
        await eventually("the upstream database has shrunk enough to disarm the alarm", async () => {
          const size = await upstreamDbSize();
          if (size >= upstreamQuota * shares.disarm) throw new Error(`the database has ${size} bytes`);
        });
      });
    } finally {
      await cluster.close();
    }
  });
});
