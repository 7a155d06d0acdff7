/**
 * The renewals of one keepalive stream. They run concurrently, and each request gets one response, in request order.
 *
 *     request ──► parked, while the window is full ──► permission check ──► window ──► response
 *
 * etcd's Go client repeats every unanswered request twice a second, so a backlog consists mostly of duplicates. The backlog is
 * therefore served in passes. A pass covers the requests that had arrived when it began, and renews each lease once.
 */
import { requireLeaseWrite } from "../../auth/request-permissions.ts";
import { runToCompletion, type Steps } from "../../base/steps.ts";
import type { StreamCall } from "../../grpc/calls.ts";
import { type Job, slicerOf } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";
import {
  decodeLeaseKeepAliveRequest,
  sizeOfLeaseKeepAliveResponse,
  writeLeaseKeepAliveResponse,
} from "../../wire/hot/lease-keep-alive.ts";
import { decodeRequest } from "../../wire/wire-error.ts";
import type { RenewCallback } from "../contract/member.ts";
import type { EndSpan } from "../contract/stream-tracer.ts";
import type { ServiceContext } from "./service-context.ts";
import type { Parked } from "./waiting-requests.ts";

/** Requests that have started and have no response yet. */
const windowMax = 512;
/** The permissions for a lease with more keys are checked in slices. */
const checkedImmediatelyMax = 32;

interface Renewal {
  readonly id: bigint;
  /** For the header. As in etcd, they are read before the renewal. */
  readonly revision: number;
  readonly term: number;
  /** The TTL in seconds, which is 0 for a missing lease; undefined while the renewal is in flight. */
  result: number | EtcdError | undefined;
  renewedMs: number;
  endSpan: EndSpan | undefined;
}

export class RenewalQueue {
  readonly #context: ServiceContext;
  readonly #call: StreamCall;
  /** One element per request. Duplicates share their renewal. */
  readonly #window: Renewal[] = [];
  readonly #pass = new Map<bigint, Renewal>();
  #parked: Parked | undefined;
  #parkedCount = 0;
  #leftInPass = 0;
  /** Of the last response. A duplicate must not make the revision or the term go back. */
  #revision = 0;
  #term = 0;
  /** A permission check is running or has failed, so no later request may start. */
  #isBlocked = false;
  #isFinished = false;
  #isClosed = false;
  #permissionCheck: Job | undefined;
  #isScheduled = false;

  constructor(context: ServiceContext, call: StreamCall) {
    this.#context = context;
    this.#call = call;
  }

  /** @param bytes - borrowed. @throws {EtcdError} */
  request(bytes: Uint8Array): void {
    const id = decodeRequest(decodeLeaseKeepAliveRequest, bytes);
    if (this.#isClosed) return;
    if (this.#parkedCount === 0 && this.#canStart) {
      this.#window.push(this.#start(id));
      if (this.#window.length === 1) this.#respondToOldest();
      return;
    }
    if (this.#parked === undefined) this.#parked = this.#context.waiting.park(this.#call, bytes);
    else this.#parked.add(bytes);
    this.#parkedCount++;
  }

  /** The client has half-closed; end the stream after the last response. */
  finish(): void {
    this.#isFinished = true;
    this.#schedule();
  }

  close(): void {
    this.#isClosed = true;
    this.#permissionCheck?.cancel();
  }

  get #canStart(): boolean {
    return !this.#isBlocked && this.#window.length < windowMax;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    slicerOf(this.#context.member.platform.clock).defer("lease renewal", this.#advance(), () => undefined);
  }

  *#advance(): Steps<void> {
    while (!this.#isClosed && (this.#respondToOldest() || this.#startParked())) {
      if (this.#context.meter.spend()) yield;
    }
    this.#isScheduled = false;
    if (this.#isFinished && this.#window.length === 0) this.#call.end();
  }

  /** @returns false if no request can start. */
  #startParked(): boolean {
    const bytes = this.#canStart ? this.#parked?.take() : undefined;
    if (bytes === undefined) return false;
    if (this.#leftInPass === 0) this.#leftInPass = this.#parkedCount;
    this.#parkedCount--;
    const id = decodeRequest(decodeLeaseKeepAliveRequest, bytes);
    const renewal = this.#pass.get(id) ?? this.#start(id);
    this.#window.push(renewal);
    if (--this.#leftInPass === 0) this.#pass.clear();
    else this.#pass.set(id, renewal);
    return true;
  }

  #start(id: bigint): Renewal {
    const { member, streamTracer } = this.#context;
    const endSpan = streamTracer?.renewal(this.#call, id);
    const [revision, term] = [member.store.currentRevision, member.raft.appliedTerm];
    const renewal: Renewal = { id, revision, term, result: undefined, renewedMs: 0, endSpan };
    try {
      if (member.auth.isEnabled) this.#checkAndRenew(renewal);
      else this.#renew(renewal);
    } catch (error) {
      this.#deny(renewal, error);
    }
    return renewal;
  }

  /** Renewing a lease needs write permission for all of its keys. */
  #checkAndRenew(renewal: Renewal): void {
    const { callers, leases, member } = this.#context;
    const { id } = renewal;
    callers.require(this.#call);
    const caller = callers.of(this.#call);
    const check = requireLeaseWrite(member.auth.authorizer, leases, caller, id);
    if (member.auth.authorizer.isAdmin(caller) || (member.lessor.lookup(id)?.keyCount ?? 0) <= checkedImmediatelyMax) {
      runToCompletion(check);
      return this.#renew(renewal);
    }
    this.#isBlocked = true;
    const permitted = (): void => {
      this.#isBlocked = false;
      this.#renew(renewal);
      this.#schedule();
    };
    const denied = (error: unknown): void => this.#deny(renewal, error);
    this.#permissionCheck = slicerOf(member.platform.clock).defer("permission check", check, permitted, denied);
  }

  #deny(renewal: Renewal, error: unknown): void {
    if (!(error instanceof EtcdError)) throw error;
    this.#context.metrics.streamFailed("lease-keepalive");
    this.#isBlocked = true;
    renewal.result = error;
    this.#schedule();
  }

  #renew(renewal: Renewal): void {
    const { member } = this.#context;
    const { clock } = member.platform;
    renewal.renewedMs = clock.monotonic();
    renewal.result = member.tryRenewLease(renewal.id);
    if (renewal.result !== undefined) return;
    const renewed: RenewCallback = (error, ttlSeconds) => {
      renewal.result = error?.reason === "leaseNotFound" ? 0 : (error ?? ttlSeconds);
      renewal.renewedMs = clock.monotonic();
      this.#schedule();
    };
    member.renewLease(renewal.id, renewed, this.#call);
  }

  /** @returns false if the oldest request has no result. */
  #respondToOldest(): boolean {
    const renewal = this.#window.at(0);
    if (renewal?.result === undefined) return false;
    const { id, result, renewedMs, revision, term } = renewal;
    if (typeof result !== "number") {
      this.close();
      this.#context.fail(this.#call, result);
      return true;
    }
    // The client counts the TTL from the response, which may have waited for earlier responses.
    const waitedSeconds = Math.floor((this.#context.member.platform.clock.monotonic() - renewedMs) / 1000);
    const ttlSeconds = Math.max(0, result - waitedSeconds);
    if (ttlSeconds === 0 && result > 0) {
      this.#renew(renewal);
      this.#schedule();
      return true;
    }
    this.#window.shift();
    renewal.endSpan?.();
    renewal.endSpan = undefined;
    this.#revision = Math.max(this.#revision, revision);
    this.#term = Math.max(this.#term, term);
    const header = this.#context.header(this.#revision, this.#term);
    const response = new Uint8Array(sizeOfLeaseKeepAliveResponse(id, ttlSeconds, header));
    writeLeaseKeepAliveResponse(id, ttlSeconds, header, response, 0);
    this.#call.send(response);
    return true;
  }
}
