/** jetcd loses no write, event or lease, and its locks and elections stay exclusive, on gRPC's Java implementation. */
import { describe, expect, test } from "vitest";
import { implementations } from "../interop/upstream-etcd.ts";
import { ApplicationCluster, kindOf, switchesTo } from "./application-cluster.ts";
import { JetcdWorkload } from "./jetcd-workload.ts";

describe.each(implementations())("jetcd on %s", (implementation) => {
  const kind = kindOf(implementation);

  for (const { from, to } of switchesTo(implementation)) {
    test(`continues during a rolling switch from ${from} to ${to}`, async () => {
      const cluster = await ApplicationCluster.bootstrap(from);
      const workload = await JetcdWorkload.start(cluster);
      await cluster.switchTo(to, () => workload.progress());
      await workload.finish();
    });
  }

  test("continues through the other members when the leader is killed", async () => {
    const cluster = await ApplicationCluster.bootstrap(kind);
    const workload = await JetcdWorkload.start(cluster);
    for (const member of cluster.members) {
      await cluster.killAsLeader(member);
      await workload.progress(cluster.members.filter((other) => other !== member));
      await cluster.start(member);
      await workload.progress();
    }
    await workload.finish();
  });

  test("continues through the other members while one lags, and reads nothing stale from it", async () => {
    const cluster = await ApplicationCluster.bootstrap(kind, { canLag: true });
    const workload = await JetcdWorkload.start(cluster);
    const [first, lagging, third] = cluster.members;
    const phase = async (): Promise<void> => {
      await workload.failure([lagging]);
      await workload.progress([first, third]);
    };
    await cluster.lag({ partitioned: phase, catchingUp: phase });
    await workload.finish();
  });

  test("writes nothing without a quorum, and continues when the quorum returns", async () => {
    const cluster = await ApplicationCluster.bootstrap(kind);
    const workload = await JetcdWorkload.start(cluster);
    await cluster.loseQuorum(async () => {
      await workload.failure();
      const count = workload.acknowledgedWrites;
      await workload.failure();
      expect(workload.acknowledgedWrites).toBe(count);
    });
    await workload.finish();
  });
});
