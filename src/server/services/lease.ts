/** `etcdserverpb.Lease`. Keep-alives do not go through Raft: the primary renews them in memory. */
import { requireLeaseRead, requireLeaseWrite } from "../../auth/request-permissions.ts";
import { copyBytes } from "../../base/bytes.ts";
import { promised } from "../../base/promised.ts";
import { runToCompletion, type Steps } from "../../base/steps.ts";
import type { StreamCall, UnaryCall } from "../../grpc/calls.ts";
import { type Job, slicerOf } from "../../platform/slicer.ts";
import { EtcdError } from "../../wire/errors.ts";
import {
  LeaseGrantRequest,
  LeaseGrantResponse,
  LeaseLeasesRequest,
  LeaseLeasesResponse,
  LeaseRevokeRequest,
  LeaseRevokeResponse,
  LeaseStatus,
  LeaseTimeToLiveRequest,
  LeaseTimeToLiveResponse,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import {
  decodeLeaseKeepAliveRequest,
  sizeOfLeaseKeepAliveResponse,
  writeLeaseKeepAliveResponse,
} from "../../wire/hot/lease-keep-alive.ts";
import { encodeTimeToLive, type TimeToLive } from "../../wire/lease-time-to-live.ts";
import { encodeWithList } from "../../wire/long-list.ts";
import { decodeRequest } from "../../wire/wire-error.ts";
import type { EndSpan } from "../contract/stream-tracer.ts";
import type { LeaderGuard } from "./leader-guard.ts";
import type { ServiceContext } from "./service-context.ts";
import { MessageGate, type MethodRegistry } from "./token-gate.ts";

/** Maximum pending renewals per stream; only a client that does not read would exceed it. */
const waitingRenewalsMax = 10_000;
/** The permissions for a lease with more keys are checked in slices. */
const checkedImmediatelyMax = 32;

export class LeaseService {
  readonly #context: ServiceContext;
  readonly #guard: LeaderGuard;

  constructor(context: ServiceContext, guard: LeaderGuard) {
    this.#context = context;
    this.#guard = guard;
  }

  register(server: MethodRegistry): void {
    const { unary } = bound(this.#context);
    server.unary(
      "/etcdserverpb.Lease/LeaseGrant",
      unary(LeaseGrantRequest, LeaseGrantResponse, (request, reply, call) => this.#grant(request, reply, call)),
    );
    server.unary(
      "/etcdserverpb.Lease/LeaseRevoke",
      unary(LeaseRevokeRequest, LeaseRevokeResponse, (request, reply, call) => this.#revoke(request, reply, call)),
    );
    server.unary(
      "/etcdserverpb.Lease/LeaseTimeToLive",
      unary(LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, async (request, _reply, call) => {
        const response = await this.#timeToLivePermitted(request, call);
        this.#context.respondInSlices(call, "lease keys", encodeTimeToLive(response, this.#context.meter));
      }),
    );
    server.unary(
      "/etcdserverpb.Lease/LeaseLeases",
      unary(LeaseLeasesRequest, LeaseLeasesResponse, (_request, _reply, call) =>
        this.#context.respondInSlices(call, "lease list", this.#leases(call)),
      ),
    );
    server.bidi("/etcdserverpb.Lease/LeaseKeepAlive", (call) => {
      this.#context.statistics.requests.trackStream(call);
      this.#keepAlive(call);
    });
  }

  #grant(request: LeaseGrantRequest, reply: (response: LeaseGrantResponse) => void, call: UnaryCall): void {
    call.request = request;
    this.#context.proposer.grantLease(
      call,
      request,
      this.#context.settle(call, "leaseGrant", ({ leaseId, ttlSeconds, revision }) =>
        reply({ header: this.#context.coldHeader(revision), ID: leaseId, TTL: BigInt(ttlSeconds), error: "" }),
      ),
    );
  }

  #revoke(request: LeaseRevokeRequest, reply: (response: LeaseRevokeResponse) => void, call: UnaryCall): void {
    call.request = request;
    this.#context.proposer.propose(
      call,
      "leaseRevoke",
      LeaseRevokeRequest.encode(request).finish(),
      this.#context.settle(call, "leaseRevoke", ({ revision }) =>
        reply({ header: this.#context.coldHeader(revision) }),
      ),
    );
  }

  /** Any authenticated caller may query a TTL. Listing keys needs read permission for all keys in the leader's response. */
  async #timeToLivePermitted(request: LeaseTimeToLiveRequest, call: UnaryCall): Promise<TimeToLive> {
    const { callers, member } = this.#context;
    const { auth } = member;
    const response = await this.#timeToLive(request);
    if (!request.keys) return response;
    // The permissions, and whether authentication is enabled, must be at least as recent as the keys.
    await promised((done) => member.readIndex(done));
    if (!auth.isEnabled) return response;
    callers.require(call);
    const { revision } = auth;
    const caller = callers.of(call);
    const check = requireLeaseRead(auth.authorizer, { keysOf: () => response.keys }, caller, request.ID);
    await slicerOf(member.platform.clock).run("permission check", check);
    if (auth.isEnabled && revision !== auth.revision) throw new EtcdError("authOldRevision");
    return response;
  }

  /** A missing lease is a valid response, not an error. */
  async #timeToLive({ ID, keys }: LeaseTimeToLiveRequest): Promise<TimeToLive> {
    try {
      const remaining = await this.#context.member.leaseTimeToLive(ID, keys);
      return {
        header: this.#context.coldHeader(),
        ID,
        TTL: BigInt(remaining.ttlSeconds),
        grantedTTL: BigInt(remaining.grantedTtlSeconds),
        keys: remaining.keys,
      };
    } catch (error) {
      if (!(error instanceof EtcdError) || error.reason !== "leaseNotFound") throw error;
      return { header: this.#context.coldHeader(), ID, TTL: -1n, grantedTTL: 0n, keys: [] };
    }
  }

  /** Listing leases needs read permission for the keys of all leases. */
  *#leases(call: UnaryCall): Steps<Uint8Array> {
    const { callers, leases, member, meter } = this.#context;
    const items = yield* member.lessor.leaseIds();
    if (member.auth.isEnabled) {
      const caller = callers.of(call);
      for (const id of items) {
        yield* requireLeaseRead(member.auth.authorizer, leases, caller, id);
        if (meter.spend()) yield;
      }
    }
    const head = LeaseLeasesResponse.encode({ header: this.#context.coldHeader(), leases: [] }).finish();
    return yield* encodeWithList(head, { field: 2, items, encode: (ID) => LeaseStatus.encode({ ID }).finish() }, meter);
  }

  #keepAlive(call: StreamCall): void {
    if (!this.#context.admit(call, "stream")) return;
    this.#guard.track(call);
    const renewals = new Renewals(this.#context, call);
    const gate = new MessageGate(this.#context, call);
    call.onMessage((bytes) =>
      gate.pass(bytes, (message) =>
        this.#context.attemptRequest(call, "lease-keepalive", () => renewals.request(message)),
      ),
    );
    call.onHalfClose(() => gate.after(() => renewals.finish()));
    call.onClose(() => renewals.close());
  }
}

/** Responds to the renewals of one stream in arrival order. */
class Renewals {
  readonly #context: ServiceContext;
  readonly #call: StreamCall;
  readonly #waiting: bigint[] = [];
  #isBusy = false;
  #isFinished = false;
  #isClosed = false;
  #permissionCheck: Job | undefined;
  /** Ends the span of the renewal in flight. */
  #endSpan: EndSpan | undefined;

  constructor(context: ServiceContext, call: StreamCall) {
    this.#context = context;
    this.#call = call;
  }

  request(bytes: Uint8Array): void {
    const id = decodeRequest(decodeLeaseKeepAliveRequest, bytes);
    if (this.#waiting.length >= waitingRenewalsMax) throw new EtcdError("tooManyRequests");
    this.#waiting.push(id);
    this.#next();
  }

  /** The client has half-closed; end the stream after the last response. */
  finish(): void {
    this.#isFinished = true;
    this.#next();
  }

  close(): void {
    this.#isClosed = true;
    this.#permissionCheck?.cancel();
    this.#waiting.length = 0;
  }

  #next(): void {
    while (!this.#isBusy && !this.#isClosed) {
      const id = this.#waiting.shift();
      if (id === undefined) {
        if (this.#isFinished) this.#call.end();
        return;
      }
      this.#renew(id);
    }
  }

  #renew(id: bigint): void {
    this.#endSpan = this.#context.streamTracer?.renewal(this.#call, id);
    this.#context.attemptRequest(this.#call, "lease-keepalive", () => {
      if (this.#context.member.auth.isEnabled) this.#checkAndRenew(id);
      else this.#renewPermitted(id);
    });
  }

  /** Renewing a lease needs write permission for all of its keys. */
  #checkAndRenew(id: bigint): void {
    const { callers, leases, member } = this.#context;
    callers.require(this.#call);
    const caller = callers.of(this.#call);
    const check = requireLeaseWrite(member.auth.authorizer, leases, caller, id);
    if (member.auth.authorizer.isAdmin(caller) || (member.lessor.lookup(id)?.keyCount ?? 0) <= checkedImmediatelyMax) {
      runToCompletion(check);
      return this.#renewPermitted(id);
    }
    this.#isBusy = true;
    const permitted = (): void => {
      this.#isBusy = false;
      this.#renewPermitted(id);
      this.#next();
    };
    this.#permissionCheck = slicerOf(member.platform.clock).defer("permission check", check, permitted, (error) =>
      this.#context.attemptRequest(this.#call, "lease-keepalive", () => {
        throw error;
      }),
    );
  }

  #renewPermitted(id: bigint): void {
    // As in etcd, the header is encoded before the renewal.
    const header = this.#context.header(this.#context.member.store.currentRevision);
    const renewedTtl = this.#context.member.tryRenewLease(id);
    if (renewedTtl !== undefined) return this.#respond(id, renewedTtl, header);
    const ownedHeader = copyBytes(header);
    this.#isBusy = true;
    let isSynchronous = true;
    this.#context.member.renewLease(id, (error, ttlSeconds) => {
      this.#isBusy = false;
      if (this.#isClosed) return;
      if (error !== undefined && error.reason !== "leaseNotFound") return this.#context.fail(this.#call, error);
      this.#respond(id, error === undefined ? ttlSeconds : 0, ownedHeader);
      if (!isSynchronous) this.#next();
    });
    isSynchronous = false;
  }

  #respond(id: bigint, ttlSeconds: number, header: Uint8Array): void {
    this.#endSpan?.();
    const response = new Uint8Array(sizeOfLeaseKeepAliveResponse(id, ttlSeconds, header));
    writeLeaseKeepAliveResponse(id, ttlSeconds, header, response, 0);
    this.#call.send(response);
  }
}

function bound(context: ServiceContext): Pick<ServiceContext, "unary"> {
  return { unary: context.unary.bind(context) };
}
