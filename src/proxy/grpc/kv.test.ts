/** The proxy's KV service with scripted member responses. */
import { expect, test } from "vitest";
import { countIterationWork } from "../../../test/support/iteration-work.ts";
import type { UnaryCall, UnaryHandler } from "../../grpc/calls.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import { NodeClock } from "../../platform/node/clock.ts";
import { slicerOf } from "../../platform/slicer.ts";
import * as rpc from "../../wire/gen/etcdserverpb/rpc.ts";
import { KvProxy } from "./kv.ts";
import { Namespace } from "./namespace.ts";
import { RangeCache } from "./range-cache.ts";
import type { Upstream } from "./upstream.ts";

/** @param revisions - the header revisions of the successive responses. */
function createProxy(revisions: bigint[], { namespace = "", keepsOrder = false } = {}) {
  const handlers = new Map<string, UnaryHandler>();
  const sent: rpc.RangeRequest[] = [];
  const upstream: Pick<Upstream, "unary" | "endpoints"> = {
    endpoints: ["one", "two"],
    unary(_path, request) {
      sent.push(rpc.RangeRequest.decode(request));
      const header = { clusterId: 0n, memberId: 0n, raftTerm: 0n, revision: revisions.shift() ?? 0n };
      return Promise.resolve(rpc.RangeResponse.encode({ header, kvs: [], more: false, count: 0n }).finish());
    },
  };
  const proxy = new KvProxy(upstream, {
    namespace: namespace === "" ? undefined : new Namespace(Buffer.from(namespace)),
    keepsOrder,
    cache: new RangeCache(() => 0),
    slicer: slicerOf(new NodeClock()),
  });
  const server: Pick<GrpcServer, "unary"> = { unary: (path, handler) => void handlers.set(path, handler) };
  proxy.register(server);
  const range = (fields: Partial<rpc.RangeRequest>): Promise<bigint | string> =>
    new Promise((resolve) => {
      const call: Partial<UnaryCall> = {
        metadata: () => undefined,
        onCancel: () => undefined,
        hold: () => undefined,
        respond: (bytes) => resolve(rpc.RangeResponse.decode(bytes).header?.revision ?? 0n),
        fail: (_code, message) => resolve(message),
      };
      const bytes = rpc.RangeRequest.encode(rpc.RangeRequest.create(fields)).finish();
      handlers.get("/etcdserverpb.KV/Range")?.(call as UnaryCall, bytes);
    });
  return { range, sent };
}

const key = Buffer.from("k");

test("with ordering, a stale response is retried, and the read fails if all members are stale", async () => {
  const { range, sent } = createProxy([5n, 3n, 4n, 6n], { keepsOrder: true });
  expect(await range({ key })).toBe(5n);
  expect(await range({ key, limit: 1n })).toBe(6n);
  expect(sent).toHaveLength(4);
  expect(await range({ key, limit: 2n })).toMatch(/no cluster members have a revision higher/);
});

test("without ordering, a stale response is returned", async () => {
  const { range } = createProxy([5n, 3n]);
  expect(await range({ key })).toBe(5n);
  expect(await range({ key, limit: 1n })).toBe(3n);
});

test("only a serializable read is served from the cache", async () => {
  const { range, sent } = createProxy([5n, 6n, 7n]);
  expect(await range({ key })).toBe(5n);
  expect(await range({ key, serializable: true })).toBe(5n);
  expect(await range({ key })).toBe(6n);
  expect(await range({ key, serializable: true })).toBe(6n);
  expect(sent).toHaveLength(2);
});

test("an open range end becomes the end of the namespace", async () => {
  const { range, sent } = createProxy([1n], { namespace: "p/" });
  await range({ key, rangeEnd: Uint8Array.of(0) });
  expect(sent).toEqual([
    expect.objectContaining({ key: new Uint8Array(Buffer.from("p/k")), rangeEnd: new Uint8Array(Buffer.from("p0")) }),
  ]);
  expect(await range({ rangeEnd: Uint8Array.of(0) })).toBe("etcdserver: key is not provided");
});

test("the namespace is applied to a wide transaction and its response in slices", async () => {
  const many = <T>(item: T): T[] => Array.from({ length: 3000 }, () => item);
  const request = (key: Buffer): Uint8Array =>
    rpc.TxnRequest.encode(
      rpc.TxnRequest.create({
        compare: many({ key, version: 0n }),
        failure: many({ requestTxn: { success: [{ requestRange: { key } }] } }),
      }),
    ).finish();
  const response = (key: Buffer): Uint8Array =>
    rpc.TxnResponse.encode(
      rpc.TxnResponse.create({
        header: { revision: 3n },
        responses: [{ responseRange: { kvs: many({ key }), count: 3000n } }],
      }),
    ).finish();
  const clock = new NodeClock();
  const work = countIterationWork(clock);
  const unary = (_path: string, sent: Uint8Array): Promise<Uint8Array> => {
    expect(Buffer.compare(sent, request(Buffer.from("ns/k")))).toBe(0);
    return Promise.resolve(response(Buffer.from("ns/k")));
  };
  const options = {
    namespace: new Namespace(Buffer.from("ns/")),
    keepsOrder: false,
    cache: new RangeCache(() => 0),
    slicer: slicerOf(clock),
  };
  const handlers = new Map<string, UnaryHandler>();
  new KvProxy({ endpoints: [], unary }, options).register({
    unary: (path, handler) => void handlers.set(path, handler),
  });
  const received = await new Promise<Uint8Array>((respond, reject) => {
    const fail = (_code: number, message: string): void => reject(new Error(message));
    const call: Partial<UnaryCall> = {
      metadata: () => undefined,
      onCancel: () => undefined,
      hold: () => undefined,
      respond,
      fail,
    };
    handlers.get("/etcdserverpb.KV/Txn")?.(call as UnaryCall, request(Buffer.from("k")));
  });
  expect(Buffer.compare(received, response(Buffer.from("k")))).toBe(0);
  expect(work.max).toBeLessThan(work.total / 10);
});
