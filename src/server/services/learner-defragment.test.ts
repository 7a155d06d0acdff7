import { expect, test } from "vitest";
import { ServedMember, startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";

test("defragmenting a learner shrinks its file and proposes nothing", async () => {
  const { cluster, leader } = await startServedCluster();
  const learner = new ServedMember(cluster, await cluster.addLearner());
  await learner.restart();
  const key = Buffer.from("k");
  await leader.call(methods.put, { key, value: Buffer.alloc(1 << 20) });
  const { header } = await leader.call(methods.put, { key, value: key });
  await cluster.scheduler.runFor(500);
  await leader.call(methods.compact, { revision: header?.revision });
  await cluster.scheduler.runFor(500);
  const before = await learner.call(methods.status, {});
  await learner.call(methods.defragment, {});
  const after = await learner.call(methods.status, {});
  expect(after).toMatchObject({ isLearner: true, raftIndex: before.raftIndex });
  expect(after.dbSize).toBeLessThan(before.dbSize / 2n);
  expect((await learner.call(methods.range, { key, serializable: true })).count).toBe(1n);
});
