/** Raft gets no more proposals than there is room for; the rest waits, in order, and is refused only beyond a limit. */
import { expect, test } from "vitest";
import type { RawNode } from "../../raft/raw-node.ts";
import { decodeRaftRequest, encodeRaftRequest } from "../../wire/hot/raft-request.ts";
import { decodeTxnRequest } from "../../wire/hot/txn-request.ts";
import { TxnRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { NONE } from "../../wire/raft/types.ts";
import { RequestIds } from "./ids.ts";
import { Proposals } from "./proposals.ts";

const kibibyte = 1024;

function fixture(room: number) {
  const handed: Uint8Array[] = [];
  const node = {
    lead: 1n,
    proposeBatch: (entries: readonly Uint8Array[]) => void handed.push(...entries),
  };
  const state = { room, wanted: 0, nowMs: 0 };
  const ids = new RequestIds(1n, 0);
  const proposals = new Proposals({
    ids,
    node: node as unknown as RawNode,
    now: () => state.nowMs,
    timeoutMs: 7_000,
    requestBytesMax: 2 << 20,
    queuedBytesMax: 256 << 20,
    room: () => state.room,
    onceRoom: () => state.wanted++,
  });
  const answers: (string | undefined)[] = [];
  const propose = (size: number, nowMs = 0): void =>
    proposals.propose("put", new Uint8Array(size), (error) => void answers.push(error?.reason), nowMs);
  return { ids, proposals, node, handed, state, answers, propose };
}

test("what there is no room for waits until there is", () => {
  const { proposals, handed, state, propose } = fixture(10 * kibibyte);
  for (let index = 0; index < 8; index++) propose(3 * kibibyte);
  proposals.flush();
  // The one that does not fit whole goes still: with less room than for one there would never be progress.
  expect(handed.length).toBe(4);
  expect(proposals.queuedBytes).toBeGreaterThan(12 * kibibyte);
  proposals.flush();
  expect([handed.length, state.wanted]).toEqual([4, 1]);
  state.room = 100 * kibibyte;
  proposals.roomMayBeThere();
  proposals.flush();
  expect([handed.length, proposals.queuedBytes]).toEqual([8, 0]);
});

test("no room at all holds everything back, and too much of it is refused", () => {
  const { proposals, handed, propose } = fixture(-1);
  for (let index = 0; index < 255; index++) propose(1 << 20);
  proposals.flush();
  expect(handed.length).toBe(0);
  expect(() => propose(2 << 20)).toThrow("etcdserver: request is too large");
  expect(() => {
    for (;;) propose(1 << 20);
  }).toThrow("etcdserver: too many requests");
});

test("one that waited too long for room ends as one that waited too long for its entry", () => {
  const { proposals, node, answers, propose } = fixture(0);
  propose(kibibyte);
  proposals.expire(7_000, () => "timeout");
  expect([answers, proposals.queuedBytes]).toEqual([["timeout"], 0]);
  node.lead = NONE;
  propose(kibibyte);
  proposals.expire(7_000, () => "timeout");
  expect(answers).toEqual(["timeout", "contextDeadlineExceeded"]);
});

test("what was answered counts as a success, what ran out of time does not", () => {
  const { ids, proposals, handed, state, propose } = fixture(10 * kibibyte);
  propose(0);
  propose(0);
  proposals.flush();
  state.nowMs = 3_000;
  const { id } = decodeRaftRequest(handed[0]);
  proposals.settle(ids.sequenceOfId(id), undefined, undefined);
  state.nowMs = 7_000;
  proposals.expire(7_000, () => "timeout");
  const seen = proposals.durations.distributions().map(({ labels, histogram: { count, sum } }) => [labels, count, sum]);
  expect(seen).toEqual([
    [{ type: "Put", success: "false" }, 1, 7],
    [{ type: "Put", success: "true" }, 1, 3],
  ]);
});

const txnBytes = TxnRequest.encode(
  TxnRequest.create({
    compare: [{ result: 0, target: 2, key: Buffer.from("key"), modRevision: 7n }],
    success: [{ requestPut: { key: Buffer.from("key"), value: Buffer.alloc(300, "v"), lease: 5n } }],
    failure: [{ requestRange: { key: Buffer.from("key") } }],
  }),
).finish();

test("a decoded transaction is found by its entry until that is answered, whoever sent it", () => {
  const { ids, proposals, handed } = fixture(1 << 20);
  const decoded = { kind: "txn", txn: decodeTxnRequest(txnBytes) } as const;
  for (const name of ["", "root", "u".repeat(200)]) {
    const username = { username: name, revision: 3 };
    proposals.propose("txn", txnBytes, () => undefined, 0, username, decoded);
  }
  proposals.flush();
  for (const entry of handed) expect(proposals.requestIn(entry)).toEqual(decodeRaftRequest(entry));
  proposals.settle(ids.sequenceOfId(decodeRaftRequest(handed[0]).id), undefined, undefined);
  expect(handed.map((entry) => proposals.requestIn(entry) === undefined)).toEqual([true, false, false]);
});

test("entries of others, of other kinds and torn ones hold nothing that was proposed here", () => {
  const { proposals, handed, propose } = fixture(1 << 20);
  proposals.propose("txn", txnBytes, () => undefined, 0, undefined, { kind: "txn", txn: decodeTxnRequest(txnBytes) });
  propose(10);
  proposals.flush();
  const [own, put] = handed;
  const other = encodeRaftRequest("txn", txnBytes, { id: 99n << 48n, username: "", authRevision: 0n });
  const user = encodeRaftRequest("authUserGet", txnBytes, { id: 5n, username: "", authRevision: 0n });
  for (const entry of [put, other, user, new Uint8Array(0)]) expect(proposals.requestIn(entry)).toBeUndefined();
  const idEnd = own.length - 1;
  for (let length = 0; length < idEnd; length++) expect(proposals.requestIn(own.subarray(0, length))).toBeUndefined();
});
