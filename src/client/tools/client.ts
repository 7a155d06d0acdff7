/**
 * The etcd client of the command-line tools: typed calls over a {@link Channel}, with clientv3's deadlines, retries and
 * error messages. The other files in this folder build watches, leases and locks on it.
 */
import { quorumSize } from "../../base/quorum.ts";
import type { Metadata } from "../../grpc/client.ts";
import { GrpcError } from "../../grpc/status.ts";
import type { Timer } from "../../platform/clock.ts";
import { sleep } from "../../platform/sleep.ts";
import { diagnosticHeader } from "../../wire/diagnostic-header.ts";
import { auditRefusalMessage } from "../../wire/audit-refusal.ts";
import { Code, reasons } from "../../wire/errors.ts";
import { Channel, type ChannelOptions } from "../channel.ts";
import { ClientError, clientError, type ConnectionCause, statusText } from "../client-error.ts";
import { parseEndpoint } from "../endpoint.ts";
import { encodeFields, type Fields, type MessageStream, messageStream } from "../message-stream.ts";
import { methods, type Method } from "../methods.ts";
import { type CallSource, callUnary, openStream } from "../resend.ts";

export type { Fields, MessageStream } from "../message-stream.ts";

/** The `client-api-version` sent with every call. */
const apiVersion = "3.6";

/** Maximum attempts per call, as in clientv3. */
const attemptsMax = 100;

/** Backoff after a quorum of the endpoints has failed. */
const retryPauseMs = 25;

/** Timeout of an Authenticate call. A member without a quorum fails the call sooner. */
const tokenTimeoutMs = 10_000;

export interface Credentials {
  readonly user: string;
  readonly password: string;
}

/** Returns `error`, or a replacement that names the cause of a connection failure or timeout. */
export type Explainer = (error: ClientError, channel: Channel) => Promise<ClientError>;

export interface ClientOptions extends ChannelOptions {
  /** Replaces clientv3's messages for unreachable endpoints, and its log line for each failed attempt. */
  readonly explain?: Explainer | undefined;
  readonly credentials?: Credentials | undefined;
  /** An externally obtained token, which is never refreshed. Use it instead of {@link credentials}. */
  readonly token?: string | undefined;
  /** How long a call waits for a connection and retries. Default: the call's whole timeout. */
  readonly failoverTimeoutMs?: number | undefined;
}

export interface CallOptions {
  /** Default: no deadline. See also {@link ClientOptions.failoverTimeoutMs}. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** The request is idempotent, so it is retried even if the outcome of an attempt is unknown. */
  readonly isRepeatable?: boolean;
  /** Fail when the member has lost its leader. */
  readonly requireLeader?: boolean;
  /** Unimplemented is an expected result and is not logged. */
  readonly mayBeMissing?: boolean;
  /** Asks the member to omit the call from its load statistics. */
  readonly isDiagnostic?: boolean;
  /** One of the client's endpoints, which alone may take the call. */
  readonly endpoint?: string;
}

function isUnimplemented(error: unknown): boolean {
  return error instanceof GrpcError && error.code === Code.Unimplemented;
}

/** Timers have millisecond resolution, so a timer for a deadline may fire this much early. */
const timerSlackMs = 2;

/** Deadlines in monotonic milliseconds; undefined = none. */
interface TimeLimits {
  /** Deadline for the response. */
  readonly deadline: number | undefined;
  /** Deadline for connecting and retrying. */
  readonly failoverDeadline: number | undefined;
}

export class Client {
  readonly channel: Channel;
  readonly #options: ClientOptions;
  #token: string | undefined;
  /** The Authenticate call in flight, shared by all calls that need a token. */
  #renewal: Promise<void> | undefined;

  /** @throws {ClientError} without endpoints. */
  constructor(options: ClientOptions) {
    if (options.endpoints.length === 0) {
      const text = "etcdclient: no available endpoints";
      throw new ClientError(Code.Unavailable, text, text);
    }
    this.#options = options;
    this.#token = options.token;
    this.channel = new Channel(options);
  }

  get endpoints(): readonly string[] {
    return this.channel.endpoints;
  }

  /** The current auth token, valid on all members. */
  get token(): string | undefined {
    return this.#token;
  }

  /** Replaces {@link ClientOptions.token}. */
  useToken(token: string | undefined): void {
    this.#token = token;
  }

  /** Whether the client has a user and password, and so can request a token. */
  get hasCredentials(): boolean {
    return this.#options.credentials !== undefined;
  }

  /** Makes a unary call. @throws {ClientError} */
  async call<Request, Response>(
    method: Method<Request, Response>,
    fields: Fields<Request>,
    options: CallOptions = {},
  ): Promise<Response> {
    const bytes = encodeFields(method.request, fields);
    const { clock } = this.channel;
    const limits = this.#limitsOf(options);
    const { deadline, failoverDeadline = Infinity } = limits;
    for (let attempt = 0; ; attempt++) {
      await this.#backoffBefore(attempt);
      const token = this.#token;
      const start = clock.monotonic();
      try {
        return method.response.decode(await this.#attempt(method.path, bytes, limits, options));
      } catch (error) {
        if (this.#options.explain === undefined && !(options.mayBeMissing === true && isUnimplemented(error))) {
          this.#reportFailure(method.path, attempt, error);
        }
        const now = clock.monotonic();
        const isPastDeadline = now >= failoverDeadline - timerSlackMs;
        if (isPastDeadline || attempt + 1 >= attemptsMax || options.signal?.aborted === true) {
          throw await this.#explained(clientError(error, isPastDeadline));
        }
        if (timedOutBeforeStart(error, (now - start) / ((deadline ?? Infinity) - start))) continue;
        if (method !== methods.authenticate && (await this.#refreshStaleToken(error, token, deadline))) continue;
        const isRepeatable = method.repeatable || options.isRepeatable === true;
        if (!mayRetry(isRepeatable, error, this.endpoints.length)) throw await this.#explained(clientError(error));
      }
    }
  }

  /**
   * Opens a stream on the next usable connection. Requests a new token first, because a stream cannot change its token,
   * and the current one may expire or be lost in a member's restart.
   *
   * @throws {ClientError}
   */
  async open<Request, Response>(
    method: Method<Request, Response>,
    options: CallOptions = {},
  ): Promise<MessageStream<Request, Response>> {
    const limits = this.#limitsOf(options);
    const { deadline, failoverDeadline } = limits;
    try {
      if (this.hasCredentials) {
        await this.channel.connection(failoverDeadline, options.signal);
        await this.#tokenForStream(deadline);
      }
      const stream = await openStream(this.#sourceOf(method.path, limits, options), method.path);
      return messageStream(method, stream, deadline !== undefined);
    } catch (error) {
      throw await this.#explained(clientError(error, failoverDeadline !== undefined));
    }
  }

  /**
   * Requests a token. Does nothing without credentials or if authentication is disabled. Concurrent calls share one
   * request.
   *
   * @throws {ClientError}
   */
  async authenticate(timeoutMs: number): Promise<void> {
    if (!this.hasCredentials) return;
    this.#renewal ??= this.#requestToken(timeoutMs);
    await this.#renewal;
  }

  /** Why no endpoint is connected, without waiting for a call to time out. Empty if one is, or without `explain`. */
  async connectionCauses(): Promise<readonly ConnectionCause[]> {
    const text = "there is no connection available";
    return (await this.#explained(new ClientError(Code.Unavailable, text, text))).connectionCauses;
  }

  close(): void {
    this.channel.close();
  }

  async #explained(error: ClientError): Promise<ClientError> {
    return this.#options.explain?.(error, this.channel) ?? error;
  }

  #limitsOf({ timeoutMs }: CallOptions): TimeLimits {
    const now = this.channel.clock.monotonic();
    const failoverMs = Math.min(timeoutMs ?? Infinity, this.#options.failoverTimeoutMs ?? Infinity);
    return {
      deadline: timeoutMs === undefined ? undefined : now + timeoutMs,
      failoverDeadline: failoverMs === Infinity ? undefined : now + failoverMs,
    };
  }

  async #attempt(path: string, bytes: Uint8Array, limits: TimeLimits, options: CallOptions): Promise<Uint8Array> {
    if (limits.deadline !== undefined && limits.deadline <= this.channel.clock.monotonic()) {
      throw new GrpcError(Code.DeadlineExceeded, "context deadline exceeded");
    }
    return callUnary(this.#sourceOf(path, limits, options), path, bytes);
  }

  #sourceOf(path: string, { deadline, failoverDeadline }: TimeLimits, options: CallOptions): CallSource {
    const { channel } = this;
    return {
      connection: () => channel.connection(failoverDeadline, options.signal, options.endpoint),
      options: () => ({
        metadata: this.#metadata(options, path !== methods.authenticate.path),
        // Other reads are repeated after any Unavailable error.
        changesNothing: path === methods.authenticate.path || path === methods.authStatus.path,
        ...(options.signal === undefined ? {} : { signal: options.signal }),
        ...(deadline === undefined ? {} : { timeoutMs: Math.max(1, deadline - channel.clock.monotonic()) }),
      }),
    };
  }

  #metadata(options: CallOptions, includesToken: boolean): Metadata {
    return {
      "client-api-version": apiVersion,
      ...(options.requireLeader === true ? { hasleader: "true" } : {}),
      ...(options.isDiagnostic === true ? { [diagnosticHeader]: "true" } : {}),
      ...(this.#token === undefined || !includesToken ? {} : { token: this.#token }),
    };
  }

  /** Backs off each time that a quorum of the endpoints has been tried. */
  #backoffBefore(attempt: number): Promise<void> | undefined {
    const quorum = quorumSize(this.endpoints.length);
    if (attempt === 0 || attempt % quorum !== 0) return undefined;
    return sleep(this.channel.clock, retryPauseMs);
  }

  #reportFailure(path: string, attempt: number, error: unknown): void {
    this.#options.log.warn("retrying of unary invoker failed", {
      target: `etcd-endpoints://quorate/${targetOf(this.endpoints[0])}`,
      method: path,
      attempt,
      error: error instanceof GrpcError ? statusText(error) : String(error),
    });
  }

  /** Refreshes the token if the server rejected `token` as stale. @returns whether the call should be retried. */
  async #refreshStaleToken(error: unknown, token: string | undefined, deadline: number | undefined): Promise<boolean> {
    if (!(error instanceof GrpcError)) return false;
    // Users or roles changed concurrently. A client authenticated by its certificate can retry without a token.
    if (!this.hasCredentials) return error.message === reasons.authOldRevision.message;
    const stale: readonly string[] = [
      reasons.userEmpty.message,
      reasons.invalidAuthToken.message,
      reasons.authOldRevision.message,
    ];
    if (!stale.includes(error.message)) return false;
    if (this.#token === token) await this.#newToken(deadline);
    return true;
  }

  async #tokenForStream(deadline: number | undefined): Promise<void> {
    try {
      await this.#newToken(deadline);
    } catch (error) {
      const { code, description, message } = clientError(error);
      if (deadline !== undefined || code !== Code.DeadlineExceeded) throw error;
      // The timeout was the token request's; the stream itself has no deadline.
      throw new ClientError(Code.Unavailable, description, message, { cause: error });
    }
  }

  /** Waits for a new token, possibly requested by another call, until `deadline`. @throws {ClientError} */
  async #newToken(deadline: number | undefined): Promise<void> {
    const token = this.authenticate(tokenTimeoutMs);
    if (deadline === undefined) return token;
    const { clock } = this.channel;
    let timer: Timer | undefined;
    const deadlineExceeded = new Promise<never>((_, reject) => {
      const onDeadline = (): void =>
        reject(clientError(new GrpcError(Code.DeadlineExceeded, "context deadline exceeded"), true));
      timer = clock.setTimer(onDeadline, Math.max(0, deadline - clock.monotonic()));
    });
    try {
      await Promise.race([token, deadlineExceeded]);
    } catch (error) {
      throw await this.#explained(clientError(error));
    } finally {
      timer?.cancel();
    }
  }

  async #requestToken(timeoutMs: number): Promise<void> {
    const { user = "", password = "" } = this.#options.credentials ?? {};
    try {
      const fields = { name: user, password };
      const { token } = await this.call(methods.authenticate, fields, timeoutMs > 0 ? { timeoutMs } : {});
      this.#token = token;
    } catch (error) {
      if (!(error instanceof ClientError) || error.description !== reasons.authNotEnabled.message) throw error;
      this.#token = undefined;
    } finally {
      this.#renewal = undefined;
    }
  }
}

/** An endpoint without its scheme, as clientv3 logs it. */
function targetOf(endpoint: string): string {
  const { address, authority } = parseEndpoint(endpoint);
  return "path" in address ? address.path : authority;
}

/** Fraction of the timeout after which a member may consider it expired: its clock may run faster than the client's. */
const timeoutFractionMax = 0.9;

/**
 * Whether a member timed out waiting for a leader, before it started to process the call.
 *
 * @param timeUsed - elapsed fraction of the timeout sent to the member. If that has expired, the outcome is unknown.
 */
function timedOutBeforeStart(error: unknown, timeUsed: number): boolean {
  return error instanceof GrpcError && error.code === Code.DeadlineExceeded && timeUsed < timeoutFractionMax;
}

/** Whether to retry a failed call: an idempotent call after any Unavailable, a write only if it was not sent. */
function mayRetry(isRepeatable: boolean, error: unknown, endpoints: number): boolean {
  if (!(error instanceof GrpcError)) return false;
  if (error.message === reasons.notSupportedForLearner.message && endpoints > 1) return true;
  if (error.code !== Code.Unavailable) return false;
  // Only another member could serve it, and each attempt adds to this one's queue.
  if (error.message === auditRefusalMessage && endpoints === 1) return false;
  return (
    isRepeatable ||
    error.message === "there is no address available" ||
    error.message === "there is no connection available"
  );
}
