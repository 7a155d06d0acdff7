/** Limits on requests and responses, at a member and through the gRPC proxy. */
import { createHash } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { expect } from "vitest";
import { methods } from "../../../src/client/methods.ts";
import type { PlainClient } from "./client.ts";
import { concurrently, MiB, overloaded, type Row, smallMemoryLimit, times } from "./row.ts";
import type { Target } from "./target.ts";

const key = Buffer.from("k");
const all = { key, rangeEnd: Buffer.from("l") };

async function fill(client: PlainClient, mebibytes: number): Promise<void> {
  for (let index = 0; index < mebibytes; index++) await client.put(`k${index}`, MiB);
}

/** Each event is below 4 MiB, and two consecutive ones can exceed it. */
async function watchLargeEvents(target: Target, count: number): Promise<void> {
  const client = target.client();
  const watch = target
    .client()
    .open(methods.watch)
    .send([{ createRequest: { ...all, prevKv: true } }]);
  await watch.next();
  const written: bigint[] = [];
  const received: bigint[] = [];
  for (let index = 0; index < count; index++) written.push(await client.put(`k${index >> 1}`, 1_500_000));
  while (received.length < count) received.push(...(await watch.next()).events.map(({ kv }) => kv!.modRevision));
  expect(received).toEqual(written);
}

async function createWatches(target: Target, count: number): Promise<void> {
  const client = target.client();
  const watch = client.open(methods.watch).send(times(count, () => ({ createRequest: { key, startRevision: 1n } })));
  await client.put("k", 1);
  const notified = new Set<bigint>();
  while (notified.size < count) {
    const { watchId, events } = await watch.next();
    if (events.length > 0) notified.add(watchId);
  }
}

async function renew(target: Target, count: number): Promise<void> {
  const client = target.client();
  await concurrently(50, (index) => client.call(methods.leaseGrant, { ID: BigInt(index + 1), TTL: 600n }));
  target.member.signal("SIGSTOP");
  const renewals = client
    .open(methods.leaseKeepAlive)
    .send(times(count, (index) => ({ ID: BigInt(1 + (index % 50)) })));
  await sleep(1000 + count / 200);
  target.member.signal("SIGCONT");
  setTimeout(() => renewals.stream.destroy(), 120_000).unref();
  for (let index = 0; index < count; index++) if ((await renewals.next()).TTL <= 0n) throw new Error("a lease expired");
}

export const requestRows: readonly Row[] = [
  {
    name: "Request size",
    limit: 1.5 * MiB,
    sharedError: /request is too large|larger than max/,
    run: (target, bytes) => target.client().put("k", bytes),
  },
  {
    name: "Request size at the proxy",
    limit: 1.5 * MiB,
    hasProxy: true,
    sharedError: /larger than max/,
    run: (target, bytes) => target.client().put("k", bytes),
  },
  {
    name: "Operations in a transaction",
    limit: 128,
    sharedError: /too many operations/,
    run: (target, count) =>
      target.client().call(methods.txn, { success: times(count, () => ({ requestRange: { key } })) }),
  },
  {
    name: "Nested transactions",
    limit: 512,
    // The client's encoder is recursive.
    factors: [1.1],
    flags: ["--max-txn-ops=10000"],
    ownError: "too many operations",
    run(target, depth) {
      let request = {};
      for (let level = 0; level < depth; level++) request = { success: [{ requestTxn: request }] };
      return target.client().call({ ...methods.txn, response: methods.compact.response }, request);
    },
  },
  {
    name: "Keys in a transaction's ranges",
    limit: 4_000_000,
    // Upstream holds the whole response in memory.
    factors: [1.1],
    // Extends the request timeout.
    flags: ["--election-timeout=30000"],
    ownError: "too many keys in txn response",
    requiresOwnError: true,
    async run(target, count) {
      const client = target.client(1 << 30);
      client.receiveBytesMax = Infinity;
      const [ranges, batch] = [100, 100];
      for (let first = 0; first < count / ranges; first += batch) {
        const success = times(batch, (index) => ({ requestPut: { key: Buffer.from(`k${first + index}`) } }));
        await client.call(methods.txn, { success });
      }
      const written = { key: Buffer.from("written") };
      const success = [...times(ranges, () => ({ requestRange: all })), { requestPut: written }];
      try {
        // Decodes only the header.
        await client.call({ ...methods.txn, response: methods.compact.response }, { success });
      } finally {
        expect((await client.call(methods.range, written)).kvs).toHaveLength(1);
      }
    },
  },
  {
    name: "Lease TTL",
    limit: 9_000_000_000,
    sharedError: /too large lease TTL/,
    run: (target, seconds) => target.client().call(methods.leaseGrant, { TTL: BigInt(seconds) }),
  },
  {
    name: "Peer URLs in a request",
    limit: 16_384,
    ownError: "member URLs are invalid",
    run: (target, bytes) =>
      target.client().call(methods.memberAdd, { isLearner: true, peerURLs: [`unix://${"m".repeat(bytes)}:1`] }),
  },
  {
    name: "Passwords waiting to be hashed",
    limit: 1000,
    upstreamError: overloaded,
    async run(target, count) {
      const client = target.client();
      await client.call(methods.userAdd, { name: "user", password: "first" });
      const calls = await client.openMany(methods.userChangePassword, count);
      await concurrently(count, (index) => calls[index].finish({ name: "user", password: `${index}` }));
    },
  },
  {
    name: "MiB of concurrent reads on a connection",
    limit: 32,
    memoryLimit: smallMemoryLimit,
    async run(target, count) {
      const client = target.client();
      await client.put("k", MiB);
      await concurrently(count, () => client.call(methods.range, { key }));
    },
  },
  {
    name: "Concurrent puts of 1 MiB on a connection",
    limit: 32,
    memoryLimit: smallMemoryLimit,
    upstreamError: overloaded,
    async run(target, count) {
      const client = target.client();
      await concurrently(count, () => client.put("k", MiB));
    },
  },
  { name: "Large events for a slow watcher", limit: 4, isQuick: true, run: watchLargeEvents },
  { name: "Large events for a slow watcher at the proxy", limit: 16, hasProxy: true, run: watchLargeEvents },
  {
    name: "Watches with a token that a follower has not applied",
    limit: 100,
    isFollower: true,
    async run(target, count) {
      const [leader, follower] = [target.client(undefined, target.tcp(target.leader.port)), target.client()];
      const root = { name: "root", password: "password" };
      await follower.call(methods.userAdd, root);
      await follower.call(methods.userGrantRole, { user: "root", role: "root" });
      await follower.call(methods.authEnable, {});
      target.member.signal("SIGSTOP");
      const { token: first } = await leader.call(methods.authenticate, root);
      await concurrently(20, () =>
        leader.call(methods.put, { key: Buffer.from("lag"), value: Buffer.alloc(MiB) }, { token: first }),
      );
      const { token } = await leader.call(methods.authenticate, root);
      const watch = follower.open(methods.watch, { token }).send(times(count, () => ({ createRequest: { key } })));
      target.member.signal("SIGCONT");
      for (let index = 0; index < count; index++)
        expect(await watch.next()).toMatchObject({ created: true, canceled: false });
      await leader.call(methods.authDisable, {}, { token });
    },
  },
  { name: "Pending lease renewals at a follower", limit: 10_000, isFollower: true, run: renew },
  {
    name: "Concurrent small puts on a connection",
    limit: 5000,
    memoryLimit: smallMemoryLimit,
    // More calls would exceed the limit on open streams.
    factors: [1.1, 3],
    upstreamError: overloaded,
    async run(target, count) {
      const calls = await target.client().openMany(methods.put, count);
      await concurrently(count, (index) => calls[index].finish({ key, value: Buffer.alloc(6000) }));
    },
  },
  {
    name: "MiB of wide transactions on a connection",
    limit: 32,
    memoryLimit: smallMemoryLimit,
    ownError: "too many requests",
    documentedAs: "Waiting requests",
    flags: ["--max-txn-ops=4096"],
    async run(target, mebibytes) {
      const client = target.client();
      const failure = times(2048, () => ({ requestRange: { key: Buffer.alloc(512, 1) } }));
      await concurrently(mebibytes, () => client.call(methods.txn, { failure }));
    },
  },
  { name: "Unsynced watches", limit: 512, run: createWatches },
  {
    name: "Seconds for which a backup is not read",
    limit: 1,
    factors: [2, 35],
    flags: [`--quota-backend-bytes=${80 * MiB}`],
    async run(target, seconds) {
      const client = target.client();
      const overwrite = async (): Promise<void> => {
        await concurrently(2000, (index) => client.put(`k${index}`, 8000));
        await client.call(methods.compact, { revision: await client.put("k", 1), physical: true });
      };
      await overwrite();
      const snapshot = target.client().open(methods.snapshot).send([{}]);
      snapshot.stream.end();
      const blobs = [(await snapshot.next()).blob];
      await overwrite();
      await sleep(seconds * 1000);
      for await (const { blob } of snapshot.responses) blobs.push(blob);
      const file = Buffer.concat(blobs);
      expect(createHash("sha256").update(file.subarray(0, -32)).digest()).toEqual(file.subarray(-32));
    },
  },
  {
    name: "MiB of a response at the proxy, with concurrent calls",
    limit: 64,
    factors: [1.5],
    hasProxy: true,
    async run(target, count) {
      const client = target.client(1 << 30);
      client.receiveBytesMax = Infinity;
      await fill(client, count);
      const range = client.open(methods.range).send([all]);
      await new Promise((resolve) => range.stream.end().once("response", resolve));
      const [{ kvs }] = await Promise.all([range.next(), client.put("other", 1)]);
      expect(kvs.length).toBe(count);
    },
  },
  // Under load, upstream's proxy does not send all responses in time.
  {
    name: "Pending lease renewals at the proxy",
    limit: 100_000,
    hasProxy: true,
    upstreamError: /connection closed/,
    run: renew,
  },
  {
    name: "Seconds without a member at the proxy",
    limit: 5,
    hasProxy: true,
    async run(target, seconds) {
      await target.member.stop();
      const restart = sleep(seconds * 1000).then(() => target.startMember());
      const put = target.client().call(methods.put, { key }, { "grpc-timeout": "200S" });
      await concurrently(2, (index) => [restart, put][index]);
    },
  },
];
