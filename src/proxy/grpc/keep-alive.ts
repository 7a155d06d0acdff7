/**
 * `Lease/LeaseKeepAlive` through the proxy. Clients with the same credentials share one upstream stream, and concurrent
 * renewals of one lease share one upstream request.
 *
 * @see etcd server/proxy/grpcproxy/lease.go
 */
import type { Steps } from "../../base/steps.ts";
import type { ClientError } from "../../client/client-error.ts";
import { messageStream } from "../../client/message-stream.ts";
import { methods } from "../../client/methods.ts";
import { ReopenedStream } from "../../client/tools/reopened-stream.ts";
import type { StreamCall } from "../../grpc/calls.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import { GrpcError } from "../../grpc/status.ts";
import type { Clock } from "../../platform/clock.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { Code, reasons } from "../../wire/errors.ts";
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { failCall, grpcErrorOf } from "./forward.ts";
import { messageBytes, readMessage } from "./messages.ts";
import { callerKey, callerOf, anonymousCaller, type Caller, type Upstream } from "./upstream.ts";

const { path } = methods.leaseKeepAlive;
/** Delay before a lost stream is reopened. */
const reopenMs = 100;
/** How long renewals wait for a member before their client streams fail. */
const reconnectTimeoutMs = 5000;
/** What the client budget is charged for a pending renewal. */
const renewalBytes = 256;
/** One response serves this many of a client's renewals of a lease, which bounds its work. The rest get another request. */
const mergedMax = 1024;

/** A client's stream. */
interface Renewer {
  readonly call: StreamCall;
  /** Lease ID → the number of its requests without a response. */
  readonly pending: Map<bigint, number>;
  isHalfClosed: boolean;
}

export function registerKeepAlive(server: GrpcServer, upstream: Upstream, clock: Clock): void {
  const streams = new Map<string, KeepAliveStream>();
  server.bidi(path, (call) => {
    const caller = callerOf(call);
    const key = callerKey(caller);
    let stream = streams.get(key);
    if (stream === undefined) {
      stream = new KeepAliveStream(upstream, clock, caller);
      streams.set(key, stream);
    }
    const shared = stream;
    const renewer: Renewer = { call, pending: new Map(), isHalfClosed: false };
    shared.clients++;
    call.onMessage((bytes) => {
      try {
        shared.renew(readMessage(LeaseKeepAliveRequest, bytes).ID, renewer);
      } catch (error) {
        failCall(call, error);
      }
    });
    call.onHalfClose(() => {
      renewer.isHalfClosed = true;
      endIfDone(renewer);
    });
    call.onClose(() => {
      shared.clients--;
      if (shared.clients > 0) return shared.leave(renewer);
      streams.delete(key);
      shared.close();
    });
  });
}

/** A half-closed stream ends after its last response. */
function endIfDone({ call, pending, isHalfClosed }: Renewer): void {
  if (isHalfClosed && pending.size === 0) call.end();
}

class KeepAliveStream {
  readonly #clock: Clock;
  readonly #stream: ReopenedStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  /** Lease ID → the client streams waiting for its response. */
  readonly #waiting = new Map<bigint, Set<Renewer>>();
  #lostSince: number | undefined;
  /** Number of open client streams. */
  clients = 0;

  constructor(upstream: Upstream, clock: Clock, { credentials, requiresLeader }: Caller) {
    this.#clock = clock;
    const caller: Caller = { ...anonymousCaller, credentials, requiresLeader };
    this.#stream = new ReopenedStream({
      clock,
      open: async () => messageStream(methods.leaseKeepAlive, await upstream.stream(path, caller)),
      reopenMs,
      owner: {
        opened: () => {
          for (const ID of this.#waiting.keys()) this.#stream.send({ ID });
        },
        received: (response) => this.#onResponse(response),
        lost: (error) => this.#onStreamLost(error),
      },
    });
  }

  renew(leaseId: bigint, renewer: Renewer): void {
    renewer.pending.set(leaseId, (renewer.pending.get(leaseId) ?? 0) + 1);
    this.#request(leaseId, renewer);
    renewer.call.hold(renewalBytes);
  }

  /** Drops the renewals of a client whose stream has ended, because they are no longer charged. */
  leave(renewer: Renewer): void {
    if (renewer.pending.size > 0) slicerOf(this.#clock).defer("stream teardown", this.#drop(renewer), () => undefined);
  }

  close(): void {
    this.#stream.close();
  }

  *#drop(renewer: Renewer): Steps<void> {
    const { meter } = slicerOf(this.#clock);
    for (const leaseId of renewer.pending.keys()) {
      const waiting = this.#waiting.get(leaseId);
      if (waiting?.delete(renewer) === true && waiting.size === 0) this.#waiting.delete(leaseId);
      if (meter.spend(1 / 4)) yield;
    }
  }

  #request(leaseId: bigint, renewer: Renewer): void {
    const waiting = this.#waiting.get(leaseId);
    if (waiting !== undefined) return void waiting.add(renewer);
    this.#waiting.set(leaseId, new Set([renewer]));
    if (this.#stream.isOpen) this.#stream.send({ ID: leaseId });
    else this.#stream.start();
  }

  #onResponse(response: LeaseKeepAliveResponse): void {
    this.#lostSince = undefined;
    const { ID: leaseId } = response;
    const waiting = this.#waiting.get(leaseId) ?? [];
    this.#waiting.delete(leaseId);
    const bytes = messageBytes(LeaseKeepAliveResponse, response);
    for (const renewer of waiting) {
      const { call, pending } = renewer;
      if (call.cancelled) continue;
      const count = pending.get(leaseId)!;
      const served = Math.min(count, mergedMax);
      if (served === count) pending.delete(leaseId);
      else {
        pending.set(leaseId, count - served);
        this.#request(leaseId, renewer);
      }
      call.hold(-served * renewalBytes);
      for (let sent = 0; sent < served; sent++) call.send(bytes);
      endIfDone(renewer);
    }
  }

  #onStreamLost(cause: ClientError | undefined): boolean {
    if (this.#waiting.size === 0) return false;
    const error = grpcErrorOf(cause ?? new GrpcError(Code.Unavailable, "the member has ended the stream"));
    const now = this.#clock.monotonic();
    this.#lostSince ??= now;
    const isTransient = error.code === Code.Unavailable && error.message !== reasons.noLeader.message;
    if (isTransient && now - this.#lostSince < reconnectTimeoutMs) return true;
    const waiting = new Set([...this.#waiting.values()].flatMap((renewers) => [...renewers]));
    this.#waiting.clear();
    this.#lostSince = undefined;
    for (const { call } of waiting) failCall(call, error);
    return false;
  }
}
