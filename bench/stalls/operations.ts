/** The operations whose cost grows with the data, the request or the number of clients. */
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../src/base/errors.ts";
import { methods } from "../../src/client/methods.ts";
import {
  Compare_CompareResult,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
} from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type { RunningCluster } from "../cluster.ts";
import { type Connection, frame } from "./connection.ts";
import { allKeys, type Dataset, keyAt, sharedLease, sharedRole } from "./datasets.ts";

interface Context {
  readonly cluster: RunningCluster;
  readonly leader: Connection;
  readonly count: number;
}

type Run = () => Promise<unknown>;

export interface Operation {
  readonly dataset: Dataset;
  readonly flags?: readonly string[];
  /** Does the unmeasured setup, and returns the function to measure. */
  prepare(context: Context): Run | Promise<Run>;
}

const smallPut = { key: Buffer.from("other"), value: Buffer.from("v") };
const tooLarge = /too many operations|larger than max|too large/;

export const operations: Readonly<Record<string, Operation>> = {
  "delete-range": {
    dataset: "keys",
    prepare: ({ leader }) => watched(leader, () => leader.call(methods.deleteRange, allKeys)),
  },
  "revoke-lease": {
    dataset: "keys-of-one-lease",
    prepare: ({ leader }) => watched(leader, () => leader.call(methods.leaseRevoke, { ID: sharedLease })),
  },
  // The put makes every member apply the transaction.
  "txn-range": single("keys", ({ leader }) =>
    leader.call(methods.txn, { success: [{ requestPut: smallPut }, { requestRange: allKeys }] }),
  ),
  "txn-compare": single("keys", ({ leader }) => {
    const compare = [{ ...allKeys, result: Compare_CompareResult.GREATER, version: 0n }];
    return leader.call(methods.txn, { compare, success: [{ requestPut: smallPut }] });
  }),
  "sorted-range": single("keys", ({ leader }) => {
    const order = { sortOrder: RangeRequest_SortOrder.DESCEND, sortTarget: RangeRequest_SortTarget.VALUE };
    return leader.call(methods.range, { ...allKeys, ...order });
  }),
  "fan-out": {
    dataset: "empty",
    async prepare({ leader, count }) {
      const request = frame(methods.watch, { createRequest: { key: smallPut.key } });
      const stream = leader.stream(methods.watch.path, Buffer.alloc(count * request.length, request));
      await stream.received(count);
      return () => Promise.all([leader.call(methods.put, smallPut), stream.received(2 * count)]);
    },
  },
  "watch-create": {
    dataset: "empty",
    prepare({ leader, count }) {
      const requests = watchRequests(count);
      return () => leader.stream(methods.watch.path, requests).received(count);
    },
  },
  "watch-teardown": {
    dataset: "empty",
    async prepare({ cluster, leader, count }) {
      await leader.stream(methods.watch.path, watchRequests(count)).received(count);
      return () => {
        leader.close();
        return untilMetric(cluster.metricsPorts[0], "etcd_debugging_mvcc_watcher_total", 0);
      };
    },
  },
  "lease-expiry": single("short-leases", ({ cluster, count }) =>
    untilMetric(cluster.metricsPorts[0], "etcd_mvcc_delete_total", count),
  ),
  "permission-change": single("permissions", ({ leader }) =>
    leader.call(methods.roleGrantPermission, { name: sharedRole, perm: { key: smallPut.key } }),
  ),
  compaction: single("overwritten-keys", ({ leader, count }) =>
    leader.call(methods.compact, { revision: BigInt(2 * count + 1), physical: true }),
  ),
  defragmentation: single("keys", ({ leader }) => leader.call(methods.defragment, {})),
  "snapshot-install": {
    dataset: "keys",
    flags: ["--snapshot-count=20", "--snapshot-catchup-entries=5"],
    async prepare({ cluster, leader }) {
      const restart = await cluster.stopMember(1);
      for (let index = 0; index < 150; index++) await leader.call(methods.put, smallPut);
      return restart;
    },
  },
  "json-encode": single("keys", ({ cluster }) => {
    const range = { key: allKeys.key.toString("base64"), range_end: allKeys.rangeEnd.toString("base64") };
    return post(cluster, "range", JSON.stringify(range));
  }),
  "json-decode": single("empty", ({ cluster, count }) =>
    rejected(post(cluster, "txn", `{"compare":[${"{},".repeat(count - 1)}{}]}`)),
  ),
  "protobuf-decode": single("empty", ({ leader, count }) =>
    rejected(leader.call(methods.txn, { compare: Array.from({ length: count }, () => ({})) })),
  ),
};

/** An operation without preparation. */
function single(dataset: Dataset, run: (context: Context) => Promise<unknown>): Operation {
  return { dataset, prepare: (context) => () => run(context) };
}

/** Adds one watcher of all keys, and waits for its events too. */
async function watched(leader: Connection, run: Run): Promise<Run> {
  const stream = leader.stream(
    methods.watch.path,
    frame(methods.watch, { createRequest: { ...allKeys, prevKv: true } }),
  );
  await stream.received(1);
  return () => Promise.all([run(), stream.received(2)]);
}

/** One watch for each of `count` keys. */
function watchRequests(count: number): Buffer {
  const first = frame(methods.watch, { createRequest: { key: keyAt(0) } });
  const requests = Buffer.alloc(count * first.length, first);
  const keyOffset = first.indexOf(keyAt(0));
  for (let index = 1; index < count; index++) requests.set(keyAt(index), index * first.length + keyOffset);
  return requests;
}

async function untilMetric(port: number, name: string, value: number): Promise<void> {
  for (;;) {
    const text = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text();
    if (Number(new RegExp(`^${name} (.*)`, "m").exec(text)?.[1]) === value) return;
    await sleep(200);
  }
}

async function post(cluster: RunningCluster, method: string, body: string): Promise<void> {
  const response = await fetch(`http://127.0.0.1:${cluster.ports[0]}/v3/kv/${method}`, { method: "POST", body });
  if (!response.ok) throw new Error(await response.text());
  await response.body?.pipeTo(new WritableStream());
}

async function rejected(call: Promise<unknown>): Promise<void> {
  const outcome = await call.then(() => "the oversized request was accepted", messageOf);
  if (!tooLarge.test(outcome)) throw new Error(outcome);
}
