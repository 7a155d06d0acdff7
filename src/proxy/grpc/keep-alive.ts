/**
 * `Lease/LeaseKeepAlive` through the proxy. Clients with the same credentials share one upstream stream, and concurrent
 * renewals of one lease share one upstream request.
 *
 * @see etcd server/proxy/grpcproxy/lease.go
 */
import type { ClientError } from "../../client/client-error.ts";
import { messageStream } from "../../client/message-stream.ts";
import { methods } from "../../client/methods.ts";
import { ReopenedStream } from "../../client/tools/reopened-stream.ts";
import type { StreamCall } from "../../grpc/calls.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import { GrpcError } from "../../grpc/status.ts";
import type { Clock } from "../../platform/clock.ts";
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
/** Maximum number of pending renewals on one upstream stream. */
const waitingMax = 100_000;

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
    shared.clients++;
    call.onMessage((bytes) => {
      try {
        shared.renew(readMessage(LeaseKeepAliveRequest, bytes).ID, call);
      } catch (error) {
        failCall(call, error);
      }
    });
    call.onHalfClose(() => shared.finish(call));
    call.onClose(() => {
      shared.clients--;
      if (shared.clients > 0) return;
      streams.delete(key);
      shared.close();
    });
  });
}

class KeepAliveStream {
  readonly #clock: Clock;
  readonly #stream: ReopenedStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  /** Lease ID → the client streams waiting for its response, once per request. */
  readonly #waiting = new Map<bigint, StreamCall[]>();
  /** Client streams that are half-closed. */
  readonly #finishing = new Set<StreamCall>();
  #waitingCount = 0;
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

  renew(leaseId: bigint, call: StreamCall): void {
    if (this.#waitingCount >= waitingMax) {
      call.fail(Code.ResourceExhausted, "too many pending lease renewals");
      return;
    }
    this.#waitingCount++;
    const waiting = this.#waiting.get(leaseId);
    if (waiting !== undefined) {
      waiting.push(call);
      return;
    }
    this.#waiting.set(leaseId, [call]);
    if (this.#stream.isOpen) this.#stream.send({ ID: leaseId });
    else this.#stream.start();
  }

  /** Handles a half-close: the client's stream ends after its last response. */
  finish(call: StreamCall): void {
    this.#finishing.add(call);
    this.#endFinished();
  }

  close(): void {
    this.#stream.close();
  }

  #onResponse(response: LeaseKeepAliveResponse): void {
    this.#lostSince = undefined;
    const waiting = this.#waiting.get(response.ID) ?? [];
    this.#waiting.delete(response.ID);
    this.#waitingCount -= waiting.length;
    const bytes = messageBytes(LeaseKeepAliveResponse, response);
    for (const call of waiting) if (!call.cancelled) call.send(bytes);
    this.#endFinished();
  }

  #endFinished(): void {
    for (const call of this.#finishing) {
      const isWaiting = [...this.#waiting.values()].some((calls) => calls.includes(call));
      if (isWaiting && !call.cancelled) continue;
      this.#finishing.delete(call);
      call.end();
    }
  }

  #onStreamLost(cause: ClientError | undefined): boolean {
    if (this.#waiting.size === 0) return false;
    const error = grpcErrorOf(cause ?? new GrpcError(Code.Unavailable, "the member has ended the stream"));
    const now = this.#clock.monotonic();
    this.#lostSince ??= now;
    const isTransient = error.code === Code.Unavailable && error.message !== reasons.noLeader.message;
    if (isTransient && now - this.#lostSince < reconnectTimeoutMs) return true;
    const waiting = new Set([...this.#waiting.values()].flat());
    this.#waiting.clear();
    this.#waitingCount = 0;
    this.#lostSince = undefined;
    for (const call of waiting) failCall(call, error);
    return false;
  }
}
