import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { countIterationWork } from "../../../test/support/iteration-work.ts";
import { call, put, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { messageOf } from "../../base/errors.ts";
import { runToCompletion, WorkMeter } from "../../base/steps.ts";
import { methods } from "../../client/methods.ts";
import { type DeepPartial, type RequestOp, TxnRequest, WatchRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { decodeTxnRequest } from "../../wire/hot/txn-request.ts";
import { messageType } from "../../wire/message-type.ts";
import { normalizeRequest } from "../../wire/wide-request.ts";
import { checkTxn, decodeCheckedTxn } from "./txn-check.ts";

type Op = DeepPartial<RequestOp>;

const iterationUnitsMax = 10_000;
const key = (name: string | number): Buffer => Buffer.from(String(name));
const repeated = (hex: string, count: number): Buffer => Buffer.from(hex.repeat(count), "hex");
const encode = (txn: DeepPartial<TxnRequest>): Uint8Array => TxnRequest.encode(TxnRequest.fromPartial(txn)).finish();
const list = <T>(length: number, item: (index: number) => T): T[] => Array.from({ length }, (_, index) => item(index));

/** `width ** levels` operations. */
function nested(width: number, levels: number, leaf: (index: number) => Op, base = 0): Op[] {
  return list(width, (index) =>
    levels === 1
      ? leaf(base + index)
      : { requestTxn: { success: nested(width, levels - 1, leaf, (base + index) * width) } },
  );
}

test.each([
  ["compares", methods.txn, repeated("0a00", 200_000), "too many operations"],
  [
    "nested operations",
    methods.txn,
    encode({ success: [{ requestTxn: { failure: list(20_000, () => ({})) } }] }),
    "too many operations",
  ],
  ["compares and a truncated end", methods.txn, repeated("0a00", 200_000).subarray(0, -1), "unexpected EOF"],
  ["peer URLs", methods.memberAdd, repeated("0a00", 200_000), "given member URLs are invalid"],
  ["overwritten keys", methods.put, repeated("0a016b", 200_000), "accepted"],
  ["unknown fields", methods.leaseGrant, repeated("7800", 200_000), "accepted"],
] as const)("a request with very many %s is decoded in slices", async (_name, { path }, bytes, outcome) => {
  const running = await ServiceMember.start();
  const work = countIterationWork(running.platform.clock);
  const response = running.connect().client.unary(path, bytes);
  expect(await running.run(response.then(() => "accepted", messageOf))).toContain(outcome);
  expect(work.total).toBeGreaterThan(iterationUnitsMax);
  expect(work.max).toBeLessThan(iterationUnitsMax);
});

test("a peer URL of a megabyte is rejected", async () => {
  const running = await ServiceMember.start();
  const request = { ID: 1n, peerURLs: [`http://${"a".repeat(1 << 20)}:2380`] };
  await expect(running.run(call(running.connect().client, methods.memberUpdate, request))).rejects.toThrow(
    "URLs are invalid",
  );
});

test("a valid wide transaction is checked and applied in slices", async () => {
  const running = await ServiceMember.start();
  const work = countIterationWork(running.platform.clock);
  const leaf = (index: number): Op =>
    index % 2 === 0 ? { requestPut: { key: key(index) } } : { requestDeleteRange: { key: key(index) } };
  await running.run(call(running.connect().client, methods.txn, { success: nested(20, 3, leaf) }));
  expect(running.member.store.keyCount).toBe(4000);
  expect(work.max).toBeLessThan(iterationUnitsMax);
});

test("a wide stream request keeps its meaning and its place in the stream", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  const stream = new TypedStream(client, methods.watch);
  const wide = WatchRequest.create({
    createRequest: { key: key("k"), watchId: 5n, filters: list(50_000, (index) => index as 0 | 1) },
  });
  stream.send(wide);
  stream.send({ createRequest: { key: key("k"), watchId: 6n } });
  for (const watchId of [5n, 6n]) expect(await running.run(stream.next())).toMatchObject({ created: true, watchId });
  await running.run(put(client, "k", "v"));
  expect(running.services.hub.eventsDelivered).toBe(1);
  const steps = normalizeRequest(
    messageType("etcdserverpb.WatchRequest"),
    WatchRequest.encode(wide).finish(),
    new WorkMeter(),
  );
  expect(WatchRequest.decode(runToCompletion(steps)).createRequest?.filters).toEqual([0, 1]);
});

function transactions(names: readonly string[]): fc.Arbitrary<DeepPartial<TxnRequest>> {
  const name = fc.constantFrom(...names).map(key);
  const rangeEnd = fc.constantFrom("", "", "\0", ...names).map(key);
  return fc.letrec<{ txn: DeepPartial<TxnRequest>; op: Op }>((tie) => ({
    txn: fc.record({
      compare: fc.array(fc.record({ key: name, version: fc.bigInt(-1n, 1n) }), { maxLength: 2 }),
      success: fc.array(tie("op"), { maxLength: 3 }),
      failure: fc.array(tie("op"), { maxLength: 2 }),
    }),
    op: fc.oneof(
      { maxDepth: 3, depthSize: "xlarge" },
      fc.record({ requestPut: fc.record({ key: name }) }),
      fc.record({ requestDeleteRange: fc.record({ key: name, rangeEnd }) }),
      fc.record({ requestTxn: tie("txn") }),
    ),
  })).txn;
}

function outcomeOf(run: () => unknown): unknown {
  try {
    return run();
  } catch (error) {
    return messageOf(error);
  }
}

test("decoding in steps gives the same request or the same error as decoding first and checking afterwards", async () => {
  const txn = transactions(["", ..."abcdefghijklmnopqrstuvwxyz".split("")]);
  await fc.assert(
    fc.property(txn, txn, fc.integer({ min: 2, max: 12 }), (first, second, opsMax) => {
      // Concatenation interleaves the lists.
      const bytes = new Uint8Array(Buffer.concat([encode(first), repeated("7801", 1), encode(second)]));
      const meter = new WorkMeter(1);
      const normalized = runToCompletion(normalizeRequest(messageType("etcdserverpb.TxnRequest"), bytes, meter));
      expect(normalized).toEqual(TxnRequest.encode(TxnRequest.decode(bytes)).finish());
      const expected = outcomeOf(() => checkTxn(decodeTxnRequest(bytes), opsMax)) ?? decodeTxnRequest(bytes);
      expect(outcomeOf(() => runToCompletion(decodeCheckedTxn(normalized, opsMax, meter)))).toEqual(expected);
    }),
  );
});

/** The quadratic reference model. @returns the writes of the list, and throws at a conflict. */
function writesOf(ops: readonly Op[] = []): Op[] {
  const seen = ops.filter((op) => op.requestDeleteRange !== undefined);
  const add = (writes: readonly Op[]): void => {
    for (const { requestPut: put } of writes) {
      for (const { requestPut, requestDeleteRange } of put === undefined ? [] : seen) {
        const [name, start, end] = [
          put?.key,
          (requestPut ?? requestDeleteRange)?.key,
          requestDeleteRange?.rangeEnd ?? "",
        ].map(String);
        if (end === "" ? name === start : start <= name && name < end)
          throw new Error("etcdserver: duplicate key given in txn request");
      }
    }
    seen.push(...writes);
  };
  for (const { requestTxn: txn } of ops)
    if (txn !== undefined) add([...writesOf(txn.success), ...writesOf(txn.failure)]);
  for (const op of ops) if (op.requestPut !== undefined) add([op]);
  return seen;
}

test("overlapping writes are rejected by etcd's rule", async () => {
  await fc.assert(
    fc.property(transactions("abcdef".split("")), ({ success = [] }) => {
      const actual = outcomeOf(() => checkTxn(decodeTxnRequest(encode({ success })), 128));
      expect(actual).toBe(outcomeOf(() => void writesOf(success)));
    }),
    { numRuns: fullOr(1500, 300) },
  );
});
