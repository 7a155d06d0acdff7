/** `etcdserverpb.Lease`. Keep-alives do not go through Raft: the primary renews them in memory. */
import { requireLeaseRead } from "../../auth/request-permissions.ts";
import { promised } from "../../base/promised.ts";
import type { Steps } from "../../base/steps.ts";
import type { StreamCall, UnaryCall } from "../../grpc/calls.ts";
import { slicerOf } from "../../platform/slicer.ts";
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
import { encodeTimeToLive, type TimeToLive } from "../../wire/lease-time-to-live.ts";
import { encodeWithList } from "../../wire/long-list.ts";
import type { LeaderGuard } from "./leader-guard.ts";
import { RenewalQueue } from "./renewal-queue.ts";
import type { ServiceContext } from "./service-context.ts";
import { MessageGate, type MethodRegistry } from "./token-gate.ts";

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
    const callback = this.#context.settle(call, "leaseGrant", ({ leaseId, ttlSeconds, revision }) =>
      reply({ header: this.#context.coldHeader(revision), ID: leaseId, TTL: BigInt(ttlSeconds), error: "" }),
    );
    this.#context.proposer.grantLease({ call, callback, retained: request }, request);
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
    await promised((done) => member.readIndex(done, call, "applied"));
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
    const renewals = new RenewalQueue(this.#context, call);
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

function bound(context: ServiceContext): Pick<ServiceContext, "unary"> {
  return { unary: context.unary.bind(context) };
}
