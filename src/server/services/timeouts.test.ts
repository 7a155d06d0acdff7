/** How calls without a deadline end on a member that has no leader, or cannot apply. The expected results are etcd's. */
import { expect, test } from "vitest";
import { recipes } from "../../../test/support/recipe-methods.ts";
import { outcomeOf, startServedCluster } from "../../../test/support/served-cluster.ts";
import { type Method, methods } from "../../client/methods.ts";
import { memberHealth } from "../../http-api/member-health.ts";
import { Code } from "../../wire/errors.ts";

const name = Buffer.from("q");
const leader = { name, key: name, rev: 2n, lease: 1n };

test("without a leader, a proposal fails with a deadline error, and a read with etcd's timeout", async () => {
  const { cluster, follower, members } = await startServedCluster();
  for (const peer of members) if (peer !== follower) cluster.internet.cut(follower.virtual.host, peer.virtual.host);
  await cluster.scheduler.runUntil(() => follower.member.raft.leaderId === 0n);
  const send = (method: object, fields: object): Promise<unknown> =>
    follower.send(method as Method<object, unknown>, fields).catch((error: unknown) => error);
  const proposals = [
    send(methods.put, { key: name }),
    send(methods.compact, { revision: 1n }),
    send(methods.alarm, { action: 2, alarm: 1 }),
    send(recipes.lock, { name, lease: 1n }),
    send(recipes.unlock, { key: name }),
    send(recipes.campaign, { name, lease: 1n }),
    send(recipes.proclaim, { leader }),
    send(recipes.resign, { leader }),
  ];
  const reads = [send(methods.range, { key: name }), send(methods.downgrade, { version: "3.5" })];
  expect(await cluster.run(Promise.all(proposals))).toMatchObject(
    proposals.map(() => ({ code: Code.DeadlineExceeded })),
  );
  expect(await cluster.run(Promise.all(reads))).toMatchObject(reads.map(() => ({ code: Code.Unavailable })));
});

test("while applying lags, proposals and health checks time out, and a read waits", async () => {
  const { cluster, leader: leading, follower } = await startServedCluster();
  const resume = follower.pauseApply();
  await leading.call(methods.put, { key: name });
  const read = follower.send(methods.range, { key: name });
  const outcomes = [
    follower.send(methods.put, { key: name }),
    follower.send(methods.compact, { revision: 1n }),
    follower.send(methods.alarm, { action: 2, alarm: 1 }),
    new Promise((_, reject) => memberHealth(follower.member).read(false, reject)),
  ].map(outcomeOf);
  expect(await cluster.run(Promise.all(outcomes))).toEqual(outcomes.map(() => "request timed out"));
  await cluster.scheduler.runFor(10_000);
  resume();
  expect((await cluster.run(read)).count).toBe(1n);
});

test("a proposal that arrives before the member notices its partition fails with etcd's timeout", async () => {
  const { cluster, follower, members } = await startServedCluster();
  for (const peer of members) if (peer !== follower) cluster.internet.cut(follower.virtual.host, peer.virtual.host);
  const outcome = outcomeOf(follower.send(methods.compact, { revision: 1n }));
  expect(await cluster.run(outcome)).toBe("request timed out");
});
