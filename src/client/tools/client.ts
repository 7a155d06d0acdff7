/**
 * A client of an etcd cluster: typed calls with deadlines, retried and worded as Go's clientv3 does it, over a
 * {@link Channel} of connections. Watches, leases and locks build on it (see the files beside).
 */
import { quorumSize } from "../../base/quorum.ts";
import type { Metadata } from "../../grpc/client.ts";
import { GrpcError } from "../../grpc/status.ts";
import type { Timer } from "../../platform/clock.ts";
import { Code, reasons } from "../../wire/errors.ts";
import { Channel, type ChannelOptions } from "../channel.ts";
import { ClientError, clientError, statusText } from "../client-error.ts";
import { parseEndpoint } from "../endpoint.ts";
import { encodeFields, type Fields, type MessageStream, messageStream } from "../message-stream.ts";
import { methods, type Method } from "../methods.ts";

export type { Fields, MessageStream } from "../message-stream.ts";

/** Version of the API that the client speaks, told to the server with every call. */
const apiVersion = "3.6";

/** Attempts of one call, as in clientv3. */
const attemptsMax = 100;

/** Pause before the endpoints are asked again after a quorum of them failed. */
const retryPauseMs = 25;

/** For a new token; members that have no quorum say so earlier. */
const tokenTimeoutMs = 10_000;

export interface Credentials {
  readonly user: string;
  readonly password: string;
}

export interface ClientOptions extends ChannelOptions {
  readonly credentials?: Credentials | undefined;
  /** A token that somebody else got; it is not renewed. Without {@link credentials}. */
  readonly token?: string | undefined;
  /** How long calls look for a member that serves them. Default: for all of their time. */
  readonly patienceMs?: number | undefined;
}

export interface CallOptions {
  /** Without it the call takes as long as it takes; see also {@link ClientOptions.patienceMs}. */
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Carried out twice it does no more than once: it is sent again where nobody knows whether it was. */
  readonly isRepeatable?: boolean;
  /** Fail when the member has lost its leader. */
  readonly requireLeader?: boolean;
  /** That the server has no such method is an answer like others, and not logged. */
  readonly mayBeMissing?: boolean;
}

function isUnimplemented(error: unknown): boolean {
  return error instanceof GrpcError && error.code === Code.Unimplemented;
}

/** Timers count whole milliseconds: one set for a deadline may fire this much before it. */
const timerSlackMs = 2;

/** Until when; monotonic milliseconds, undefined = for ever. */
interface TimeLimits {
  /** It must be answered. */
  readonly deadline: number | undefined;
  /** A member must be found that serves it. */
  readonly searchEnd: number | undefined;
}

/** What watches and renewed leases need of a client. */
export type StreamOpener = Pick<Client, "channel" | "open" | "hasCredentials">;

export class Client {
  readonly channel: Channel;
  readonly #options: ClientOptions;
  #token: string | undefined;
  /** Under way; whoever needs a token meanwhile waits for the same one. */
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

  /** The one that it shows now. All members know it. */
  get token(): string | undefined {
    return this.#token;
  }

  /** Replaces {@link ClientOptions.token}. */
  useToken(token: string | undefined): void {
    this.#token = token;
  }

  /** Whether it can get a token; others are known by their certificate, or not at all. */
  get hasCredentials(): boolean {
    return this.#options.credentials !== undefined;
  }

  /** One request, one response. @throws {ClientError} */
  async call<Request, Response>(
    method: Method<Request, Response>,
    fields: Fields<Request>,
    options: CallOptions = {},
  ): Promise<Response> {
    const bytes = encodeFields(method.request, fields);
    const { clock } = this.channel;
    const limits = this.#limitsOf(options);
    const { deadline, searchEnd = Infinity } = limits;
    for (let attempt = 0; ; attempt++) {
      await this.#pauseBefore(attempt);
      const token = this.#token;
      const start = clock.monotonic();
      try {
        return method.response.decode(await this.#attempt(method.path, bytes, limits, options));
      } catch (error) {
        if (!(options.mayBeMissing === true && isUnimplemented(error))) {
          this.#reportFailure(method.path, attempt, error);
        }
        const now = clock.monotonic();
        const isLate = now >= searchEnd - timerSlackMs;
        if (isLate || attempt + 1 >= attemptsMax || options.signal?.aborted === true) {
          throw clientError(error, isLate);
        }
        if (wasNotBegun(error, (now - start) / ((deadline ?? Infinity) - start))) continue;
        if (method !== methods.authenticate && (await this.#renewedToken(error, token, deadline))) continue;
        const isRepeatable = method.repeatable || options.isRepeatable === true;
        if (!mayRetry(isRepeatable, error, this.endpoints.length)) throw clientError(error);
      }
    }
  }

  /**
   * Opens a stream on the next usable connection, with a new token: the present one may end, or be forgotten by a member that
   * was started again, and a stream cannot change it. @throws {ClientError}
   */
  async open<Request, Response>(
    method: Method<Request, Response>,
    options: CallOptions = {},
  ): Promise<MessageStream<Request, Response>> {
    const { clock } = this.channel;
    const { deadline, searchEnd } = this.#limitsOf(options);
    try {
      if (this.hasCredentials) {
        await this.channel.connection(searchEnd);
        await this.#tokenForStream(deadline);
      }
      const connection = await this.channel.connection(searchEnd);
      const timeoutMs = deadline === undefined ? undefined : Math.max(1, deadline - clock.monotonic());
      const stream = connection.stream(method.path, {
        metadata: this.#metadata(options),
        ...(options.signal === undefined ? {} : { signal: options.signal }),
        ...(timeoutMs === undefined ? {} : { timeoutMs }),
      });
      return messageStream(method, stream, deadline !== undefined);
    } catch (error) {
      throw clientError(error, searchEnd !== undefined);
    }
  }

  /**
   * Gets a token for the credentials; does nothing without, or when the server has authentication off. Whoever asks while one
   * is on its way gets the same. @throws {ClientError}
   */
  async authenticate(timeoutMs: number): Promise<void> {
    if (!this.hasCredentials) return;
    this.#renewal ??= this.#requestToken(timeoutMs);
    await this.#renewal;
  }

  close(): void {
    this.channel.close();
  }

  #limitsOf({ timeoutMs }: CallOptions): TimeLimits {
    const now = this.channel.clock.monotonic();
    const searchMs = Math.min(timeoutMs ?? Infinity, this.#options.patienceMs ?? Infinity);
    return {
      deadline: timeoutMs === undefined ? undefined : now + timeoutMs,
      searchEnd: searchMs === Infinity ? undefined : now + searchMs,
    };
  }

  /** Once more when no server has begun with it: its connection went away in that moment. As gRPC clients do. */
  async #attempt(path: string, bytes: Uint8Array, limits: TimeLimits, options: CallOptions): Promise<Uint8Array> {
    try {
      return await this.#send(path, bytes, limits, options);
    } catch (error) {
      if (!(error instanceof GrpcError) || !error.isUnsent) throw error;
      return this.#send(path, bytes, limits, options);
    }
  }

  async #send(
    path: string,
    bytes: Uint8Array,
    { deadline, searchEnd }: TimeLimits,
    options: CallOptions,
  ): Promise<Uint8Array> {
    const { clock } = this.channel;
    if (deadline !== undefined && deadline <= clock.monotonic()) {
      throw new GrpcError(Code.DeadlineExceeded, "context deadline exceeded");
    }
    const connection = await this.channel.connection(searchEnd);
    return connection.unary(path, bytes, {
      metadata: this.#metadata(options, path !== methods.authenticate.path),
      ...(options.signal === undefined ? {} : { signal: options.signal }),
      ...(deadline === undefined ? {} : { timeoutMs: Math.max(1, deadline - clock.monotonic()) }),
    });
  }

  #metadata(options: CallOptions, tellsToken = true): Metadata {
    return {
      "client-api-version": apiVersion,
      ...(options.requireLeader === true ? { hasleader: "true" } : {}),
      ...(this.#token === undefined || !tellsToken ? {} : { token: this.#token }),
    };
  }

  /** Waits when a quorum of the endpoints has been asked once more. */
  #pauseBefore(attempt: number): Promise<void> | undefined {
    const quorum = quorumSize(this.endpoints.length);
    if (attempt === 0 || attempt % quorum !== 0) return undefined;
    return new Promise((resolve) => this.channel.clock.setTimer(resolve, retryPauseMs));
  }

  #reportFailure(path: string, attempt: number, error: unknown): void {
    this.#options.log.warn("retrying of unary invoker failed", {
      target: `etcd-endpoints://quorate/${targetOf(this.endpoints[0])}`,
      method: path,
      attempt,
      error: error instanceof GrpcError ? statusText(error) : String(error),
    });
  }

  /** True when the server did not take `token`, the one that was sent, and there may be a better one now. */
  async #renewedToken(error: unknown, token: string | undefined, deadline: number | undefined): Promise<boolean> {
    if (!(error instanceof GrpcError)) return false;
    // Users and roles were changed at that moment. Who is known by a certificate needs no token to ask again.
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
      // The stream itself has no deadline that could have passed.
      throw new ClientError(Code.Unavailable, description, message, { cause: error });
    }
  }

  /** Waits for a token that may have been asked for by another call, but not beyond `deadline`. @throws {ClientError} */
  async #newToken(deadline: number | undefined): Promise<void> {
    const token = this.authenticate(tokenTimeoutMs);
    if (deadline === undefined) return token;
    const { clock } = this.channel;
    let timer: Timer | undefined;
    const passed = new Promise<never>((_, reject) => {
      const late = (): void =>
        reject(clientError(new GrpcError(Code.DeadlineExceeded, "context deadline exceeded"), true));
      timer = clock.setTimer(late, Math.max(0, deadline - clock.monotonic()));
    });
    try {
      await Promise.race([token, passed]);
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

/** An endpoint without its scheme, as Go's client names it. */
function targetOf(endpoint: string): string {
  const { address, authority } = parseEndpoint(endpoint);
  return "path" in address ? address.path : authority;
}

/** A member's clock may run a little faster than ours. */
const wholeTime = 0.9;

/**
 * Whether a member gave a call up that it had not begun with, as it found no leader within its own time limit.
 *
 * @param timeUsed - share of the time that we have told the member: when that is over nobody knows what was done.
 */
function wasNotBegun(error: unknown, timeUsed: number): boolean {
  return error instanceof GrpcError && error.code === Code.DeadlineExceeded && timeUsed < wholeTime;
}

/** Whether a failed call is sent again: reads whenever the member was unavailable, writes only when nothing was sent. */
function mayRetry(isRepeatable: boolean, error: unknown, endpoints: number): boolean {
  if (!(error instanceof GrpcError)) return false;
  if (error.message === reasons.notSupportedForLearner.message && endpoints > 1) return true;
  if (error.code !== Code.Unavailable) return false;
  return (
    isRepeatable ||
    error.message === "there is no address available" ||
    error.message === "there is no connection available"
  );
}
