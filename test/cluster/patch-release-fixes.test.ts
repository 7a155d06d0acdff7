/**
 * Server fixes of etcd 3.6.18 and 3.7.5, which a member must have to report these versions. The directory fsync after
 * defragmentation is tested in src/storage/backend/backend.test.ts.
 */
import { expect, test } from "vitest";
import { Failpoints } from "../../src/base/failpoints.ts";
import { methods } from "../../src/client/methods.ts";
import { leaseGrant, propose } from "../support/member.ts";
import { put, ServiceMember } from "../support/service-member.ts";
import { VirtualCluster } from "../support/virtual-cluster.ts";

test("an explicitly encoded empty range_end means a single key", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  for (const key of ["a", "b", "c"]) await running.run(put(client, key, key));
  // Encoders omit empty fields, so the requests are written by hand.
  const send = (path: string, hex: string) => running.run(client.unary(path, Buffer.from(hex, "hex"), {}));
  const keyA = "0a01611200";
  const valueOfAIsA = "10031a01613a0161820400";
  const { range, txn, deleteRange } = methods;
  expect(range.response.decode(await send(range.path, keyA)).kvs).toHaveLength(1);
  const compared = txn.response.decode(await send(txn.path, `0a0b${valueOfAIsA}12070a05${keyA}`));
  expect(compared.succeeded).toBe(true);
  expect(compared.responses[0].responseRange?.kvs).toHaveLength(1);
  expect(deleteRange.response.decode(await send(deleteRange.path, keyA)).deleted).toBe(1n);
});

test("a former leader with a blocked Raft loop forwards a lease renewal without waiting for a read index", async () => {
  const cluster = await VirtualCluster.bootstrap(3);
  const { scheduler, members } = cluster;
  const first = await cluster.leader();
  const former = members.find((member) => member !== first)!;
  const failpoints = new Failpoints({
    delay: () => new Promise(() => undefined),
    random: () => 0,
    panic: expect.unreachable,
    print() {},
  });
  cluster.crash(former);
  former.failpoints = failpoints.slots;
  await cluster.run(cluster.start(former));
  await scheduler.runFor(10_000);
  await cluster.run(first.member.moveLeader(former.member.memberId));
  await cluster.run(propose(former.member, "leaseGrant", leaseGrant(7n, 60n)));
  await scheduler.runFor(500);
  const outcomes: unknown[] = [];
  const renew = (): void => former.member.renewLease(7n, (error, ttl) => void outcomes.push(error ?? ttl));

  failpoints.set("raftBeforeSave", 'sleep("1h")');
  await scheduler.runFor(900);
  renew();
  await scheduler.runFor(4_000);
  expect([former.isLeader, outcomes]).toEqual([false, []]);
  renew();
  await scheduler.runFor(100);
  expect(outcomes).toEqual([60]);
  // The renewal from before the election is forwarded when its leadership check times out.
  await scheduler.runFor(4_000);
  expect(outcomes).toEqual([60, 60]);
});
