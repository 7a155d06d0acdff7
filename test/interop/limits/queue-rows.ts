/** Limits on requests that a member holds because they are incomplete, or wait for a leader or for space. */
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { methods } from "../../../src/client/methods.ts";
import { eventually } from "../../support/eventually.ts";
import { metricLines } from "../../support/metrics.ts";
import { message } from "../../support/raw-http2.ts";
import { concurrently, KiB, MiB, overloaded, type Row, smallMemoryLimit, timedOut } from "./row.ts";
import type { Target } from "./target.ts";

const key = Buffer.from("k");
const leaderless = { isFollower: true, flags: ["--election-timeout=1000"], sharedError: timedOut };
const [quotaBytes, reserveBytes] = [64 * MiB, 9 * MiB];

/** Sends 1 MiB on one connection after another, without waiting for responses. Larger puts would wait for memory instead. */
function putWithoutLeader(target: Target, connections: number, metadata = {}): Promise<void> {
  const value = Buffer.alloc(15 * KiB);
  return target.withoutLeader(async () => {
    const responses: Promise<unknown>[] = [];
    for (let count = 0; count < connections; count++) {
      const client = target.client();
      await concurrently(Math.ceil(MiB / value.length), () => {
        const call = client.open(methods.put, metadata).send([{ key, value }]);
        const response = call.next();
        responses.push(response);
        return Promise.race([Promise.allSettled([response]), new Promise<void>((resolve) => call.stream.end(resolve))]);
      });
    }
    await concurrently(responses.length, (index) => responses[index]);
  });
}

/** The puts wait for the entry that their token names, as after a login on the other side of a partition. */
async function putWithLaterToken(target: Target, count: number): Promise<void> {
  const client = target.client();
  const root = { name: "root", password: "password" };
  await client.call(methods.userAdd, root);
  await client.call(methods.userGrantRole, { user: "root", role: "root" });
  await client.call(methods.authEnable, {});
  const { token } = await client.call(methods.authenticate, root);
  try {
    await putWithoutLeader(target, count, { token: token.replace(/\d+$/, "1000"), "grpc-timeout": "10S" });
  } finally {
    await eventually("authentication is disabled", () => client.call(methods.authDisable, {}, { token }));
  }
}

/** Each client pauses before the last byte of a put of 1 MiB. */
async function putSlowly(target: Target, count: number): Promise<void> {
  const { request } = methods.put;
  const bytes = message(request.encode(request.fromPartial({ key, value: Buffer.alloc(MiB) } as never)).finish());
  await concurrently(count, () => {
    const call = target.client().open(methods.put);
    call.stream.write(bytes.subarray(0, -1), () => setTimeout(() => call.stream.end(bytes.subarray(-1)), 4000));
    return call.next();
  });
}

/** The writes would not fit together, but their comparisons fail, so each of them fits after the previous ones. */
async function writeNearQuota(target: Target, count: number): Promise<void> {
  const client = target.client();
  for (let free = quotaBytes - reserveBytes; free > 400 * KiB;) {
    await concurrently(Math.ceil(free / 2 / (64 * KiB)), () => client.put("k", 64 * KiB));
    // The size changes with the next backend commit.
    await sleep(300);
    free = quotaBytes - reserveBytes - Number((await client.call(methods.status, {})).dbSizeInUse);
  }
  const create = { compare: [{ key, version: 0n }], success: [{ requestPut: { key, value: Buffer.alloc(KiB) } }] };
  const resume = async (): Promise<void> => {
    await sleep(2000);
    const [pending] = await metricLines(target.member.endpoint, "etcd_server_proposals_pending");
    target.leader.signal("SIGCONT");
    if (target.isQuorate)
      expect(Number(pending.split(" ")[1]), "writes that were not deferred").toBeLessThan(count / 2);
  };
  const calls = await client.openMany(methods.txn, count);
  const writes = concurrently(count, (index) => calls[index].finish(create));
  target.leader.signal("SIGSTOP");
  await concurrently(2, (index) => (index === 0 ? writes : resume()));
}

export const queueRows: readonly Row[] = [
  {
    name: "Client budget",
    limit: 32,
    memoryLimit: smallMemoryLimit,
    upstreamError: overloaded,
    run: putSlowly,
  },
  ...[
    { name: "Queued proposals", run: putWithoutLeader },
    { name: "Waiting requests", upstreamError: /reset 8|invalid auth token/, run: putWithLaterToken },
  ].map((row): Row => ({
    ...row,
    ...leaderless,
    limit: 32,
    // Ten times as many would exceed the limit on open streams.
    factors: [1.1, 4],
    memoryLimit: smallMemoryLimit,
    ownError: "too many requests",
    requiresOwnError: true,
  })),
  {
    name: "Membership changes without a leader",
    limit: 100,
    // At the deadline, upstream may cancel the stream without a status.
    upstreamError: /reset 8/,
    ...leaderless,
    async run(target, count) {
      const client = target.client();
      const [{ ID, peerURLs }] = (await client.call(methods.memberList, {})).members;
      const update = (): Promise<unknown> =>
        client.call(methods.memberUpdate, { ID, peerURLs }, { "grpc-timeout": "10S" });
      await target.withoutLeader(() => concurrently(count, update));
    },
  },
  {
    name: "Writes deferred near the quota",
    limit: 5000,
    // The first 1,400 fit in the reserve together. Ten times as many take minutes on a busy machine.
    factors: [1.4],
    isFollower: true,
    flags: [`--quota-backend-bytes=${quotaBytes}`],
    upstreamError: overloaded,
    run: writeNearQuota,
  },
];
