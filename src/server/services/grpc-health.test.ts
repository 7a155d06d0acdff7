/** As in etcd, the gRPC health service is admitted like any other, so that a load balancer avoids members that cannot serve. */
import { expect, test, vi } from "vitest";
import { outcomeOf, startServedCluster } from "../../../test/support/served-cluster.ts";
import { call } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";

/** The empty request and the ignored response have the same encoding as those of another method. */
const check = { ...methods.authDisable, path: "/grpc.health.v1.Health/Check", response: { decode: () => ({}) } };

test("a check needs no credentials, and fails on a learner or if it requires a missing leader", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  await leader.call(methods.userAdd, { name: "root", password: "root" });
  await leader.call(methods.userGrantRole, { user: "root", role: "root" });
  await leader.call(methods.authEnable, {});
  const outcome = (metadata = {}): Promise<string> =>
    cluster.run(outcomeOf(call(follower.client, check, {}, { metadata })));
  await cluster.scheduler.runFor(200);
  for (const peer of [leader, other]) cluster.internet.cut(follower.virtual.host, peer.virtual.host);
  await cluster.scheduler.runUntil(() => follower.member.raft.leaderId === 0n);
  expect([await outcome(), await outcome({ hasleader: "true" })]).toEqual(["ok", "no leader"]);
  vi.spyOn(follower.member.raft, "isLearner", "get").mockReturnValue(true);
  expect(await outcome()).toBe("rpc not supported for learner");
});
