/**
 * Three members with a small quota under a Kubernetes-like load never stop accepting writes. See
 * test/interop/space.test.ts for upstream etcd.
 */
import { afterEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { AlarmRequest_AlarmAction as AlarmAction } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { type ApiServerLoad, overfillQuota, spaceScenario } from "../support/api-server.ts";
import { withClient } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { defaultTimeoutMs } from "../support/process.ts";

const scenario = spaceScenario(90);

let cluster: TestCluster | undefined;
let load: ApiServerLoad | undefined;
afterEach(async () => {
  load?.close();
  await cluster?.close();
});

test(
  "writing twice the quota causes no rejected or lost write",
  { timeout: scenario.seconds * 1_000 + 5 * defaultTimeoutMs },
  async () => {
    const { quotaBytes, historySeconds } = scenario;
    const flags = [`--quota-backend-bytes=${quotaBytes}`, `--quorate-space-history=${historySeconds}s`];
    cluster = await TestCluster.bootstrap([undefined, undefined, undefined], flags);
    load = await overfillQuota(
      cluster.members.map(({ endpoint }) => endpoint),
      scenario,
    );
    const spaceLines = cluster.members.flatMap(({ name, lines }) =>
      lines.filter((line) => line.includes("server/space/")).map((line) => `${name} ${line}`),
    );
    expect(load.rejected, spaceLines.join("\n")).toBe(0);
    expect(load.compactions).toBeGreaterThan(0);
    expect(await load.missing()).toEqual([]);
    for (const { endpoint } of cluster.members) {
      await withClient(endpoint, async (client) => {
        const { dbSize } = await client.call(methods.status, {}, { timeoutMs: defaultTimeoutMs });
        expect(Number(dbSize)).toBeLessThan(quotaBytes);
        expect((await client.call(methods.alarm, { action: AlarmAction.GET })).alarms).toEqual([]);
      });
    }
    expect(spaceLines.join("\n"), "a member compacts while the API server does not").toContain("to free space");
  },
);
