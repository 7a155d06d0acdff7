/** Keepalives through a follower. */
import { afterEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { wrap } from "../../../sim/world/wrap.ts";
import { type ServedCluster, type ServedMember, startServedCluster } from "../../../test/support/served-cluster.ts";
import { methods } from "../../client/methods.ts";
import { PeerClient } from "../../peer/client.ts";
import { renewalBatchPath } from "../../peer/renewal-batch.ts";
import { PeerServer } from "../../peer/server.ts";

afterEach(() => void vi.restoreAllMocks());

/** Sends all requests on one stream, and half-closes it. @returns `ID:TTL` for each response. */
async function renew(via: ServedMember, ids: readonly number[]): Promise<string[]> {
  const renewals = via.stream(methods.leaseKeepAlive);
  for (const id of ids) renewals.send({ ID: BigInt(id) });
  renewals.stream.halfClose();
  const responses: string[] = [];
  while (responses.length < ids.length) responses.push(await renewals.next().then(({ ID, TTL }) => `${ID}:${TTL}`));
  await expect(renewals.next()).rejects.toThrow("the stream is over");
  return responses;
}

describe.each([true, false])("the leader has the batch endpoint: %s", (hasBatches) => {
  /** Each lease has its ID as its TTL. */
  async function start(ids: readonly number[]): Promise<ServedCluster> {
    onTestFinished(
      wrap(PeerServer.prototype, "route", function (this: PeerServer, route, path, handler) {
        if (hasBatches || path !== renewalBatchPath) route.call(this, path, handler);
      }),
    );
    const served = await startServedCluster();
    const grants = ids.map((id) => served.leader.send(methods.leaseGrant, { ID: BigInt(id), TTL: BigInt(id) }));
    await served.cluster.run(Promise.all(grants));
    return served;
  }

  test("12,000 requests get their responses in order, and duplicates share a renewal", async () => {
    const ids = Array.from({ length: 12_000 }, (_, at) => 100 + (at % 600));
    const { cluster, follower } = await start(ids.slice(0, 590));
    const renewals = vi.spyOn(follower.member, "renewLease");
    const singles = vi.spyOn(PeerClient.prototype, "renewLease");
    expect(await cluster.run(renew(follower, ids))).toEqual(ids.map((id) => `${id}:${id < 690 ? id : 0}`));
    expect(renewals.mock.calls.length).toBeLessThan(2400);
    expect(singles.mock.calls.length === 0).toBe(hasBatches);
  });

  test("renewals that a frozen leader received are repeated right after the election", async () => {
    const { cluster, leader, follower, other } = await start([60]);
    leader.virtual.platform.clock.pause();
    const responses = renew(follower, [60, 7]);
    await cluster.leader([follower.virtual, other.virtual]);
    const electedMs = cluster.scheduler.nowMs;
    expect(await cluster.run(responses)).toEqual(["60:60", "7:0"]);
    expect(cluster.scheduler.nowMs - electedMs).toBeLessThan(200);
  });

  test("a lease that waits for its revocation delays no other stream, and a delayed response has the remaining TTL", async () => {
    const { cluster, leader, follower } = await start([2, 60]);
    const resume = leader.pauseApply();
    await cluster.scheduler.runFor(3000);
    const delayed = renew(follower, [2, 60]);
    const startedMs = cluster.scheduler.nowMs;
    expect(await cluster.run(renew(follower, [60]))).toEqual(["60:60"]);
    expect(cluster.scheduler.nowMs - startedMs).toBeLessThan(50);
    await cluster.scheduler.runFor(2300);
    resume();
    expect(await cluster.run(delayed)).toEqual(["2:0", "60:58"]);
  });

  test("a leader without a quorum confirms no renewal, and the stream fails", async () => {
    const { cluster, leader, follower, other } = await start([60]);
    other.virtual.platform.clock.pause();
    follower.pauseAt("raftBeforeFollowerSend");
    await cluster.scheduler.runFor(400);
    expect(leader.virtual.isLeader).toBe(true);
    await expect(cluster.run(renew(follower, [60]))).rejects.toThrow(/timed out|no leader/);
  });
});
