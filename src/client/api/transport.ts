/** The state that all operations of one client share: connections, the auth token and the requests in flight. */
import type { Metadata } from "../../grpc/client.ts";
import type { Clock } from "../../platform/clock.ts";
import { reasons } from "../../wire/errors.ts";
import { encodeFields } from "../message-stream.ts";
import { methods } from "../methods.ts";
import { forwardAbort } from "./abort-listeners.ts";
import { EtcdError } from "./errors.ts";
import { closedError, retryPauseMs } from "./failures.ts";
import { MemberSelector, type SelectorOptions } from "./member-selector.ts";
import { type Abortable, Request, type RequestContext, type Rpc } from "./request.ts";
import type { CallOptions, ConnectOptions } from "./types.ts";
import { WatchStreams } from "./watch-streams.ts";

/** How long `close` waits for requests in flight, including the revocation of leases. */
const closeGraceMs = 2000;

/** Each login costs the member a password hash. */
const stalledTokenIntervalMs = 5000;

const anonymous: Metadata = { hasleader: "true" };

export interface TransportOptions extends SelectorOptions {
  readonly auth: ConnectOptions["auth"];
  readonly timeoutMs: number;
}

export class Transport implements RequestContext {
  readonly clock: Clock;
  readonly members: MemberSelector;
  readonly timeoutMs: number;
  readonly watchStreams: WatchStreams;
  readonly #options: TransportOptions;
  readonly #requests = new Set<Abortable>();
  readonly #closing = new AbortController();
  #withLeader = anonymous;
  #withoutLeader: Metadata = {};
  #refresh: Promise<EtcdError | undefined> | undefined;
  #stalledTokenMs = -Infinity;
  #closed: Promise<void> | undefined;
  #isDrained = false;
  #onIdle: (() => void) | undefined;

  constructor(options: TransportOptions) {
    this.#options = options;
    this.clock = options.clock;
    this.members = new MemberSelector(options, {
      metadata: (mode) => this.metadata(mode),
      tokenStalled: (metadata) => this.#replaceStalledToken(metadata),
    });
    this.watchStreams = new WatchStreams(this.clock);
    this.timeoutMs = options.timeoutMs;
  }

  /** Aborts when `close` is called. Only revocations can start afterwards. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  call<Result>(rpc: Rpc<Result>, { timeoutMs = this.timeoutMs, signal }: CallOptions): Promise<Result> {
    if (rpc.isCleanup === true ? this.#isDrained : this.#closed !== undefined) return Promise.reject(closedError());
    if (signal?.aborted === true) return Promise.reject(signal.reason);
    const request = new Request(this, rpc, timeoutMs, signal);
    this.#requests.add(request);
    request.send();
    return request.result;
  }

  /** For an operation of several requests. @returns the options of the next, and throws after the deadline. */
  deadline({ timeoutMs = this.timeoutMs, signal }: CallOptions): () => CallOptions {
    const deadlineMs = this.clock.monotonic() + timeoutMs;
    return () => {
      const leftMs = deadlineMs - this.clock.monotonic();
      if (leftMs <= 0) throw new EtcdError("DeadlineExceeded", `not completed within ${timeoutMs} ms`);
      return { timeoutMs: leftMs, signal };
    };
  }

  /** Runs an operation that waits for more than requests. Its signal aborts with the caller's, at the timeout, and at `close`. */
  async limited<T>(
    { timeoutMs, signal, failure }: { timeoutMs: number; signal: AbortSignal | undefined; failure: string },
    operation: (controller: AbortController) => Promise<T>,
  ): Promise<T> {
    const controller = new AbortController();
    const timedOut = (): void =>
      controller.abort(new EtcdError("DeadlineExceeded", `${failure} within ${timeoutMs} ms`));
    const timer = timeoutMs === Infinity ? undefined : this.clock.setTimer(timedOut, timeoutMs);
    const links = [forwardAbort(signal, controller), forwardAbort(this.closing, controller)];
    try {
      return await operation(controller);
    } finally {
      timer?.cancel();
      for (const unlink of links) unlink();
    }
  }

  /** Requests a token, unless there are no credentials or authentication is disabled. */
  async authenticate(options: CallOptions): Promise<void> {
    const { auth } = this.#options;
    if (auth === undefined) return;
    const { path, request, response } = methods.authenticate;
    const body = encodeFields(request, { name: auth.user, password: auth.password });
    const decode = (bytes: Uint8Array): Metadata => ({ token: response.decode(bytes).token });
    try {
      this.#withoutLeader = await this.call(
        { path, body, isRepeatable: true, mode: "anonymous", decode, isCleanup: true },
        options,
      );
    } catch (error) {
      if (!(error instanceof EtcdError) || error.message !== reasons.authNotEnabled.message) throw error;
      this.#withoutLeader = {};
    }
    this.#withLeader = { ...anonymous, ...this.#withoutLeader };
  }

  metadata(mode: Rpc<unknown>["mode"]): Metadata {
    if (mode === "anonymous") return anonymous;
    return mode === "serializable" ? this.#withoutLeader : this.#withLeader;
  }

  refreshToken(rejected: Metadata): Promise<EtcdError | undefined> {
    if (rejected !== this.#withLeader && rejected !== this.#withoutLeader) return Promise.resolve(undefined);
    this.#refresh ??= this.authenticate({})
      .then(
        () => undefined,
        // After a timeout, each waiting request retries until its own deadline.
        (error: EtcdError) => (error.code === "DeadlineExceeded" ? undefined : error),
      )
      .finally(() => (this.#refresh = undefined));
    return this.#refresh;
  }

  #replaceStalledToken(metadata: Metadata): void {
    const nowMs = this.clock.monotonic();
    if (nowMs - this.#stalledTokenMs < stalledTokenIntervalMs) return;
    this.#stalledTokenMs = nowMs;
    void this.refreshToken(metadata);
  }

  pauseMs(failures: number): number {
    return retryPauseMs(failures, this.#options.random.float());
  }

  settled(request: Abortable): void {
    this.#requests.delete(request);
    if (this.#requests.size === 0) this.#onIdle?.();
  }

  close(): Promise<void> {
    this.#closed ??= this.#drain();
    this.#closing.abort(closedError());
    return this.#closed;
  }

  async #drain(): Promise<void> {
    // The caller may be the abort listener of a lease whose revocation has not started yet.
    await Promise.resolve();
    await new Promise<void>((resolve) => {
      const timer = this.clock.setTimer(resolve, closeGraceMs);
      this.#onIdle = () => {
        timer.cancel();
        resolve();
      };
      if (this.#requests.size === 0) this.#onIdle();
    });
    this.#isDrained = true;
    for (const request of this.#requests) request.abort(closedError());
    this.members.close();
  }
}
