/** The survivor of a forced new cluster had received a snapshot, and crashed before it saved the commit index. */
import { expect, test } from "vitest";
import { Failpoints } from "../../src/base/failpoints.ts";
import { promised } from "../../src/base/promised.ts";
import { noCall } from "../../src/server/contract/member.ts";
import { PutRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { VirtualCluster, type VirtualMember } from "../support/virtual-cluster.ts";

test("a restart does not adopt that snapshot when the new history has passed its index", async () => {
  const cluster = await VirtualCluster.bootstrap(3, { snapshotCount: 20, snapshotCatchUpEntries: 5 });
  const put = async ({ member }: VirtualMember, count: number): Promise<void> => {
    const request = PutRequest.encode(PutRequest.fromPartial({ key: Buffer.from("key") })).finish();
    for (let done = 0; done < count; done++)
      await cluster.run(promised((end) => member.propose("put", request, (error) => end(error), noCall)));
  };
  const leader = await cluster.leader();
  const survivor = cluster.members.find((member) => member !== leader) ?? expect.unreachable();
  await cluster.scheduler.runFor(1_000);
  cluster.crash(survivor);
  await put(leader, 60);
  await cluster.scheduler.runFor(1_000);

  let hasSavedSnapshot = false;
  const failpoints = new Failpoints({
    delay: () => new Promise(() => (hasSavedSnapshot = true)),
    random: () => 0,
    panic: expect.unreachable,
    print: expect.unreachable,
  });
  failpoints.set("raftAfterSaveSnap", "sleep(1)");
  survivor.failpoints = failpoints.slots;
  await cluster.run(cluster.start(survivor));
  await cluster.scheduler.runUntil(() => hasSavedSnapshot);
  for (const member of cluster.members) cluster.crash(member);
  failpoints.clear("raftAfterSaveSnap");

  await cluster.run(cluster.start(survivor, { forceNewCluster: true, snapshotCount: 10_000 }));
  await cluster.run(survivor.member.whenReady());
  await put(survivor, 100);
  const { currentRevision } = survivor.member.store;
  cluster.crash(survivor);
  await cluster.run(cluster.start(survivor));
  await cluster.scheduler.runFor(10_000);
  expect(survivor.member.isReady).toBe(true);
  expect(survivor.member.store.currentRevision).toBe(currentRevision);
});
