import { expect, test } from "vitest";
import { recipes } from "../../../../test/support/recipe-methods.ts";
import { outcomeOf, type ServedMember, startServedCluster } from "../../../../test/support/served-cluster.ts";
import { methods } from "../../../client/methods.ts";

const name = Buffer.from("e");

/** @returns a function that reads the next value. */
function observe(via: ServedMember, token?: string): () => Promise<string> {
  const observer = via.stream(recipes.observe, token);
  observer.send({ name });
  observer.stream.halfClose();
  return async () =>
    Buffer.from((await observer.next()).kv!.value)
      .toString()
      .trim();
}

test.each([1, 200_000])("an observer that reads late gets each leader's proclamations of %i bytes", async (size) => {
  const { cluster, leader: via, follower } = await startServedCluster();
  const next = observe(follower);
  await cluster.scheduler.runFor(100);
  const { leader } = await via.call(recipes.campaign, { name, value: Buffer.from("first") });
  const successor = via.send(recipes.campaign, { name, value: Buffer.from("second") });
  const values = Array.from({ length: 40 }, (_, at) => String(at));
  const responses = await cluster.run(
    Promise.all(values.map((value) => via.send(recipes.proclaim, { leader, value: Buffer.from(value.padEnd(size)) }))),
  );
  // Concurrent requests may overtake each other.
  values.sort((a, b) => Number(responses[Number(a)].header!.revision - responses[Number(b)].header!.revision));
  await via.call(recipes.resign, { leader });
  await cluster.run(successor);
  for (const value of ["first", ...values, "second"]) expect(await cluster.run(next())).toBe(value);
});

test("as in etcd, the expired token of an observer or a waiter is checked only when the leader leaves", async () => {
  const { cluster, leader: via, follower } = await startServedCluster({ authTokenTtlSeconds: 2 });
  await via.call(methods.userAdd, { name: "root", password: "pw" });
  await via.call(methods.userGrantRole, { user: "root", role: "root" });
  const lease = (await via.call(methods.leaseGrant, { TTL: 1_000_000n })).ID;
  const { leader } = await via.call(recipes.campaign, { name, lease, value: Buffer.from("first") });
  await via.call(methods.authEnable, {});
  const login = async (): Promise<string> =>
    (await via.call(methods.authenticate, { name: "root", password: "pw" })).token;
  const token = await login();
  const next = observe(follower, token);
  const outcomes: string[] = [];
  void outcomeOf(follower.send(recipes.campaign, { name }, token)).then((outcome) => outcomes.push(outcome));
  await cluster.scheduler.runFor(5000);
  await via.call(recipes.proclaim, { leader, value: Buffer.from("late") }, await login());
  for (const value of ["first", "late"]) expect(await cluster.run(next())).toBe(value);
  await cluster.scheduler.runFor(100);
  expect(outcomes).toEqual([]);
  await via.call(recipes.resign, { leader }, await login());
  await expect(cluster.run(next())).rejects.toThrow("invalid auth token");
  await cluster.scheduler.runFor(100);
  expect(outcomes).toEqual(["invalid auth token"]);
});
