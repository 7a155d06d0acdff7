/**
 * Proposes a client's request with the client's identity.
 *
 * An error reveals state, and this member's state may be stale. A request is therefore rejected either when its entry
 * is applied, or after a ReadIndex. The ReadIndex is for entries that must stay out of the log, because some upstream
 * members would apply them while their peers reject them:
 *
 * - a transaction with a forbidden top-level range, which only the proposer checks up to 3.6;
 * - any rejected request while an alarm is raised in a cluster with 3.5, whose members then skip the permission checks.
 *
 * A write beyond a prefix quota is also rejected only after the writes in flight, a ReadIndex and the permission checks.
 */
import { AlarmType } from "../../alarm/alarm-store.ts";
import { type Caller, anonymous } from "../../auth/caller.ts";
import { type LeasedKeys, requireTopRanges } from "../../auth/request-permissions.ts";
import { assert } from "../../base/assert.ts";
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { promised } from "../../base/promised.ts";
import { runToCompletion, type Steps } from "../../base/steps.ts";
import { type Slicer, slicerOf } from "../../platform/slicer.ts";
import { EtcdError, type ReasonName } from "../../wire/errors.ts";
import { LeaseGrantRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { decodePutRequest } from "../../wire/hot/kv-requests.ts";
import { hasRevisionRange, nestRanges, unnestRanges } from "../../wire/hot/nested-ranges.ts";
import { encodeRaftRequest, type RequestKind } from "../../wire/hot/raft-request.ts";
import { decodeTxnRequest } from "../../wire/hot/txn-request.ts";
import type { PutRequest, RequestOp, TxnRequest, TxnResponse } from "../../wire/hot/types.ts";
import { applyRulesOf } from "../apply/apply-rules.ts";
import { decodeLongEntryRequest, type EntryRequest } from "../apply/entry-request.ts";
import { checkAlarms, checkPermissions } from "../apply/request-checks.ts";
import type { Member, ProposalCallback, RequestOwner } from "../contract/member.ts";
import type { Release } from "../contract/prefix-quotas.ts";
import type { Callers, IdentifiedCall } from "./callers.ts";
import { hasRange } from "./txn-check.ts";

/** Limit on the requests that wait for a ReadIndex. */
const waitingBytesMax = 64 << 20;

/** Errors with which a write has certainly stored nothing, and which a client may provoke repeatedly. */
const rejectionsBeforeWriting = new Set<ReasonName>([
  "leaseNotFound",
  "keyNotFound",
  "compacted",
  "futureRevision",
  "permissionDenied",
  "authOldRevision",
  "requestTooLarge",
  "tooManyRequests",
]);

/** A request that passed its checks. */
interface Checked {
  readonly caller: Caller;
  readonly release: Release | undefined;
}

export class Proposer {
  readonly #member: Member;
  readonly #callers: Callers;
  readonly #leases: LeasedKeys;
  readonly #slicer: Slicer;
  #waitingBytes = 0;

  constructor(member: Member, callers: Callers, leases: LeasedKeys) {
    this.#member = member;
    this.#callers = callers;
    this.#leases = leases;
    this.#slicer = slicerOf(member.platform.clock);
  }

  /** @see Member.propose. @throws {EtcdError} if the caller's token is invalid; the callback is not called then. */
  propose(
    call: IdentifiedCall,
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    owner?: RequestOwner,
  ): void {
    const caller = this.#callers.ofProposal(call);
    if (this.#peersMaySkipChecks) return this.#checkAndPropose(call, kind, request, callback, owner);
    if (!this.#member.prefixQuotas.isActive || (kind !== "put" && kind !== "txn")) {
      return this.#member.propose(kind, request, callback, caller, owner);
    }
    // Wide transactions use proposeTxn, so this work is small.
    const write = kind === "put" ? decodePutRequest(request) : decodeTxnRequest(request);
    const release = runToCompletion(this.#tryReserve(caller, write));
    if (release === undefined) this.#checkAndPropose(call, kind, request, callback, owner);
    else this.#member.propose(kind, request, releasing(release, callback), caller, owner);
  }

  /** For a request whose permission is not checked when it is applied. @throws {EtcdError} */
  async confirmAdmin(call: IdentifiedCall): Promise<void> {
    await promised((done) => this.#member.readIndex(done));
    this.#callers.requireAdmin(call);
  }

  /** Whether a transaction needs {@link proposeTxn}; if not, {@link propose} is enough. */
  mustPrepare(txn: TxnRequest): boolean {
    if (this.#member.auth.isUnused && checksCallerAtApply(txn)) return hasRevisionRange(txn);
    return hasRange(txn);
  }

  /** @param bytes - the canonical encoding of `txn`. Both must stay unchanged until the last step. */
  *proposeTxn(
    call: IdentifiedCall,
    bytes: Uint8Array,
    txn: TxnRequest,
    callback: ProposalCallback,
    owner?: RequestOwner,
  ): Steps<void> {
    const nested = hasRevisionRange(txn) ? yield* nestRanges(bytes, txn, this.#slicer.meter) : undefined;
    const request = nested?.bytes ?? bytes;
    const respond: ProposalCallback = (error, result) => {
      if (nested === undefined || result?.kind !== "txn") return callback(error, result);
      callback(error, { ...result, response: unnestRanges(result.response, nested) });
    };
    const caller = yield* this.#callerOfTxn(call, txn);
    const isGuarded = !hasRange(txn) || checksCallerAtApply(txn);
    if (this.#peersMaySkipChecks || !isGuarded || !(yield* this.#permitsTopRanges(caller, txn))) {
      return this.#checkAndPropose(call, "txn", request, respond, owner);
    }
    if (!this.#member.prefixQuotas.isActive) return this.#member.propose("txn", request, respond, caller, owner);
    const release = yield* this.#tryReserve(caller, txn);
    if (release === undefined) this.#checkAndPropose(call, "txn", request, respond, owner);
    else this.#member.propose("txn", request, releasing(release, respond), caller, owner);
  }

  /** Chooses the lease's ID if the client did not, and another one if that is in use. */
  grantLease(call: IdentifiedCall, request: LeaseGrantRequest, callback: ProposalCallback): void {
    const ID = request.ID === 0n ? this.#member.nextLeaseId() : request.ID;
    this.propose(call, "leaseGrant", LeaseGrantRequest.encode({ ...request, ID }).finish(), (error, result) => {
      if (error?.reason !== "leaseExists" || request.ID !== 0n) return callback(error, result);
      try {
        this.grantLease(call, request, callback);
      } catch (cause) {
        fail(callback, cause);
      }
    });
  }

  get #peersMaySkipChecks(): boolean {
    const { alarms, membership } = this.#member;
    if (membership.clusterVersion?.minor !== 5) return false;
    return alarms.isRaised(AlarmType.NoSpace) || alarms.isRaised(AlarmType.Corrupt);
  }

  /**
   * Enabling authentication keeps the auth revision, and applying may not check the top-level ranges. A caller who could not read
   * them is therefore anonymous, so that the entry is rejected if authentication is enabled first.
   */
  *#callerOfTxn(call: IdentifiedCall, { success, failure }: TxnRequest): Steps<Caller> {
    const { auth } = this.#member;
    const caller = this.#callers.ofProposal(call);
    if (auth.isEnabled || caller === anonymous) return caller;
    for (const ops of [success, failure]) {
      for (const op of ops) {
        if (op.kind === "range" && !auth.authorizer.wouldPermitRead(caller.username, op.range.key, op.range.rangeEnd))
          return anonymous;
        if (auth.meter.spend()) yield;
      }
    }
    return caller;
  }

  /** If so, they are permitted at apply too, or else the auth revision has changed and every write is rejected. */
  *#permitsTopRanges(caller: Caller, txn: TxnRequest): Steps<boolean> {
    const { auth } = this.#member;
    if (!auth.isEnabled) return true;
    if (caller.revision !== auth.revision) return false;
    try {
      yield* requireTopRanges(auth.authorizer, caller, txn);
      return true;
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      return false;
    }
  }

  #tryReserve(caller: Caller, write: PutRequest | TxnRequest): Steps<Release | undefined> {
    const { auth, prefixQuotas } = this.#member;
    return prefixQuotas.tryReserve(write, (key) => {
      try {
        if (auth.isEnabled) auth.authorizer.requireWrite(caller, key, emptyBytes);
        return true;
      } catch (error) {
        if (!(error instanceof EtcdError)) throw error;
        return false;
      }
    });
  }

  #checkAndPropose(
    call: IdentifiedCall,
    kind: RequestKind,
    borrowed: Uint8Array,
    callback: ProposalCallback,
    owner: RequestOwner | undefined,
  ): void {
    const member = this.#member;
    if (borrowed.length > member.config.maxRequestBytes) return fail(callback, new EtcdError("requestTooLarge"));
    if (this.#waitingBytes > waitingBytesMax) return fail(callback, new EtcdError("tooManyRequests"));
    const request = copyBytes(borrowed);
    this.#waitingBytes += request.length;
    owner?.window?.proposed(request.length);
    const endWait = (): void => {
      this.#waitingBytes -= request.length;
      owner?.window?.settled(request.length);
    };
    const rejected = (error: unknown): void => {
      endWait();
      fail(callback, error);
    };
    const accepted = ({ caller, release }: Checked): void => {
      member.propose(kind, request, release === undefined ? callback : releasing(release, callback), caller, owner);
      endWait();
    };
    const check = (error: EtcdError | undefined): void => {
      if (error !== undefined) rejected(error);
      else this.#slicer.start("request check", this.#check(call, kind, request), accepted, rejected);
    };
    member.prefixQuotas.afterReservations(() => member.readIndex(check, owner));
  }

  /** Runs the apply-time checks, and then reserves prefix quota. @throws {EtcdError} */
  *#check(call: IdentifiedCall, kind: RequestKind, bytes: Uint8Array): Steps<Checked> {
    const { alarms, prefixQuotas } = this.#member;
    const caller = this.#callers.ofProposal(call);
    const header = { id: 1n, username: caller.username, authRevision: BigInt(caller.revision) };
    const request = yield* decodeLongEntryRequest(encodeRaftRequest(kind, bytes, header), this.#slicer.meter);
    assert(request.kind !== "v2Request", "a client request is not a v2 request");
    checkAlarms(alarms, request);
    const permitted = yield* this.#permit(call, caller, request);
    const write = request.kind === "put" ? request.put : request.kind === "txn" ? request.txn : undefined;
    const release = write !== undefined && prefixQuotas.isActive ? yield* prefixQuotas.reserve(write) : undefined;
    return { caller: permitted, release };
  }

  /** Checks the permissions, including top-level ranges. @returns the caller for the entry. @throws {EtcdError} */
  *#permit(call: IdentifiedCall, caller: Caller, request: Exclude<EntryRequest, { kind: "v2Request" }>): Steps<Caller> {
    const { auth, membership } = this.#member;
    const rules = { ...applyRulesOf(membership.clusterVersion), checksTopRanges: true };
    if (!auth.isEnabled) return request.kind === "txn" ? yield* this.#callerOfTxn(call, request.txn) : caller;
    yield* checkPermissions(auth, this.#leases, request, rules);
    // 3.5 would ignore an old auth revision, so the entry gets one that never becomes old. Applying still checks the permissions,
    // except for top-level ranges, which depend on the revision.
    const needsRevision = request.kind === "txn" && hasRange(request.txn) && !auth.authorizer.isAdmin(caller);
    if (!this.#peersMaySkipChecks || needsRevision || caller === anonymous) return caller;
    return { ...caller, revision: Number.MAX_SAFE_INTEGER };
  }
}

/** Whether applying is certain to reject an anonymous caller or an old auth revision. */
function checksCallerAtApply({ compare, success, failure }: TxnRequest): boolean {
  return compare.length > 0 || success.some(isWrite) || failure.some(isWrite);
}

function isWrite({ kind }: RequestOp): boolean {
  return kind === "put" || kind === "deleteRange";
}

/** A proposal's callback is called exactly once, whether it is applied, rejected, cancelled or timed out. */
function releasing(release: Release, callback: ProposalCallback): ProposalCallback {
  return (error, result) => {
    if (error !== undefined) release(!rejectionsBeforeWriting.has(error.reason));
    else release(result?.kind !== "txn" || hasPut(result.response));
    callback(error, result);
  };
}

function hasPut({ responses }: TxnResponse): boolean {
  return responses.some((op) => op.kind === "put" || (op.kind === "txn" && hasPut(op.txn)));
}

function fail(callback: ProposalCallback, error: unknown): void {
  if (!(error instanceof EtcdError)) throw error;
  callback(error, undefined);
}
