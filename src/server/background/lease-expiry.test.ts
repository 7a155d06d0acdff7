import { runToCompletion } from "../../base/steps.ts";
import { failpointsOff } from "../../base/failpoints.ts";
import { beforeEach, expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { MemoryBackend } from "../../../test/support/memory-backend.ts";
import { Lessor } from "../../lease/lessor.ts";
import { Store } from "../../mvcc/store.ts";
import { createStderrLogger } from "../../platform/node/index.ts";
import { EtcdError } from "../../wire/errors.ts";
import { LeaseCheckpointRequest, LeaseRevokeRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { LeaseExpiry } from "./lease-expiry.ts";
import type { ProposalCallback, ReadCallback } from "../contract/member.ts";

interface Proposed {
  readonly kind: string;
  readonly request: Uint8Array;
  readonly callback: ProposalCallback;
}

let clock: ManualClock;
let lessor: Lessor;
let proposed: Proposed[];
let expiry: LeaseExpiry;
let isConfirmed: boolean;
let hasLease: boolean;
let isCaughtUp: boolean;
let fastKeepAlive: boolean;
let catchUps: (() => void)[];
let confirmations: number;
let regranted: Set<bigint>;
let whileConfirming: () => void;
let forwarded: bigint[];
let handleForwarded: (renewLocally: () => Promise<number>) => Promise<number>;

beforeEach(() => {
  clock = new ManualClock();
  const backend = new MemoryBackend();
  lessor = Lessor.open(backend, {
    minTtlSeconds: 2,
    persistCheckpoints: true,
    checkpointIntervalMs: 300_000,
    expiredRetryMs: 7_000,
  });
  Store.open(backend, lessor);
  proposed = [];
  isConfirmed = true;
  hasLease = false;
  isCaughtUp = true;
  fastKeepAlive = true;
  catchUps = [];
  confirmations = 0;
  regranted = new Set();
  whileConfirming = () => undefined;
  forwarded = [];
  handleForwarded = () => Promise.resolve(77);
  const confirm = (callback: ReadCallback): void => {
    confirmations++;
    whileConfirming();
    callback(isConfirmed ? undefined : new EtcdError("timeout"));
  };
  expiry = new LeaseExpiry({
    lessor,
    clock,
    log: createStderrLogger("fatal"),
    checkpoints: true,
    failpoints: failpointsOff,
    forward: (id, renewLocally) => {
      forwarded.push(id);
      return handleForwarded(renewLocally);
    },
    propose: (kind, request, callback) => void proposed.push({ kind, request, callback }),
    unappliedGrants: { has: (id) => regranted.has(id) },
    hasLeaderLease: () => hasLease,
    get fastKeepAlive() {
      return fastKeepAlive;
    },
    isCaughtUp: () => isCaughtUp,
    whenApplied: () => new Promise((resolve) => catchUps.push(resolve)),
    readIndex: confirm,
    confirmLeader: confirm,
  });
});

const grant = (id: bigint, ttlSeconds: number): unknown => lessor.grant(id, ttlSeconds, clock.monotonic());
const revoked = (): bigint[] => proposed.map(({ request }) => LeaseRevokeRequest.decode(request).ID);

/** Simulates applying the entry. */
function applyRevoke(entry: Proposed): void {
  runToCompletion(lessor.revoke(LeaseRevokeRequest.decode(entry.request).ID));
  entry.callback(undefined, undefined);
}

function renew(id: bigint): { outcome: string | number | undefined } {
  const state: { outcome: string | number | undefined } = { outcome: undefined };
  expiry.renew(id, (error, ttl) => (state.outcome = error?.reason ?? ttl));
  return state;
}

test("an expired lease is not revoked if leadership is lost and regained during the ReadIndex", () => {
  lessor.promote(0, clock.monotonic());
  grant(1n, 10);
  whileConfirming = () => {
    whileConfirming = () => undefined;
    lessor.demote();
    lessor.promote(1_000, clock.monotonic()); // Resets every lease to its full TTL.
  };
  clock.advance(10_500);
  expect(revoked()).toEqual([]);
  expect(lessor.remainingSeconds(1n, clock.monotonic())).toBeGreaterThan(9);
});

test("only the primary revokes, and only after confirming its leadership", () => {
  grant(1n, 10);
  clock.advance(60_000);
  expect(proposed).toEqual([]);
  lessor.promote(1_000, clock.monotonic());
  isConfirmed = false;
  clock.advance(12_000);
  expect(proposed).toEqual([]);
  isConfirmed = true;
  clock.advance(7_500);
  expect(revoked()).toEqual([1n]);
  applyRevoke(proposed[0]);
  expect(expiry.expired).toBe(1);
  expect(lessor.leaseCount).toBe(0);
});

test("revocations are limited by a window, not by a rate", () => {
  const count = 5000;
  for (let id = 1n; id <= count; id++) grant(id, 2);
  lessor.promote(0, clock.monotonic());
  clock.advance(2_000);
  expect(proposed).toHaveLength(512);
  let inFlightMax = 0;
  for (let done = 0; done < proposed.length; done++) {
    inFlightMax = Math.max(inFlightMax, proposed.length - done);
    applyRevoke(proposed[done]);
  }
  expect([inFlightMax, expiry.expired, lessor.leaseCount]).toEqual([512, count, 0]);
  // Leadership is confirmed before each batch.
  expect(confirmations).toBe(3);
});

test("fewer revocations are in flight when leases have many keys", () => {
  lessor.promote(0, clock.monotonic());
  for (let id = 1; id <= 40; id++) {
    grant(BigInt(id), 2);
    for (let key = 0; key < 300; key++) lessor.attach(BigInt(id), id * 300 + key);
  }
  clock.advance(2_500);
  expect(proposed).toHaveLength(16);
});

test("due checkpoints are proposed one entry after another", () => {
  lessor.promote(0, clock.monotonic());
  for (let id = 1n; id <= 2500n; id++) grant(id, 1_000);
  clock.advance(300_000);
  for (const { callback } of proposed) {
    callback(undefined, undefined);
    clock.advance(0);
  }
  const sizes = proposed.map(({ request }) => LeaseCheckpointRequest.decode(request).checkpoints.length);
  expect(sizes).toEqual([1000, 1000, 500]);
});

test("a failed revocation is retried after a delay", () => {
  lessor.promote(1_000, clock.monotonic());
  grant(1n, 2);
  clock.advance(2_500);
  proposed[0].callback(new EtcdError("timeout"), undefined);
  clock.advance(5_000);
  expect(proposed).toHaveLength(1);
  clock.advance(3_000);
  expect(revoked()).toEqual([1n, 1n]);
});

test("a renewal of an expired lease waits for its revocation, then fails with leaseNotFound", () => {
  lessor.promote(1_000, clock.monotonic());
  grant(1n, 2);
  clock.advance(2_500);
  const late = renew(1n);
  expect(late.outcome).toBeUndefined();
  applyRevoke(proposed[0]);
  clock.advance(0);
  expect(late.outcome).toBe("leaseNotFound");
});

test("a non-primary forwards a renewal, and renews locally if it becomes the primary meanwhile", async () => {
  grant(1n, 10);
  const remote = renew(1n);
  await Promise.resolve();
  expect([remote.outcome, forwarded]).toEqual([77, [1n]]);
  handleForwarded = (renewLocally) => {
    lessor.promote(1_000, clock.monotonic());
    return renewLocally();
  };
  const local = renew(1n);
  await new Promise(setImmediate);
  expect(local.outcome).toBe(10);
  lessor.demote();
  handleForwarded = () => Promise.reject(new EtcdError("noLeader"));
  const leaderless = renew(1n);
  await new Promise(setImmediate);
  expect(leaderless.outcome).toBe("noLeader");
  expiry.stop();
  expect(renew(1n).outcome).toBe("stopped");
});

test("a primary that cannot confirm its leadership does not renew", async () => {
  lessor.promote(1_000, clock.monotonic());
  grant(1n, 10);
  isConfirmed = false;
  clock.advance(4_000);
  expect(renew(1n).outcome).toBe("notPrimaryLessor");
  expect(lessor.remainingSeconds(1n, clock.monotonic())).toBe(6);
  whileConfirming = () => lessor.demote();
  const redirected = renew(1n);
  await Promise.resolve();
  expect([redirected.outcome, forwarded]).toEqual([77, [1n]]);
});

test("a primary with a valid leader lease renews synchronously, without contacting a quorum", () => {
  grant(1n, 10);
  hasLease = true;
  expect(expiry.tryRenew(1n)).toBeUndefined();
  lessor.promote(1_000, clock.monotonic());
  clock.advance(4_000);
  expect([expiry.tryRenew(1n), expiry.tryRenew(2n)]).toEqual([10, 0]);
  expect(lessor.remainingSeconds(1n, clock.monotonic())).toBe(10);
  expiry.renewForPeer(1n, (error, ttl) => expect(error?.reason ?? ttl).toBe(10));
  expect(confirmations).toBe(0);
  hasLease = false;
  expect(expiry.tryRenew(1n)).toBeUndefined();
  expect(renew(1n).outcome).toBe(10);
  expect(confirmations).toBe(1);
});

test("with unapplied entries, a known lease is renewed immediately and an unknown lease waits until they are applied", async () => {
  lessor.promote(0, clock.monotonic());
  grant(1n, 10);
  hasLease = true;
  isCaughtUp = false;
  expect([expiry.tryRenew(1n), expiry.tryRenew(2n)]).toEqual([10, undefined]);
  const [late, missing] = [renew(2n), renew(3n)];
  const caughtUp = catchUps.splice(0);
  expect([late.outcome, missing.outcome, caughtUp.length]).toEqual([undefined, undefined, 2]);
  grant(2n, 20);
  isCaughtUp = true;
  for (const done of caughtUp) done();
  await new Promise(setImmediate);
  expect([late.outcome, missing.outcome]).toEqual([20, "leaseNotFound"]);
});

test("without FastLeaseKeepAlive every renewal waits until all committed entries are applied", async () => {
  lessor.promote(0, clock.monotonic());
  grant(1n, 10);
  [hasLease, fastKeepAlive, isCaughtUp] = [true, false, false];
  expect(expiry.tryRenew(1n)).toBeUndefined();
  const waiting = renew(1n);
  expect(waiting.outcome).toBeUndefined();
  for (const done of catchUps) done();
  await new Promise(setImmediate);
  expect(waiting.outcome).toBe(10);
  isCaughtUp = true;
  expect(expiry.tryRenew(1n)).toBe(10);
});

test("a renewal that needs a proposal or waits for a revocation is not synchronous", () => {
  lessor.promote(0, clock.monotonic());
  hasLease = true;
  grant(1n, 1_000);
  lessor.checkpoint(1n, 700, clock.monotonic());
  expect(expiry.tryRenew(1n)).toBeUndefined();
  grant(2n, 2);
  clock.advance(2_500);
  expect(expiry.tryRenew(2n)).toBeUndefined();
  expiry.stop();
  expect(expiry.tryRenew(1n)).toBeUndefined();
});

test("a forwarded renewal is served locally or rejected, and also waits for a pending revocation", () => {
  const outcomes: (string | number)[] = [];
  const renewForPeer = (): void => expiry.renewForPeer(1n, (error, ttl) => outcomes.push(error?.reason ?? ttl));
  grant(1n, 2);
  renewForPeer();
  lessor.promote(0, clock.monotonic());
  renewForPeer();
  clock.advance(2_500);
  renewForPeer();
  expect([outcomes, forwarded]).toEqual([["notPrimaryLessor", 2], []]);
  applyRevoke(proposed[0]);
  clock.advance(0);
  expect(outcomes).toEqual(["notPrimaryLessor", 2, "leaseNotFound"]);
});

test("long leases are checkpointed, and a renewal clears the checkpoint first", () => {
  lessor.promote(0, clock.monotonic());
  grant(1n, 1_000);
  clock.advance(300_500);
  expect(proposed.map(({ kind }) => kind)).toEqual(["leaseCheckpoint"]);
  expect(LeaseCheckpointRequest.decode(proposed[0].request).checkpoints).toEqual([{ ID: 1n, remainingTTL: 700n }]);
  lessor.checkpoint(1n, 700, clock.monotonic());
  const renewed = renew(1n);
  expect(LeaseCheckpointRequest.decode(proposed[1].request).checkpoints).toEqual([{ ID: 1n, remainingTTL: 0n }]);
  expect(renewed.outcome).toBeUndefined();
  lessor.checkpoint(1n, 0, clock.monotonic());
  proposed[1].callback(undefined, undefined);
  expect(renewed.outcome).toBe(1_000);
  expect(lessor.remainingSeconds(1n, clock.monotonic())).toBe(1_000);
  expect(renew(1n).outcome).toBe(1_000);
  expect(proposed).toHaveLength(2);
});

test("a lease whose ID has an unapplied grant is not checkpointed", () => {
  lessor.promote(0, clock.monotonic());
  for (const id of [1n, 2n]) lessor.grant(id, 1_000, clock.monotonic());
  regranted.add(1n);
  clock.advance(300_500);
  const ids = proposed.flatMap(({ request }) => LeaseCheckpointRequest.decode(request).checkpoints.map(({ ID }) => ID));
  expect(ids).toEqual([2n]);
});
