/** No request enters the Raft log after its call has ended, because it could undo what its client has done since. */
import { describe, expect, onTestFinished, test } from "vitest";
import { wrap } from "../../../sim/world/wrap.ts";
import { recipes } from "../../../test/support/recipe-methods.ts";
import { outcomeOf, type ServedCluster, startServedCluster } from "../../../test/support/served-cluster.ts";
import { type Method, methods } from "../../client/methods.ts";
import { MessageType } from "../../wire/raft/types.ts";
import { Consensus } from "../consensus/consensus.ts";
import { Proposals } from "../consensus/proposals.ts";

type Case = readonly [name: string, method: object, fields: (served: ServedCluster) => object];

const key = Buffer.from("q/1");
const name = Buffer.from("q");
const leader = { name, key, rev: 2n, lease: 1n };

const requests: Case[] = [
  ["Put", methods.put, () => ({ key })],
  ["DeleteRange", methods.deleteRange, () => ({ key })],
  ["Txn", methods.txn, () => ({ success: [{ requestDeleteRange: { key } }] })],
  ["Compact", methods.compact, () => ({ revision: 2n })],
  ["LeaseGrant", methods.leaseGrant, () => ({ TTL: 60n })],
  ["LeaseRevoke", methods.leaseRevoke, () => ({ ID: 1n })],
  ["Alarm", methods.alarm, () => ({ action: 2, alarm: 1 })],
  ["RoleAdd", methods.roleAdd, () => ({ name: "reader" })],
  ["Lock", recipes.lock, () => ({ name, lease: 1n })],
  ["Lock without a lease", recipes.lock, () => ({ name })],
  ["Unlock", recipes.unlock, () => ({ key })],
  ["Campaign", recipes.campaign, () => ({ name, lease: 1n })],
  ["Proclaim", recipes.proclaim, () => ({ leader, value: key })],
  ["Resign", recipes.resign, () => ({ leader })],
];

const changes: Case[] = [
  ["MemberAdd", methods.memberAdd, () => ({ peerURLs: ["http://10.0.0.9:2380"], isLearner: true })],
  ["MemberRemove", methods.memberRemove, ({ other }) => ({ ID: other.member.memberId })],
  ["MemberUpdate", methods.memberUpdate, ({ other }) => ({ ID: other.member.memberId, peerURLs: ["http://a:1"] })],
];

/** Delays the proposals of a follower. @returns a function that ends the delay, and the entries that this alone appends. */
type Fault = (served: ServedCluster) => () => Promise<number>;

const queued: Fault = ({ follower }) => {
  const unwrap = wrap(Proposals.prototype, "flush", () => undefined);
  onTestFinished(unwrap);
  return () => {
    unwrap();
    follower.member.readIndex(() => undefined);
    return Promise.resolve(0);
  };
};

const lostWithItsLeader: Fault = ({ cluster, leader: first, other }) => {
  const unwrap = wrap(Consensus.prototype, "receive", function (this: Consensus, receive, message) {
    return message.type === MessageType.Prop || receive.call(this, message);
  });
  onTestFinished(unwrap);
  return async () => {
    unwrap();
    const [from, to] = first.virtual.isLeader ? [first, other] : [other, first];
    await cluster.run(from.member.moveLeader(to.member.memberId));
    return 1;
  };
};

/** @returns the number of entries that the request adds to the log. */
async function entriesOf(
  served: ServedCluster,
  [, method, fields]: Case,
  fault: Fault,
  isCancelled: boolean,
): Promise<number> {
  const { scheduler } = served.cluster;
  const { raft } = served.leader.member;
  const { commitIndex } = raft;
  const end = fault(served);
  const client = new AbortController();
  void outcomeOf(served.follower.sendUntil(client.signal, method as Method<object, unknown>, fields(served)));
  await scheduler.runFor(20);
  if (isCancelled) client.abort();
  await scheduler.runFor(2);
  const others = await end();
  await scheduler.runFor(500);
  return raft.commitIndex - commitIndex - others;
}

describe.each([
  ["is queued", queued, [...requests, ...changes]],
  ["was lost with its leader", lostWithItsLeader, requests],
] as const)("a proposal that %s", (_, fault, cases) => {
  test.each(cases)("%s is appended only while its client waits", async (...given) => {
    const served = await startServedCluster();
    await served.leader.call(methods.leaseGrant, { ID: 1n, TTL: 600n });
    await served.leader.call(recipes.campaign, { name, lease: 1n });
    expect(await entriesOf(served, given, fault, true)).toBe(0);
    expect(await entriesOf(served, given, fault, false)).toBeGreaterThan(0);
  });
});

test.each([false, true])(
  "a renewal that waits for a leader is forwarded unless it is cancelled: %s",
  async (isCancelled) => {
    const { cluster, leader: leading, follower, other } = await startServedCluster();
    await leading.call(methods.leaseGrant, { ID: 1n, TTL: 600n });
    for (const peer of [leading, other]) cluster.internet.cut(follower.virtual.host, peer.virtual.host);
    await cluster.scheduler.runFor(5_000);
    const renewals = follower.stream(methods.leaseKeepAlive);
    renewals.send({ ID: 1n });
    await cluster.scheduler.runFor(100);
    if (isCancelled) renewals.stream.cancel();
    await cluster.scheduler.runFor(100);
    cluster.internet.healAll();
    await follower.call(methods.range, { key });
    await cluster.scheduler.runFor(500);
    const { TTL } = await leading.call(methods.leaseTimeToLive, { ID: 1n });
    expect(TTL < 596n).toBe(isCancelled);
  },
);
