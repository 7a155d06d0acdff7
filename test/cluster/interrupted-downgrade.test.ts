/** An older etcd cannot read the WAL before the snapshot that a downgrade forces. */
import { expect, test } from "vitest";
import { Failpoints } from "../../src/base/failpoints.ts";
import { noCall } from "../../src/server/contract/member.ts";
import { DowngradeInfoSetRequest } from "../../src/wire/gen/membershippb/membership.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";

test("a member that crashes before a downgrade's snapshot is recorded takes it after the restart", async () => {
  const cluster = await VirtualCluster.bootstrap(1);
  const [only] = cluster.members;
  await cluster.scheduler.runUntil(() => only.member.storageVersion === "3.6.0");
  const failpoints = new Failpoints({
    delay: () => new Promise(() => undefined),
    random: () => 0,
    panic: expect.unreachable,
    print: expect.unreachable,
  });
  failpoints.set("raftBeforeWALSaveSnaphot", "sleep(1)");
  only.failpoints = failpoints.slots;
  await cluster.run(only.member.stop());
  cluster.crash(only);
  await cluster.run(cluster.start(only));
  await cluster.run(only.member.whenReady());
  const request = DowngradeInfoSetRequest.encode({ enabled: true, ver: "3.5.0" }).finish();
  only.member.propose("downgradeInfoSet", request, () => undefined, noCall);
  await cluster.scheduler.runUntil(() => only.hasLogged("triggering snapshot"));
  await cluster.scheduler.runFor(1_000);
  expect(failpoints.slots.raftBeforeWALSaveSnaphot?.hits).toBe(1);
  cluster.crash(only);
  failpoints.clear("raftBeforeWALSaveSnaphot");
  await cluster.run(cluster.start(only));
  expect(only.member.membership.clusterVersion?.minor).toBe(5);
  await cluster.scheduler.runUntil(() => only.hasLogged("The server is ready to downgrade"));
  expect(only.member.counters.snapshotsSaved).toBe(1);
});
