/**
 * The proxy's connection to the members. Calls are forwarded as bytes on the next usable connection, with the caller's
 * token, deadline and cancellation. A call that was not sent, a Range that lost its connection, and a read that a member
 * rejected for lack of a leader are sent again.
 */
import { Channel, type ChannelOptions } from "../../client/channel.ts";
import { methods } from "../../client/methods.ts";
import { type CallSource, callUnary, openStream } from "../../client/resend.ts";
import type { CallOptions, ClientStream, GrpcClient, Metadata } from "../../grpc/client.ts";
import { GrpcError } from "../../grpc/status.ts";
import { sleep } from "../../platform/sleep.ts";
import { Code, reasons } from "../../wire/errors.ts";

/** The `client-api-version` that the proxy sends to members. */
const apiVersion = "3.6";
/**
 * As in etcd's proxy, these calls wait for a member for as long as their client does. The others fail once every member is
 * unreachable, so that the client can try another proxy.
 */
const waitingPaths = /^\/etcdserverpb\.(KV|Lease|Watch)\//;
/** Reads that any member can serve. */
const readPaths: ReadonlySet<string> = new Set(
  [methods.range, methods.leaseTimeToLive, methods.leaseList, methods.memberList].map(({ path }) => path),
);
/** Maximum wait for a connection, unless a client's call may wait longer. */
const connectionWaitMs = 5000;
/** Pause between rounds of attempts over all endpoints. */
const retryPauseMs = 25;
/** Maximum number of attempts per endpoint. */
const roundsMax = 3;
/** Grace period for calls on the old connections after the endpoints change. */
const closeGraceMs = 30_000;

/** The client on whose behalf the proxy calls a member. */
export interface Caller {
  /** The caller's token, under the metadata key that it arrived with. Empty without authentication. */
  readonly credentials: Metadata;
  /** The caller sent `hasleader`: a member without a leader must reject the call. */
  readonly requiresLeader: boolean;
  /** Monotonic milliseconds. */
  readonly deadline?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The caller for the proxy's own requests. */
export const anonymousCaller: Caller = { credentials: {}, requiresLeader: false };

/** Extracts the caller from a call's metadata and deadline. */
export function callerOf(
  call: { metadata(name: string): string | undefined; readonly deadline: number | undefined },
  signal?: AbortSignal,
): Caller {
  const credentials: Record<string, string> = {};
  for (const name of ["token", "authorization"]) {
    const value = call.metadata(name);
    if (value !== undefined) credentials[name] = value;
  }
  return { credentials, requiresLeader: call.metadata("hasleader") === "true", deadline: call.deadline, signal };
}

/** A map key that is equal for callers that members cannot distinguish. */
export function callerKey({ credentials, requiresLeader }: Caller): string {
  return JSON.stringify([credentials, requiresLeader]);
}

export class Upstream {
  readonly #options: ChannelOptions;
  #channel: Channel;

  constructor(options: ChannelOptions) {
    this.#options = options;
    this.#channel = new Channel(options);
  }

  get endpoints(): readonly string[] {
    return this.#channel.endpoints;
  }

  /** Switches to new endpoints. Calls on the old connections get a grace period. */
  useEndpoints(endpoints: readonly string[]): void {
    const previous = this.#channel;
    this.#channel = new Channel({ ...this.#options, endpoints });
    this.#options.clock.setTimer(() => previous.close(), closeGraceMs);
  }

  /** @param request - owned. @throws {GrpcError} Unavailable when no member can be reached. */
  async unary(path: string, request: Uint8Array, caller: Caller): Promise<Uint8Array> {
    const { length } = this.endpoints;
    for (let attempt = 1; ; attempt++) {
      try {
        return await callUnary(this.#sourceOf(path, caller), path, request);
      } catch (error) {
        if (!isRetryable(path, error, caller, length) || attempt >= length * roundsMax) throw error;
      }
      if (attempt % length === 0) await this.#pause();
    }
  }

  /** @throws {GrpcError} if no member is reachable. */
  stream(path: string, caller: Caller): Promise<ClientStream> {
    return openStream(this.#sourceOf(path, caller), path);
  }

  close(): void {
    this.#channel.close();
  }

  #sourceOf(path: string, caller: Caller): CallSource {
    const { deadline, signal } = caller;
    // The proxy's own calls have no client that would end the wait.
    const ownLimit = signal === undefined ? this.#options.clock.monotonic() + connectionWaitMs : undefined;
    return {
      connection: () => (waitingPaths.test(path) ? this.#connection(caller, deadline ?? ownLimit) : this.#reachable()),
      options: () => this.#callOptions(caller),
    };
  }

  async #connection(caller: Caller, waitUntilMs: number | undefined): Promise<GrpcClient> {
    const { deadline, signal } = caller;
    const channel = this.#channel;
    try {
      return await channel.connection(waitUntilMs, signal);
    } catch (error) {
      if (channel !== this.#channel) return this.#connection(caller, waitUntilMs);
      if (!(error instanceof GrpcError) || deadline !== undefined || signal?.aborted === true) throw error;
      throw new GrpcError(Code.Unavailable, error.message, { cause: error });
    }
  }

  /** Waits only for connection attempts that follow no failure. */
  async #reachable(): Promise<GrpcClient> {
    const channel = this.#channel;
    const ready = channel.nextConnection();
    if (ready !== undefined) return ready;
    await channel.firstAttempts(connectionWaitMs);
    const connection = channel.nextConnection();
    if (connection !== undefined) return connection;
    throw new GrpcError(Code.Unavailable, channel.lastError ?? "there is no connection available");
  }

  #callOptions({ credentials, requiresLeader, deadline, signal }: Caller): CallOptions {
    const remainingMs = deadline === undefined ? undefined : Math.max(1, deadline - this.#options.clock.monotonic());
    return {
      metadata: { "client-api-version": apiVersion, ...credentials, ...(requiresLeader ? { hasleader: "true" } : {}) },
      ...(signal === undefined ? {} : { signal }),
      ...(remainingMs === undefined ? {} : { timeoutMs: remainingMs }),
    };
  }

  #pause(): Promise<void> {
    return sleep(this.#options.clock, retryPauseMs);
  }
}

/** The failure of a write is passed on, because the write may have been applied. So is an error that a member waited for. */
function isRetryable(path: string, error: unknown, { requiresLeader }: Caller, endpointCount: number): boolean {
  if (!(error instanceof GrpcError) || error.code !== Code.Unavailable) return false;
  // With `hasleader`, a member without a leader rejects the call at once, and another member may have one.
  if (error.message === reasons.noLeader.message) return requiresLeader && endpointCount > 1 && readPaths.has(path);
  if (error.message === reasons.leaderChanged.message) return path === methods.range.path;
  return path === methods.range.path && !error.message.startsWith("etcdserver: ");
}
