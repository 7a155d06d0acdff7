/** The kinds of call that can hold memory while their client stalls, and the data that they read. */
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { PutRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { put } from "../support/client.ts";

export interface Request {
  readonly path: string;
  readonly message: Uint8Array;
  /** Only half of the message is sent. */
  readonly isIncomplete?: boolean;
}

export interface CallKind {
  /** @param index - less than {@link callsMax}. */
  request(index: number): Request;
  /** Causes the response of a watch that has been created. */
  readonly trigger?: (client: Client, index: number) => Promise<unknown>;
  /** Runs when the calls have stalled. */
  readonly afterwards?: (client: Client) => Promise<unknown>;
}

export const callsMax = 32;
const largeBytes = 1_000_000;
const largeValue = Buffer.alloc(largeBytes, "v");

/** Each prefix is written by consecutive transactions, in this order. */
const prefixes = {
  small: { keys: 12_800, valueBytes: 200, keysPerTxn: 128 },
  medium: { keys: 200, valueBytes: 20_000, keysPerTxn: 1 },
  large: { keys: callsMax, valueBytes: largeBytes, keysPerTxn: 1 },
  /** Deleted in one revision, which is too large to hold in memory. */
  deleted: { keys: 5120, valueBytes: 1000, keysPerTxn: 128 },
};
type Prefix = keyof typeof prefixes;

const keyOf = (prefix: Prefix, index: number): Buffer => Buffer.from(`${prefix}/${String(index).padStart(80, "0")}`);
const rangeOf = (prefix: Prefix) => ({ key: Buffer.from(`${prefix}/`), rangeEnd: Buffer.from(`${prefix}0`) });
/** The values that are small enough for the row cache. */
export const cacheableKeys = { key: rangeOf("medium").key, rangeEnd: rangeOf("small").rangeEnd };

export async function fill(client: Client): Promise<void> {
  for (const prefix of Object.keys(prefixes) as Prefix[]) {
    const { keys, valueBytes, keysPerTxn } = prefixes[prefix];
    const value = largeValue.subarray(0, valueBytes);
    for (let first = 0; first < keys; first += keysPerTxn) {
      const success = Array.from({ length: keysPerTxn }, (_, at) => ({
        requestPut: PutRequest.create({ key: keyOf(prefix, first + at), value }),
      }));
      await client.call(methods.txn, { success });
    }
  }
  await client.call(methods.deleteRange, rangeOf("deleted"));
}

const deletionRevision = Object.values(prefixes).reduce((sum, { keys, keysPerTxn }) => sum + keys / keysPerTxn, 2);

function requestOf(name: "range" | "rangeStream" | "put" | "deleteRange" | "txn" | "watch", fields: object): Request {
  const { path, request } = methods[name] as unknown as typeof methods.range;
  return { path, message: request.encode(request.fromPartial(fields)).finish() };
}

const watch = (createRequest: object): Request => requestOf("watch", { createRequest });
const largeKey = (index: number) => ({ key: keyOf("large", index) });

/** Makes the readers of earlier revisions pin a view. */
async function compact(client: Client): Promise<void> {
  await client.call(methods.compact, { revision: BigInt(await put(client, "other", "")), physical: true });
}

export const callKinds = {
  "get of a large value": { request: (index) => requestOf("range", largeKey(index)) },
  "list of small values": { request: () => requestOf("range", rangeOf("small")) },
  "list of medium values": { request: () => requestOf("range", rangeOf("medium")) },
  "list of large values": { request: () => requestOf("range", { ...rangeOf("large"), limit: 4n }) },
  "list that is encoded at once": { request: () => requestOf("range", { ...rangeOf("medium"), limit: 24n }) },
  "list of keys": { request: () => requestOf("range", { ...rangeOf("small"), keysOnly: true }) },
  "list sorted by value": { request: () => requestOf("range", { ...rangeOf("medium"), sortOrder: 2, sortTarget: 4 }) },
  "transaction with ranges": {
    request: (index) =>
      requestOf("txn", { success: [{ requestRange: largeKey(index) }, { requestRange: rangeOf("small") }] }),
  },
  "transaction with a large compare": {
    request: (index) =>
      requestOf("txn", {
        compare: [{ ...largeKey(index), target: 3, value: largeValue }],
        success: [{ requestRange: rangeOf("medium") }],
      }),
  },
  "put with prev_kv": { request: (index) => requestOf("put", { ...largeKey(index), prevKv: true }) },
  "delete with prev_kv": { request: (index) => requestOf("deleteRange", { ...largeKey(index), prevKv: true }) },
  "RangeStream of small values": { request: () => requestOf("rangeStream", rangeOf("small")) },
  "RangeStream of large values": { request: () => requestOf("rangeStream", rangeOf("large")) },
  "RangeStream behind a compaction": {
    request: () => requestOf("rangeStream", rangeOf("large")),
    afterwards: compact,
  },
  "watch of new events": {
    request: (index) => watch({ ...largeKey(index), prevKv: true }),
    trigger: (client, index) => client.call(methods.deleteRange, largeKey(index)),
  },
  "watch of small values in history": { request: () => watch({ ...rangeOf("small"), startRevision: 1n }) },
  "watch of large values in history": { request: (index) => watch({ ...largeKey(index), startRevision: 1n }) },
  "watch of a large revision": {
    request: () => watch({ ...rangeOf("deleted"), startRevision: BigInt(deletionRevision), prevKv: true }),
  },
  snapshot: { request: () => ({ path: methods.snapshot.path, message: new Uint8Array(0) }) },
  "incomplete put": {
    request: (index) => ({ ...requestOf("put", { ...largeKey(index), value: largeValue }), isIncomplete: true }),
  },
} satisfies Record<string, CallKind>;
