/**
 * Shared by all services: the member, response headers, the admission checks of every call, and the mapping of errors
 * to statuses.
 */
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { type Share, slicerOf } from "../../platform/slicer.ts";
import type { Caller } from "../../auth/caller.ts";
import { type LeasedKeys, requireRange, requireTxn } from "../../auth/request-permissions.ts";
import { copyBytes } from "../../base/bytes.ts";
import { CorruptionError } from "../../base/corruption.ts";
import type { StreamCall, UnaryCall } from "../../grpc/calls.ts";
import type { ClientBudget } from "../../client-budget/client-budget.ts";
import { DiskError } from "../../platform/disk.ts";
import { diagnosticHeader } from "../../wire/diagnostic-header.ts";
import { Code, EtcdError } from "../../wire/errors.ts";
import type { ResponseHeader } from "../../wire/gen/etcdserverpb/rpc.ts";
import { HeaderEncoder } from "../../wire/hot/response-header.ts";
import type { RangeRequest, TxnRequest } from "../../wire/hot/types.ts";
import { decodeRequest } from "../../wire/wire-error.ts";
import { assert } from "../../base/assert.ts";
import type { ApplyResult } from "../contract/apply-result.ts";
import type { Member, ProposalCallback } from "../contract/member.ts";
import type { StreamTracer } from "../contract/stream-tracer.ts";
import type { MemberStatistics } from "../statistics/member-statistics.ts";
import { Callers } from "./callers.ts";
import { permissionFor } from "./method-permissions.ts";
import { PinnedViews } from "./pinned-views.ts";
import { Proposer } from "./proposer.ts";
import { RunningRecipes } from "./locks/running-recipes.ts";
import { ServiceMetrics } from "./service-metrics.ts";
import { Tenants } from "./tenants.ts";
import { WaitingRequests } from "./waiting-requests.ts";
import { WideTxnQueue } from "./wide-txn-queue.ts";

/** Codec of one message, as generated. */
export interface MessageCodec<T> {
  encode(message: T): { finish(): Uint8Array };
  decode(bytes: Uint8Array): T;
}

/** The result whose `kind` may be `Kind`. */
type ResultOf<Kind, Result = ApplyResult> = Result extends { readonly kind: infer K }
  ? Kind extends K
    ? Result
    : never
  : never;

type AnyCall = Pick<UnaryCall, "fail" | "metadata" | "path" | "tls">;

/** The methods that a learner serves. KvService also restricts Range to serializable reads. */
const learnerMethods = new Set([
  "/etcdserverpb.Maintenance/Status",
  "/etcdserverpb.Maintenance/Snapshot",
  "/etcdserverpb.Maintenance/Defragment",
  "/etcdserverpb.KV/Range",
  "/quoratepb.Backup/TakeBase",
  "/quoratepb.Host/Describe",
  "/quoratepb.Space/Usage",
  "/quoratepb.Statistics/Load",
  "/quoratepb.Statistics/Health",
  "/quoratepb.Statistics/Heat",
]);

const leaseRevokePath = "/etcdserverpb.Lease/LeaseRevoke";

/** Upstream rejects HashKV too, but `quorate doctor` must compare a learner's data before it advises a promotion. */
function isServedByLearner(call: AnyCall): boolean {
  if (learnerMethods.has(call.path)) return true;
  return call.path === "/etcdserverpb.Maintenance/HashKV" && call.metadata(diagnosticHeader) !== undefined;
}

export class ServiceContext {
  readonly member: Member;
  readonly meter: WorkMeter;
  /** Undefined unless calls are traced. */
  readonly streamTracer: StreamTracer | undefined;
  /** Calls by kind and client API version, for `etcd_server_client_requests_total`: `unary 3.6` → count. */
  readonly clientRequests = new Map<string, number>();
  readonly recipes = new RunningRecipes();
  readonly metrics = new ServiceMetrics();
  readonly statistics: MemberStatistics;
  readonly callers: Callers;
  readonly waiting: WaitingRequests;
  readonly tenants: Tenants;
  readonly wideTxns: WideTxnQueue;
  /** For permission checks on the keys of a lease. */
  readonly leases: LeasedKeys;
  readonly proposer: Proposer;
  readonly budget: ClientBudget;
  readonly pinnedViews: PinnedViews;
  readonly #headers: HeaderEncoder;
  /**
   * Caches the last call's client API version and its keys in `clientRequests`. The next call nearly always has the
   * same version.
   */
  #version = "";
  #versionKeys = { unary: "unary ", stream: "stream " };

  constructor(
    member: Member,
    statistics: MemberStatistics,
    budget: ClientBudget,
    streamTracer: StreamTracer | undefined,
  ) {
    this.budget = budget;
    this.pinnedViews = new PinnedViews(member, budget);
    this.statistics = statistics;
    this.member = member;
    this.meter = slicerOf(member.platform.clock).meter;
    this.streamTracer = streamTracer;
    this.callers = new Callers(member);
    const { maxRequestBytes, maxTxnOps, memory } = member.config;
    this.waiting = new WaitingRequests(Math.max(memory.waitingBytes, 8 * maxRequestBytes), member.auth);
    this.tenants = new Tenants(member, this.waiting);
    this.wideTxns = new WideTxnQueue(slicerOf(member.platform.clock), maxTxnOps);
    this.leases = { keysOf: (leaseId) => member.lessor.attachedKeys(leaseId) };
    this.proposer = new Proposer(this);
    this.#headers = new HeaderEncoder({ clusterId: member.clusterId, memberId: member.memberId });
  }

  /**
   * The encoded header field of a response. It must not be modified and is valid until the next call. As in etcd, its term is that of
   * the last applied entry, by which clients recognize a member that lags behind an election.
   */
  header(revision: number, term: number = this.member.raft.appliedTerm): Uint8Array {
    return this.#headers.encode(revision, term);
  }

  /** The response header as an object, for generated codecs off the hot path. The revision defaults to the store's. */
  coldHeader(revision: number = this.member.store.currentRevision): ResponseHeader {
    const { clusterId, memberId, raft } = this.member;
    return { clusterId, memberId, revision: BigInt(revision), raftTerm: BigInt(raft.appliedTerm) };
  }

  /** Returns whether the call may proceed. If not, the call has been failed. */
  admit(call: UnaryCall | StreamCall, kind: "unary" | "stream"): boolean {
    // A revocation never waits, and would fail the waiting puts that use its lease.
    if (this.waiting.bytes > 0 && call.path === leaseRevokePath) this.tenants.releaseWrites(call);
    if (this.member.raft.isLearner && !isServedByLearner(call)) {
      this.fail(call, new EtcdError("notSupportedForLearner"));
      return false;
    }
    const version = call.metadata("client-api-version") ?? "unknown";
    if (version !== this.#version) {
      if (!isUtf8(version)) {
        this.fail(call, new EtcdError("invalidClientApiVersion"));
        return false;
      }
      this.#version = version;
      this.#versionKeys = { unary: `unary ${version}`, stream: `stream ${version}` };
    }
    const key = this.#versionKeys[kind];
    this.clientRequests.set(key, (this.clientRequests.get(key) ?? 0) + 1);
    if (call.metadata("hasleader") === "true" && this.member.raft.leaderId === 0n) {
      this.fail(call, new EtcdError("noLeader"));
      return false;
    }
    return !this.member.auth.isEnabled || this.#isPermitted(call);
  }

  #isPermitted(call: AnyCall): boolean {
    try {
      const permission = permissionFor(call.path);
      if (permission === "admin") this.callers.requireAdmin(call);
      else if (permission === "caller") this.callers.require(call);
      return true;
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.fail(call, error);
      return false;
    }
  }

  /** Checks permission for a read that is served without a proposal. @throws {EtcdError} */
  requireRead(caller: Caller, key: Uint8Array, rangeEnd: Uint8Array): void {
    if (!this.member.auth.isEnabled) return;
    this.member.auth.authorizer.requireRead(caller, key, rangeEnd);
    this.requireCurrent(caller);
  }

  /** As {@link requireRead}, for a range of keys. */
  *requireRange(caller: Caller, request: RangeRequest): Steps<void> {
    if (!this.member.auth.isEnabled) return;
    yield* requireRange(this.member.auth.authorizer, caller, request);
    this.requireCurrent(caller);
  }

  /**
   * A request served without a proposal needs exactly the caller's auth revision. A signed token may carry a later one
   * that this member has not applied.
   *
   * @throws {EtcdError} `authOldRevision`.
   */
  requireCurrent({ revision }: Caller): void {
    if (revision !== 0 && revision !== this.member.auth.revision) throw new EtcdError("authOldRevision");
  }

  /** Checks permission for every compare and operation of a transaction. @throws {EtcdError} */
  *requireTxn(caller: Caller, request: TxnRequest): Steps<void> {
    const { auth } = this.member;
    if (auth.isEnabled) yield* requireTxn(auth.authorizer, this.leases, caller, request);
  }

  fail(call: AnyCall, error: EtcdError): void {
    call.fail(error.code, error.message);
  }

  /** Runs a step of a call. An EtcdError becomes the call's status; any other error is a bug and is rethrown. */
  attempt(call: AnyCall, step: () => void): void {
    try {
      step();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.fail(call, error);
    }
  }

  /** As {@link attempt} for sliced work, which ends early if the call does. @param share - whose turns it waits for. */
  attemptInSlices(call: UnaryCall | StreamCall, operation: string, steps: Steps<void>, share?: Share): void {
    const failed = (error: unknown): void => {
      if (!(error instanceof EtcdError)) throw error;
      this.fail(call, error);
    };
    const job = slicerOf(this.member.platform.clock).start(operation, steps, () => undefined, failed, share);
    if ("onCancel" in call) call.onCancel(() => job.cancel());
    else call.onClose(() => job.cancel());
  }

  /** Responds with the message that `steps` encode. */
  respondInSlices(call: UnaryCall, operation: string, steps: Steps<Uint8Array>): void {
    function* respond(): Steps<void> {
      call.respond(yield* steps);
    }
    this.attemptInSlices(call, operation, respond());
  }

  /** As {@link attempt} for a request of a stream; counts those that fail. */
  attemptRequest(call: AnyCall, api: "watch" | "lease-keepalive", step: () => void): void {
    try {
      step();
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      this.metrics.streamFailed(api);
      this.fail(call, error);
    }
  }

  /**
   * Like {@link attempt}, for an asynchronous step. A disk error here, such as no space for a copy, affects only this
   * client and is returned to it. WAL and commit failures are fatal where they occur.
   */
  attemptLater(call: AnyCall, step: () => Promise<void>): void {
    step().catch((error: unknown) => {
      if (error instanceof CorruptionError) this.member.backend.noteCorruption();
      if (error instanceof EtcdError) this.fail(call, error);
      else if (error instanceof DiskError) call.fail(Code.Unknown, error.message);
      else if (error instanceof CorruptionError) call.fail(Code.DataLoss, error.message);
      else this.raise(error);
    });
  }

  /**
   * Creates the handler of a unary method off the hot path. It decodes the request and encodes the response passed to
   * `reply`. `handle` owns its arguments.
   */
  unary<Request, Response>(
    request: MessageCodec<Request>,
    response: MessageCodec<Response>,
    handle: (
      request: Request,
      reply: (message: Response) => void,
      call: UnaryCall,
      bytes: Uint8Array,
    ) => void | Promise<void>,
  ): (call: UnaryCall, bytes: Uint8Array) => void {
    return (call, borrowed) => {
      if (!this.admit(call, "unary")) return;
      this.attempt(call, () => {
        const bytes = copyBytes(borrowed);
        const decoded = decodeRequest((input: Uint8Array) => request.decode(input), bytes);
        const pending = handle(decoded, (message) => call.respond(response.encode(message).finish()), call, bytes);
        if (pending !== undefined) this.attemptLater(call, () => pending);
      });
    };
  }

  /** Creates a callback for `propose` that fails the call on error, and otherwise passes the result to `then`. */
  settle<Kind extends ApplyResult["kind"]>(
    call: AnyCall,
    kind: Kind,
    then: (result: ResultOf<Kind>) => void,
  ): ProposalCallback {
    return (error, result) => {
      if (error !== undefined) return this.fail(call, error);
      assert(result?.kind === kind, "result of another kind of proposal");
      then(result as ResultOf<Kind>);
    };
  }

  /** Rethrows a bug from a promise as an uncaught exception instead of an unhandled rejection. */
  raise(error: unknown): void {
    this.member.platform.clock.nextIteration(() => {
      throw error;
    });
  }
}

/** Metadata is decoded as Latin-1, one character per byte. */
function isUtf8(text: string): boolean {
  if (/^[\x20-\x7e]*$/.test(text)) return true;
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(Buffer.from(text, "latin1"));
    return true;
  } catch {
    return false;
  }
}
