/**
 * Admits a client's request and proposes it with the client's identity. A request that stores data has no other way into
 * the log than {@link Proposer.write}, {@link Proposer.writeInSteps} or {@link Proposer.grantLease}. Errors come in etcd's order:
 *
 *     database quota ─► validation ─► token ─► permissions and prefix quotas (proposal-checks.ts) ─► proposal
 */
import type { Caller } from "../../auth/caller.ts";
import type { LeasedKeys } from "../../auth/request-permissions.ts";
import { copyBytes, emptyBytes } from "../../base/bytes.ts";
import { promised } from "../../base/promised.ts";
import { runToCompletion, type Steps } from "../../base/steps.ts";
import { type Slicer, slicerOf } from "../../platform/slicer.ts";
import { EtcdError, type ReasonName } from "../../wire/errors.ts";
import { LeaseGrantRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { canonicalPutRequest, decodePutRequest } from "../../wire/hot/kv-requests.ts";
import { hasRevisionRange, nestRanges, unnestRanges } from "../../wire/hot/nested-ranges.ts";
import type { RequestKind } from "../../wire/hot/raft-request.ts";
import { canonicalTxnRequest, decodeTxnRequest } from "../../wire/hot/txn-request.ts";
import type { PutRequest, TxnRequest, TxnResponse } from "../../wire/hot/types.ts";
import { isWideTxn } from "../../wire/wide-request.ts";
import { type Member, type ProposalCallback, type ReadCallback, type RequestOwner } from "../contract/member.ts";
import type { Release } from "../contract/prefix-quotas.ts";
import type { SpaceRejection } from "../contract/space.ts";
import type { Callers } from "./callers.ts";
import { DeferredWrites } from "./deferred-writes.ts";
import type { PinnedViews } from "./pinned-views.ts";
import { type Checked, ProposalChecks } from "./proposal-checks.ts";
import { checkPut, checkTxn } from "./txn-check.ts";
import type { ClientCall, Parked, WaitingRequests } from "./waiting-requests.ts";
import type { WideTxnQueue } from "./wide-txn-queue.ts";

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

export interface ProposerParts {
  readonly member: Member;
  readonly callers: Callers;
  readonly leases: LeasedKeys;
  readonly pinnedViews: PinnedViews;
  readonly waiting: WaitingRequests;
  readonly wideTxns: WideTxnQueue;
}

/** Who proposes a request, and who gets its outcome. */
export interface Submitter {
  readonly call: ClientCall;
  /** Called once, unless the method that was given the submitter throws. */
  readonly callback: ProposalCallback;
  /** Stands for the call. With `outlivesCall`, the request is proposed even if the call has ended. */
  readonly owner: RequestOwner;
  /** Becomes `call.request` once a write is admitted and valid. As in etcd, only such a write is traced. */
  readonly retained?: unknown;
}

/** A request as the client sent it. It is borrowed unless `isOwned` is set. */
export type Write =
  | { readonly kind: "put"; readonly request: PutRequest; readonly bytes: Uint8Array }
  | { readonly kind: "txn"; readonly request: TxnRequest; readonly bytes: Uint8Array; readonly isOwned: boolean };

/** The kinds that the database quota does not limit. */
export type UnmeteredKind = Exclude<RequestKind, Write["kind"] | "leaseGrant">;

/** A request that does not fit in the database quota now. */
interface Unadmitted {
  readonly rejection: SpaceRejection;
  readonly request?: PutRequest | TxnRequest;
  readonly bytes: Uint8Array;
  /** Starts its admission again. @param bytes - owned. @throws {EtcdError} */
  readonly retry: (bytes: Uint8Array) => void;
}

export class Proposer {
  readonly #parts: ProposerParts;
  readonly #member: Member;
  readonly #slicer: Slicer;
  readonly #checks: ProposalChecks;
  readonly #deferred: DeferredWrites;

  constructor(parts: ProposerParts) {
    const { member, callers, leases } = parts;
    this.#parts = parts;
    this.#member = member;
    this.#slicer = slicerOf(member.platform.clock);
    this.#checks = new ProposalChecks(member, callers, leases);
    this.#deferred = new DeferredWrites(member);
  }

  /** Admits a put, or a transaction that is not wide. @throws {EtcdError} */
  write(by: Submitter, write: Write): void {
    const { kind, request, bytes } = write;
    const rejection = this.#checkSpace(request);
    if (rejection !== undefined) {
      const retry = (copy: Uint8Array): void => this.write(by, decodeWrite(kind, copy));
      return runToCompletion(this.#deferOrReject(by, { rejection, request, bytes, retry }));
    }
    if (kind === "put") {
      checkPut(request);
      by.call.request = by.retained;
      return this.#submit(by, kind, canonicalPutRequest(bytes, request), this.#checks.onLocalState(by.call, request));
    }
    checkTxn(request, this.#member.config.maxTxnOps);
    by.call.request = by.retained;
    const canonical = canonicalTxnRequest(bytes, request);
    if (!this.#checks.mustPrepare(request))
      return this.#submit(by, kind, canonical, this.#checks.onLocalState(by.call, request));
    const owned = write.isOwned && canonical === bytes ? bytes : copyBytes(canonical);
    this.#start(by, this.#prepare(by, owned === bytes ? request : decodeTxnRequest(owned), owned));
  }

  /** Admits a valid transaction of any width. @param bytes - owned and canonical. @throws {EtcdError} */
  *writeInSteps(by: Submitter, request: TxnRequest, bytes: Uint8Array): Steps<void> {
    const rejection = this.#checkSpace(request);
    if (rejection === undefined) return yield* this.#prepare(by, request, bytes);
    yield* this.#deferOrReject(by, { rejection, request, bytes, retry: this.#retryInSteps.bind(this, by) });
  }

  /** Chooses the lease's ID if the client did not, and another one if that is in use. @throws {EtcdError} */
  grantLease(by: Omit<Submitter, "owner">, request: LeaseGrantRequest): void {
    const { call, callback } = by;
    const retry = (): void => this.grantLease(by, request);
    const rejection = this.#checkSpace();
    if (rejection !== undefined) {
      return runToCompletion(this.#deferOrReject({ ...by, owner: call }, { rejection, bytes: emptyBytes, retry }));
    }
    call.request = by.retained;
    const ID = request.ID === 0n ? this.#member.nextLeaseId() : request.ID;
    const granted: ProposalCallback = (error, result) => {
      if (error?.reason === "leaseExists" && request.ID === 0n) attempt(callback, retry);
      else callback(error, result);
    };
    const bytes = LeaseGrantRequest.encode({ ...request, ID }).finish();
    this.#submit({ call, callback: granted, owner: call }, "leaseGrant", bytes, this.#checks.onLocalState(call));
  }

  /** Proposes any other request, which ends with its call. @see Member.propose. @throws {EtcdError} */
  propose(
    call: ClientCall,
    kind: UnmeteredKind,
    request: Uint8Array,
    callback: ProposalCallback,
    owner: RequestOwner = call,
  ): void {
    this.#submit({ call, callback, owner }, kind, request, this.#checks.onLocalState(call));
  }

  /** Checks a deletion that the leader will propose against this member's state. @returns the caller for its entry. @throws {EtcdError} */
  checkDeletion(call: ClientCall, txn: TxnRequest): Caller {
    return runToCompletion(this.#checks.deletionOnCurrentState(call, txn));
  }

  /** For a proposal whose permission is not checked when it is applied. @throws {EtcdError} */
  async confirmAdmin(call: ClientCall): Promise<void> {
    await promised((done) => this.#catchUp(done, call));
    this.#parts.callers.requireAdmin(call);
  }

  /** A ReadIndex before a proposal. etcd makes none, so it times out as the proposal would. */
  #catchUp(callback: ReadCallback, owner: RequestOwner): void {
    const member = this.#member;
    const hadLeader = member.raft.leaderId !== 0n;
    const ended: ReadCallback = (error) => {
      const waitedForLeader = error?.reason === "timeout" && !hadLeader && member.raft.leaderId === 0n;
      callback(waitedForLeader ? new EtcdError("contextDeadlineExceeded") : error);
    };
    member.readIndex(ended, owner, "applied");
  }

  /** @param request - undefined for a lease grant. */
  #checkSpace(request?: PutRequest | TxnRequest): SpaceRejection | undefined {
    const { spaceGate } = this.#member;
    this.#parts.pinnedViews.beforeWrite();
    if (request === undefined) return spaceGate.checkLeaseGrant();
    return "key" in request ? spaceGate.checkPut(request) : spaceGate.checkTxn(request);
  }

  *#deferOrReject(by: Submitter, { rejection, request, bytes, retry }: Unadmitted): Steps<void> {
    const { prefixQuotas, spaceGate } = this.#member;
    const { kind, demand } = rejection;
    const { callback } = by;
    if (kind === "deferred") {
      return this.#deferred.add({
        demand,
        parked: this.#park(by, bytes),
        retry: (copy) => attempt(callback, () => retry(copy)),
        fail: (error) => fail(callback, error),
      });
    }
    if (this.#parts.pinnedViews.evictFor(demand.costBytes)) return retry(copyBytes(bytes));
    let raisesAlarm = kind === "exhausted";
    if (raisesAlarm && request !== undefined && prefixQuotas.isActive) {
      // A write beyond its prefix quota would not have been stored, so it must not raise the alarm for all tenants.
      const release = yield* prefixQuotas.tryReserve(request, () => true);
      release?.(false);
      raisesAlarm = release !== undefined;
    }
    spaceGate.reject(demand, raisesAlarm, () => fail(callback, new EtcdError("noSpace")));
  }

  #retryInSteps(by: Submitter, bytes: Uint8Array): void {
    if (!isWideTxn(bytes)) return this.#start(by, this.writeInSteps(by, decodeTxnRequest(bytes), bytes));
    this.#parts.wideTxns.add({
      parked: this.#park(by, bytes),
      share: by.call.holder.share,
      window: by.owner.window,
      handle: (request, owned) => this.writeInSteps(by, request, owned),
      fail: (error) => fail(by.callback, error),
    });
  }

  *#prepare(by: Submitter, txn: TxnRequest, bytes: Uint8Array): Steps<void> {
    if (by.owner.cancelled) throw new EtcdError("contextCanceled");
    const nested = hasRevisionRange(txn) ? yield* nestRanges(bytes, txn, this.#slicer.meter) : undefined;
    const checked = yield* this.#checks.txnOnLocalState(by.call, txn);
    if (nested === undefined) return this.#submit(by, "txn", bytes, checked);
    const callback: ProposalCallback = (error, result) => {
      if (result?.kind !== "txn") return by.callback(error, result);
      by.callback(error, { ...result, response: unnestRanges(result.response, nested) });
    };
    this.#submit({ ...by, callback }, "txn", nested.bytes, checked);
  }

  /** @param request - borrowed. @param checked - undefined if the local state cannot decide. */
  #submit(by: Submitter, kind: RequestKind, request: Uint8Array, checked: Checked | undefined): void {
    if (checked === undefined) return this.#checkAfterReadIndex(by, kind, request);
    const { caller, release } = checked;
    const callback = release === undefined ? by.callback : releasing(release, by.callback);
    by.call.wasProposed = true;
    this.#member.propose(kind, request, callback, by.owner, caller);
  }

  #checkAfterReadIndex(by: Submitter, kind: RequestKind, borrowed: Uint8Array): void {
    const member = this.#member;
    const { length } = borrowed;
    if (length > member.config.maxRequestBytes) throw new EtcdError("requestTooLarge");
    const parked = this.#park(by, borrowed);
    by.owner.window?.proposed(length);
    const endWait = (): void => {
      parked.release();
      by.owner.window?.settled(length);
    };
    const rejected = (error: unknown): void => {
      endWait();
      fail(by.callback, error);
    };
    const check = (error: EtcdError | undefined): void => {
      const request = parked.first;
      if (error !== undefined || request === undefined) return rejected(error ?? new EtcdError("contextCanceled"));
      const accepted = (checked: Checked): void => {
        this.#submit(by, kind, request, checked);
        endWait();
      };
      this.#slicer.start("request check", this.#checks.onCurrentState(by.call, kind, request), accepted, rejected);
    };
    member.prefixQuotas.afterReservations(() => this.#catchUp(check, by.owner));
  }

  #park({ call, owner }: Submitter, borrowed: Uint8Array): Parked {
    return this.#parts.waiting.park(call, borrowed, owner.outlivesCall);
  }

  /** Without the tenant's share, because the request has had its turn. */
  #start({ callback }: Submitter, steps: Steps<void>): void {
    this.#slicer.start(
      "txn",
      steps,
      () => undefined,
      (error) => fail(callback, error),
    );
  }
}

/** @param bytes - owned. */
function decodeWrite(kind: Write["kind"], bytes: Uint8Array): Write {
  if (kind === "put") return { kind, request: decodePutRequest(bytes), bytes };
  return { kind, request: decodeTxnRequest(bytes), bytes, isOwned: true };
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

function attempt(callback: ProposalCallback, step: () => void): void {
  try {
    step();
  } catch (error) {
    fail(callback, error);
  }
}
