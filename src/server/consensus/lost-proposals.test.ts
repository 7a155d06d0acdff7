/** Proposals that never reach the log do not delay later writes until their timeout. */
import { expect, onTestFinished, test } from "vitest";
import { wrap } from "../../../sim/world/wrap.ts";
import { outcomeOf, type ServedMember, startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";
import { PutRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { MessageType } from "../../wire/raft/types.ts";
import { memoryBudget } from "../contract/memory-budget.ts";
import { Consensus } from "./consensus.ts";

const memory = { ...memoryBudget(undefined), writeBufferBytes: 64 << 10 };
const key = Buffer.from("k");

/** Proposes a put that takes all capacity. */
function fill({ member }: ServedMember): { windowBytes: number; outcome?: string } {
  const state: ReturnType<typeof fill> = { windowBytes: 0 };
  const window = {
    proposed: (bytes: number) => void (state.windowBytes += bytes),
    settled: (bytes: number) => void (state.windowBytes -= bytes),
  };
  const request = PutRequest.encode(PutRequest.create({ key, value: Buffer.alloc(100_000) })).finish();
  member.propose("put", request, (error) => (state.outcome = error?.reason ?? "ok"), {
    cancelled: false,
    window,
  });
  return state;
}

test.each([
  { event: "a leader change", next: "other", withinMs: 50 },
  { event: "the member's own election", next: "follower", withinMs: 50 },
  { event: "an election timeout under the same leader", next: undefined, withinMs: 1200 },
] as const)("a lost proposal releases its capacity and its window after $event", async ({ next, withinMs }) => {
  const served = await startServedCluster({ memory });
  const { scheduler } = served.cluster;
  let drops = 1;
  onTestFinished(
    wrap(Consensus.prototype, "receive", function (this: Consensus, receive, message) {
      return (message.type === MessageType.Prop && drops-- > 0) || receive.call(this, message);
    }),
  );
  const lost = fill(served.follower);
  await scheduler.runFor(10);
  expect(lost.windowBytes).toBeGreaterThan(0);
  const startedMs = scheduler.nowMs;
  if (next !== undefined) void served.leader.member.moveLeader(served[next].member.memberId);
  await served.follower.call(methods.put, { key });
  expect(scheduler.nowMs - startedMs).toBeLessThan(withinMs);
  expect(lost.windowBytes).toBe(0);
  await scheduler.runFor(8000);
  expect(lost).toEqual({ windowBytes: 0, outcome: next === undefined ? "timeout" : "ok" });
});

test("6,000 writes wait for an election and succeed", async () => {
  const { cluster, leader, follower, other } = await startServedCluster();
  for (const peer of [leader, other]) cluster.internet.cut(follower.virtual.host, peer.virtual.host);
  await cluster.scheduler.runUntil(() => follower.member.raft.leaderId === 0n);
  const outcomes = Array.from({ length: 6000 }, () => outcomeOf(follower.send(methods.put, { key })));
  await cluster.scheduler.runFor(200);
  cluster.internet.healAll();
  expect(new Set(await cluster.run(Promise.all(outcomes)))).toEqual(new Set(["ok"]));
});
