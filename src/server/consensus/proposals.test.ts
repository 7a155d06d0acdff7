/**
 * Raft receives only as many proposals as there is capacity for. The rest wait in order, and are rejected only beyond a
 * limit.
 */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { RaftError } from "../../raft/errors.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { EtcdError } from "../../wire/errors.ts";
import { decodeRaftRequest, encodeRaftRequest } from "../../wire/hot/raft-request.ts";
import { ConfChangeType, NONE } from "../../wire/raft/types.ts";
import { noCall } from "../contract/member.ts";
import { RequestIds } from "./ids.ts";
import { Proposals } from "./proposals.ts";

const kibibyte = 1024;

function fixture(capacity: number) {
  const submitted: Uint8Array[] = [];
  const node = {
    lead: 1n,
    term: 2,
    isLeader: true,
    proposeBatch: (entries: readonly Uint8Array[]) => void submitted.push(...entries),
  };
  const state = { capacity, waits: 0, nowMs: 0 };
  const ids = new RequestIds(1n, 0);
  const proposals = new Proposals({
    reachesLeader: () => node.lead !== NONE,
    canBind: () => true,
    ids,
    node: node as unknown as RawNode,
    now: () => state.nowMs,
    timeoutMs: 7_000,
    electionTimeoutMs: 1_000,
    requestBytesMax: 2 << 20,
    queuedBytesMax: 256 << 20,
    capacity: () => state.capacity,
    waitForCapacity: () => state.waits++,
  });
  const outcomes: (string | undefined)[] = [];
  const propose = (size: number, nowMs = 0): void =>
    proposals.propose("put", new Uint8Array(size), (error) => void outcomes.push(error?.reason), nowMs, noCall);
  return { ids, proposals, node, submitted, state, outcomes, propose };
}

test("proposals that exceed the capacity wait until it is available", () => {
  const { proposals, submitted, state, propose } = fixture(10 * kibibyte);
  for (let index = 0; index < 8; index++) propose(3 * kibibyte);
  proposals.flush();
  // The proposal that fits only partly is submitted too. Otherwise a proposal larger than the capacity would never
  // progress.
  expect(submitted.length).toBe(4);
  expect(proposals.queuedBytes).toBeGreaterThan(12 * kibibyte);
  proposals.flush();
  expect([submitted.length, state.waits]).toEqual([4, 1]);
  state.capacity = 100 * kibibyte;
  proposals.resumeFlush();
  proposals.flush();
  expect([submitted.length, proposals.queuedBytes]).toEqual([8, 0]);
});

test("without capacity all proposals stay queued, and those beyond the queue limit are rejected", () => {
  const { proposals, submitted, propose } = fixture(-1);
  for (let index = 0; index < 255; index++) propose(1 << 20);
  proposals.flush();
  expect(submitted.length).toBe(0);
  expect(() => propose(2 << 20)).toThrow("etcdserver: request is too large");
  expect(() => {
    for (;;) propose(1 << 20);
  }).toThrow("etcdserver: too many requests");
});

test("a queued proposal fails with timeout, or with a deadline error if there is no leader", () => {
  const { proposals, node, outcomes, propose } = fixture(0);
  propose(kibibyte);
  proposals.expire(7_000, () => "timeout");
  expect([outcomes, proposals.queuedBytes]).toEqual([["timeout"], 0]);
  node.lead = NONE;
  propose(kibibyte);
  proposals.expire(7_000, () => "timeout");
  expect(outcomes).toEqual(["timeout", "contextDeadlineExceeded"]);
});

test("the latency histogram counts applied proposals as successes and timeouts as failures", () => {
  const { ids, proposals, submitted, state, propose } = fixture(10 * kibibyte);
  propose(0);
  propose(0);
  proposals.flush();
  state.nowMs = 3_000;
  const { id } = decodeRaftRequest(submitted[0]);
  proposals.settle(ids.sequenceOfId(id), undefined, undefined);
  state.nowMs = 7_000;
  proposals.expire(7_000, () => "timeout");
  const seen = proposals.durations.distributions().map(({ labels, histogram: { count, sum } }) => [labels, count, sum]);
  expect(seen).toEqual([
    [{ type: "Put", success: "false" }, 1, 7],
    [{ type: "Put", success: "true" }, 1, 3],
  ]);
});

test("an entry with a pending ID has a waiter only if its bytes are the proposal's", () => {
  const { ids, proposals, submitted, propose } = fixture(1 << 20);
  propose(10);
  proposals.flush();
  const [own] = submitted;
  const header = { id: ids.toBigInt(0), username: "", authRevision: 0n };
  const { id } = header;
  const sequence = proposals.waiterOf(id, Uint8Array.from(own));
  expect(sequence).toBe(0);
  const others = [
    encodeRaftRequest("put", new Uint8Array(10).fill(1), header),
    encodeRaftRequest("deleteRange", new Uint8Array(10), header),
    encodeRaftRequest("put", new Uint8Array(10), { ...header, username: "other" }),
  ];
  expect(others.map((entry) => proposals.waiterOf(id, entry))).toEqual([-1, -1, -1]);
  proposals.settle(sequence, undefined, undefined);
  expect(proposals.waiterOf(id, own)).toBe(-1);
});

test("a leader's decision does not wait for the write buffer", () => {
  const { proposals, submitted, propose } = fixture(0);
  propose(kibibyte);
  proposals.proposeAsLeader("leaseRevoke", new Uint8Array(0), () => undefined, 0);
  proposals.flush();
  expect(submitted.map((entry) => decodeRaftRequest(entry).kind)).toEqual(["leaseRevoke"]);
});

test.each([
  ["follows another leader", { lead: 2n, term: 3, isLeader: false }],
  ["steps down within the term", { lead: NONE, isLeader: false }],
  ["is elected again", { term: 4 }],
])("decisions that a leadership transfer delayed fail when the member %s", (_, later) => {
  const { proposals, node, submitted, outcomes } = fixture(1 << 20);
  const { proposeBatch } = node;
  node.proposeBatch = () => {
    throw new RaftError("proposalDropped");
  };
  const record = (error: EtcdError | undefined): void => void outcomes.push(error?.reason);
  proposals.proposeAsLeader("leaseRevoke", new Uint8Array(0), record, 0);
  proposals.proposeConfChange(
    { type: ConfChangeType.AddNode, nodeId: 5n, context: new Uint8Array(0) },
    record,
    0,
    noCall,
    true,
  );
  proposals.flush();
  expect(outcomes).toEqual([]);
  Object.assign(node, later, { proposeBatch });
  proposals.flush();
  expect([outcomes, submitted, proposals.count]).toEqual([["notLeader", "notLeader"], [], 0]);
});

test("the proposal of a cancelled call leaves the queue, unless it was already submitted to Raft", () => {
  const { proposals, submitted, state, outcomes, propose } = fixture(1);
  const owner = { cancelled: false };
  for (let index = 0; index < 2; index++) {
    proposals.propose("put", new Uint8Array(kibibyte), (error) => void outcomes.push(error?.reason), 0, owner);
  }
  propose(3 * kibibyte);
  proposals.flush();
  owner.cancelled = true;
  proposals.expire(1, () => "timeout");
  expect([outcomes, proposals.count]).toEqual([["contextCanceled"], 2]);
  state.capacity = 100 * kibibyte;
  proposals.flush();
  expect([submitted.length, proposals.queuedBytes]).toEqual([2, 0]);
});

type Fixture = ReturnType<typeof fixture>;

test.each<[string, number, (given: Fixture) => unknown]>([
  ["nothing else happened", 2, () => undefined],
  ["it was presumed lost", 2, ({ proposals }) => proposals.releaseIfStalled(0)],
  ["a snapshot was installed", 1, ({ proposals }) => proposals.entriesSkipped()],
  ["its deadline has passed", 1, ({ state }) => (state.nowMs = 7_000)],
  [
    "it is applied but not settled",
    1,
    ({ proposals, submitted: [entry] }) => proposals.waiterOf(decodeRaftRequest(entry).id, entry),
  ],
])("when a later term is applied and %s, a proposal has %i submissions and keeps its deadline", (_, count, happen) => {
  const given = fixture(Infinity);
  const { proposals, node, submitted, outcomes, propose } = given;
  node.isLeader = false;
  propose(0);
  proposals.flush();
  node.term = 3;
  proposals.termApplied(2);
  proposals.flush();
  expect(submitted.length).toBe(1);
  happen(given);
  proposals.termApplied(3);
  proposals.flush();
  expect([submitted.length, proposals.pendingBytes]).toEqual([count, (count - 1) * submitted[0].length]);
  proposals.expire(7_000, () => "timeout");
  expect([outcomes, proposals.pendingBytes]).toEqual([["timeout"], 0]);
});

test("whatever is lost, cancelled or skipped, proposals are applied at most once and in their order", async () => {
  const steps = [
    "propose",
    "propose",
    "flush",
    "flush",
    "lose",
    "elect",
    "apply",
    "apply",
    "install",
    "cancel",
  ] as const;
  let repeats = 0;
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...steps), { minLength: 40, maxLength: 80 }), (plan) => {
      const { proposals, node, submitted } = fixture(Infinity);
      const owners: { cancelled: boolean }[] = [];
      const log: { readonly term: number; readonly entry?: Uint8Array }[] = [];
      const seen = new Set<Uint8Array>();
      let applied = 0;
      const run: Record<(typeof steps)[number], () => void> = {
        propose() {
          const owner = { cancelled: false, deadline: owners.length % 3 === 0 ? undefined : 7_000 };
          proposals.propose("put", Uint8Array.of(0x0a, 1, owners.push(owner) - 1), () => undefined, 0, owner);
        },
        flush() {
          proposals.flush();
          for (const entry of submitted.splice(0)) {
            expect(owners[numberOf(entry)].cancelled).toBe(false);
            if (seen.has(entry)) repeats++;
            seen.add(entry);
            log.push({ term: node.term, entry });
          }
        },
        lose: () => void (log.length > applied && log.at(-1)?.entry !== undefined && log.pop()),
        elect: () => void log.push({ term: ++node.term }),
        apply() {
          if (applied === log.length) return;
          const { term, entry } = log[applied++];
          if (entry !== undefined)
            proposals.settle(proposals.waiterOf(decodeRaftRequest(entry).id, entry), undefined, undefined);
          proposals.termApplied(term);
        },
        install() {
          proposals.entriesSkipped();
          applied = log.length;
        },
        cancel: () => void Object.assign(owners.at(-1) ?? {}, { cancelled: true }),
      };
      for (const step of plan) run[step]();
      const numbers = log.flatMap(({ entry }) => (entry === undefined ? [] : [numberOf(entry)]));
      expect(numbers).toEqual([...new Set(numbers)].toSorted((one, other) => one - other));
      for (const step of ["elect", ...log.map(() => "apply" as const), "flush"] as const) run[step]();
      expect(proposals.queuedBytes).toBe(0);
    }),
    { numRuns: 500 },
  );
  expect(repeats).toBeGreaterThan(50);
});

function numberOf(entry: Uint8Array): number {
  const request = decodeRaftRequest(entry);
  return request.kind === "put" ? request.put.key[0] : -1;
}

test.each([
  { isLeader: false, deadline: undefined, ageMs: 1_999, count: 2 },
  { isLeader: false, deadline: undefined, ageMs: 2_000, count: 1 },
  { isLeader: true, deadline: undefined, ageMs: 0, count: 1 },
  { isLeader: true, deadline: 10_000, ageMs: 6_999, count: 2 },
  { isLeader: false, deadline: 10_000, ageMs: 7_000, count: 1 },
])("a proposal is repeated late only if its call has a deadline: %j", ({ isLeader, deadline, ageMs, count }) => {
  const { proposals, node, submitted, state } = fixture(Infinity);
  node.isLeader = isLeader;
  proposals.propose("put", new Uint8Array(), () => undefined, 0, { cancelled: false, deadline });
  proposals.flush();
  state.nowMs = ageMs;
  proposals.termApplied(++node.term);
  proposals.flush();
  expect(submitted.length).toBe(count);
});

test("a leader's decision is never repeated", () => {
  const { proposals, node, submitted } = fixture(Infinity);
  proposals.proposeAsLeader("leaseRevoke", new Uint8Array(), () => undefined, 0);
  proposals.flush();
  proposals.termApplied(++node.term);
  proposals.flush();
  expect([submitted.length, proposals.pendingBytes]).toEqual([1, 0]);
});

test("a proposal that was cancelled just before the leader returned is not submitted", () => {
  const { proposals, node, submitted } = fixture(Infinity);
  node.lead = NONE;
  proposals.propose("put", new Uint8Array(), () => undefined, 0, { cancelled: true });
  proposals.flush();
  node.lead = 1n;
  proposals.flush();
  expect([submitted, proposals.count]).toEqual([[], 0]);
});
