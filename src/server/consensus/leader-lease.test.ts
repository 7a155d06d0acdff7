import { beforeEach, expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { createMessage, MessageType } from "../../wire/raft/types.ts";
import { LeaderLease } from "./leader-lease.ts";

let clock: ManualClock;
let wallAheadMs: number;
let node: { isLeader: boolean; term: number };
let reads: (() => void)[];
let lease: LeaderLease;

function leaseWith(times: { heartbeatIntervalMs: number; electionTimeoutMs: number }): LeaderLease {
  return new LeaderLease({
    ...times,
    node,
    clock: { monotonic: () => clock.monotonic(), now: () => clock.now() + wallAheadMs },
    confirm: (callback) => reads.push(callback),
  });
}

beforeEach(() => {
  clock = new ManualClock();
  clock.advance(5_000);
  wallAheadMs = 0;
  node = { isLeader: true, term: 7 };
  reads = [];
  lease = leaseWith({ heartbeatIntervalMs: 100, electionTimeoutMs: 1_000 });
});

function confirmAfter(ms: number): void {
  const round = lease.beginRound();
  clock.advance(ms);
  lease.confirmed(round);
}

test("the lease lasts three heartbeats from the start of a confirmed round, however late the confirmation", () => {
  expect(lease.isValid()).toBe(false);
  confirmAfter(200);
  expect(lease.isValid()).toBe(true);
  clock.advance(99);
  expect(lease.isValid()).toBe(true);
  clock.advance(1);
  expect(lease.isValid()).toBe(false);
  confirmAfter(300);
  expect(lease.isValid()).toBe(false);
});

test("the lease lasts at most half an election timeout", () => {
  lease = leaseWith({ heartbeatIntervalMs: 100, electionTimeoutMs: 500 });
  confirmAfter(0);
  clock.advance(249);
  expect(lease.isValid()).toBe(true);
  clock.advance(1);
  expect(lease.isValid()).toBe(false);
});

test("a late confirmation of an older round does not shorten the lease", () => {
  const older = lease.beginRound();
  clock.advance(100);
  confirmAfter(0);
  lease.confirmed(older);
  clock.advance(299);
  expect(lease.isValid()).toBe(true);
});

test("checking the lease starts one refresh at a time, before it expires", () => {
  confirmAfter(0);
  clock.advance(99);
  lease.isValid();
  expect(reads).toHaveLength(0);
  clock.advance(1);
  expect([lease.isValid(), lease.isValid()]).toEqual([true, true]);
  expect(reads).toHaveLength(1);
  reads[0]();
  lease.isValid();
  expect(reads).toHaveLength(2);
});

test("a round is ignored in another term, or if this member was not the leader when it began", () => {
  confirmAfter(0);
  node.term = 8;
  expect(lease.isValid()).toBe(false);
  node.term = 7;
  node.isLeader = false;
  expect(lease.isValid()).toBe(false);
  const asFollower = lease.beginRound();
  clock.advance(400);
  node.isLeader = true;
  lease.confirmed(asFollower);
  expect(lease.isValid()).toBe(false);
  const before = lease.beginRound();
  node.term = 9;
  lease.confirmed(before);
  expect(lease.isValid()).toBe(false);
});

test("a configuration change invalidates the lease until a later round is confirmed", () => {
  confirmAfter(0);
  const before = lease.beginRound();
  lease.configurationChanged();
  expect(lease.isValid()).toBe(false);
  lease.confirmed(before);
  expect(lease.isValid()).toBe(false);
  clock.advance(1);
  confirmAfter(1);
  expect(lease.isValid()).toBe(true);
});

test("after MsgTimeoutNow the lease is invalid for the rest of the term", () => {
  confirmAfter(0);
  const timeoutNow = createMessage(MessageType.TimeoutNow, 2n);
  timeoutNow.term = 7;
  const append = createMessage(MessageType.App, 3n);
  append.term = 7;
  lease.sending([append]);
  expect(lease.isValid()).toBe(true);
  lease.sending([append, timeoutNow]);
  expect(lease.isValid()).toBe(false);
  confirmAfter(1);
  expect(lease.isValid()).toBe(false);
  node.term = 9;
  confirmAfter(1);
  expect(lease.isValid()).toBe(true);
});

test("the lease expires by the wall clock if a suspend has stopped the monotonic clock", () => {
  confirmAfter(0);
  wallAheadMs = 300;
  expect(lease.isValid()).toBe(false);
  confirmAfter(0);
  wallAheadMs = -10_000;
  expect(lease.isValid()).toBe(true);
  clock.advance(300);
  expect(lease.isValid()).toBe(false);
});
