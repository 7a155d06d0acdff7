/** A proposal is submitted again if, and only if, the log proves that it is dead and its client still waits. */
import { expect, onTestFinished, test } from "vitest";
import { wrap } from "../../../sim/world/wrap.ts";
import { outcomeOf, type ServedCluster, startServedCluster } from "../../../test/support/served-cluster.ts";
import { call } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";
import { type Message, MessageType } from "../../wire/raft/types.ts";
import { Consensus } from "./consensus.ts";
import { LeaderLoss } from "./leader-loss.ts";

const key = Buffer.from("k");

/** Delays the next forwarded proposal. @returns a function that delivers it. */
function delayProposal(): () => Message {
  let delayed: { readonly recipient: Consensus; readonly message: Message } | undefined;
  onTestFinished(
    wrap(Consensus.prototype, "receive", function (this: Consensus, receive, message) {
      if (message.type !== MessageType.Prop || delayed !== undefined) return receive.call(this, message);
      delayed = { recipient: this, message };
      return true;
    }),
  );
  return () => {
    delayed!.recipient.receive(delayed!.message);
    return delayed!.message;
  };
}

async function transfer({ cluster }: ServedCluster, { member }: ServedCluster["leader"]): Promise<void> {
  await cluster.scheduler.runFor(10);
  await cluster.run((await cluster.leader()).member.moveLeader(member.memberId));
  await cluster.scheduler.runFor(10);
}

async function timesApplied({ cluster, other }: ServedCluster): Promise<number> {
  await cluster.scheduler.runFor(100);
  return Number((await other.call(methods.range, { key })).kvs[0]?.version ?? 0);
}

test.each(["follows", "leads again"])("a delayed proposal is dropped by a recipient that %s", async (role) => {
  const served = await startServedCluster();
  const deliver = delayProposal();
  const put = served.follower.send(methods.put, { key });
  await transfer(served, served.other);
  await served.cluster.run(put);
  if (role === "leads again") await transfer(served, served.leader);
  deliver();
  expect(await timesApplied(served)).toBe(1);
});

test("a proposal to a leader that announces no leader lease has no term and is not repeated", async () => {
  onTestFinished(
    wrap(LeaderLoss.prototype, "streamOpened", function (this: LeaderLoss, streamOpened, id) {
      streamOpened.call(this, id, undefined);
    }),
  );
  const served = await startServedCluster();
  const deliver = delayProposal();
  const put = served.follower.send(methods.put, { key });
  await transfer(served, served.other);
  expect(await timesApplied(served)).toBe(0);
  expect(deliver().term).toBe(0);
  await served.cluster.run(put);
  expect(await timesApplied(served)).toBe(1);
});

test.each([
  [{ timeoutMs: 10_000 }, 1],
  [{}, 0],
])(
  "a deposed leader repeats a proposal that only its own log had if the call has a deadline: %j",
  async (options, count) => {
    const served = await startServedCluster();
    const { cluster, leader, follower, other } = served;
    for (const peer of [follower, other]) cluster.internet.cut(leader.virtual.host, peer.virtual.host);
    const put = outcomeOf(call(leader.client, methods.put, { key }, options));
    await cluster.leader([follower.virtual, other.virtual]);
    cluster.internet.healAll();
    await cluster.run(put);
    expect(await timesApplied(served)).toBe(count);
  },
);

test("a committed proposal is not repeated while applying lags behind an election", async () => {
  const served = await startServedCluster();
  const resume = served.follower.pauseApply();
  const put = served.follower.send(methods.put, { key });
  await transfer(served, served.other);
  await served.cluster.scheduler.runFor(2000);
  resume();
  await served.cluster.run(put);
  expect(await timesApplied(served)).toBe(1);
});

test("a lost proposal is not repeated after a later one, even if an earlier one was applied last", async () => {
  const served = await startServedCluster();
  const { cluster, follower, other } = served;
  const deliverFirst = delayProposal();
  const first = follower.send(methods.put, { key: Buffer.from("other") });
  await cluster.scheduler.runFor(10);
  delayProposal();
  const lost = outcomeOf(follower.send(methods.put, { key }));
  await cluster.scheduler.runFor(10);
  await follower.call(methods.put, { key });
  deliverFirst();
  await cluster.run(first);
  await transfer(served, other);
  await cluster.run(lost);
  expect(await timesApplied(served)).toBe(1);
});
