/**
 * One unary request, from its first attempt to its result.
 *
 * A write has at most one attempt in flight, and is sent again only after a failure that proves it had no effect. A repeatable
 * request is also sent to the next member when its attempts stall; they stay in flight, and the first response wins.
 *
 * The deadline is enforced by canceling the stream. A `grpc-timeout` header would differ for each request, and the header block
 * could not be reused.
 */
import { messageOf } from "../../base/errors.ts";
import type { GrpcClient, Metadata, StartedCall } from "../../grpc/client.ts";
import type { GrpcError } from "../../grpc/status.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { encodeFields, type Fields } from "../message-stream.ts";
import type { Method } from "../methods.ts";
import { onAbort } from "./abort-listeners.ts";
import { EtcdError, UnknownOutcomeError } from "./errors.ts";
import { classify, publicError } from "./failures.ts";
import type { MemberSelector } from "./member-selector.ts";

/** An attempt has stalled after a quarter of the timeout, within these bounds. */
const stallMsMin = 250;
const stallMsMax = 2500;
/**
 * Number of rejected tokens after which a request or watch fails. Each change of a user or role can invalidate a new
 * token.
 */
export const staleTokensMax = 10;

export interface Rpc<Result> {
  readonly path: string;
  readonly body: Uint8Array;
  /** Executing the request twice is harmless. */
  readonly isRepeatable: boolean;
  /** Default `leader`: a member without a leader rejects the request instead of queueing it. */
  readonly mode?: "leader" | "serializable" | "anonymous";
  /** @param sentMs - monotonic time at which the successful attempt was sent. */
  decode(response: Uint8Array, sentMs: number): Result;
}

/** An idempotent request that uses the generated codecs. */
export function repeatableRpc<Message, Response>(
  method: Method<Message, Response>,
  fields: Fields<Message>,
): Rpc<Response> {
  const body = encodeFields(method.request, fields);
  return {
    path: method.path,
    body,
    isRepeatable: true,
    mode: "leader",
    decode: (bytes) => method.response.decode(bytes),
  };
}

export interface RequestContext {
  readonly clock: Clock;
  readonly members: MemberSelector;
  /** The same object until the token changes. */
  metadata(mode: Rpc<unknown>["mode"]): Metadata;
  /** Replaces the token in `rejected`. @returns the error if the credentials are rejected. Never rejects. */
  refreshToken(rejected: Metadata): Promise<EtcdError | undefined>;
  pauseMs(failures: number): number;
  settled(request: Abortable): void;
}

export interface Abortable {
  abort(reason: unknown): void;
}

interface Attempt {
  readonly connection: GrpcClient;
  readonly metadata: Metadata;
  readonly sentMs: number;
  call: StartedCall | undefined;
}

export class Request<Result> implements Abortable {
  readonly result: Promise<Result>;
  readonly #context: RequestContext;
  readonly #rpc: Rpc<Result>;
  readonly #timeoutMs: number;
  readonly #stallMs: number;
  readonly #deadlineMs: number;
  readonly #removeListener: () => void;
  #resolve!: (result: Result) => void;
  #reject!: (error: unknown) => void;
  /** In flight; at most one per connection. */
  #attempts: Attempt[] = [];
  /** Fires at each stall interval and at the deadline. */
  #timer: Timer;
  /** A pause, a token refresh or a wait for a connection, after which {@link send} runs. */
  #wait: Timer | undefined;
  #failures = 0;
  #staleTokens = 0;
  #lastFailure: GrpcError | undefined;
  #isSettled = false;

  constructor(context: RequestContext, rpc: Rpc<Result>, timeoutMs: number, signal: AbortSignal | undefined) {
    this.#context = context;
    this.#rpc = rpc;
    this.#timeoutMs = timeoutMs;
    this.#stallMs = Math.min(stallMsMax, Math.max(stallMsMin, Math.floor(timeoutMs / 4)));
    this.#deadlineMs = context.clock.monotonic() + timeoutMs;
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.#timer = context.clock.setTimer(() => this.#tick(), Math.min(this.#stallMs, timeoutMs));
    this.#removeListener = onAbort(signal, () => this.abort(signal?.reason));
  }

  send(): void {
    this.#wait = undefined;
    if (this.#isSettled) return;
    const { members, clock } = this.#context;
    let connection = members.current;
    if (connection === undefined) {
      this.#wait = members.whenConnected(() => this.send());
      return;
    }
    for (let skipped = 0; this.#isInFlightOn(connection); skipped++) {
      if (skipped === this.#attempts.length) return;
      members.avoid(connection);
      connection = members.current ?? connection;
    }
    const metadata = this.#context.metadata(this.#rpc.mode);
    const attempt: Attempt = { connection, metadata, sentMs: clock.monotonic(), call: undefined };
    this.#attempts.push(attempt);
    attempt.call = connection.startUnary(
      this.#rpc.path,
      this.#rpc.body,
      { metadata },
      (response) => this.#succeeded(attempt, response),
      (error) => this.#failed(attempt, error),
    );
  }

  abort(reason: unknown): void {
    const isUnknown = !this.#rpc.isRepeatable && this.#attempts.some(({ call }) => call?.isSent === true);
    this.#fail(isUnknown ? new UnknownOutcomeError(reason) : reason);
  }

  #isInFlightOn(connection: GrpcClient): boolean {
    return this.#attempts.length > 0 && this.#attempts.some((attempt) => attempt.connection === connection);
  }

  #tick(): void {
    const { clock, members } = this.#context;
    for (const { connection } of this.#attempts) members.avoid(connection);
    const leftMs = this.#deadlineMs - clock.monotonic();
    if (leftMs <= 0) {
      const detail = this.#lastFailure?.message ?? (this.#attempts.length > 0 ? "" : members.lastConnectionError);
      const message = `no response within ${Math.round(this.#timeoutMs)} ms${detail ? `; last error: ${detail}` : ""}`;
      this.abort(new EtcdError("DeadlineExceeded", message));
      return;
    }
    this.#timer = clock.setTimer(() => this.#tick(), Math.min(this.#stallMs, Math.ceil(leftMs)));
    if (this.#rpc.isRepeatable && this.#wait === undefined) this.send();
  }

  #succeeded(attempt: Attempt, response: Uint8Array): void {
    if (this.#isSettled) return;
    if (this.#attempts.length > 1) this.#context.members.prefer(attempt.connection);
    this.#remove(attempt);
    try {
      this.#resolve(this.#rpc.decode(response, attempt.sentMs));
      this.#settle();
    } catch (cause) {
      this.#failAfterSending(new EtcdError("Internal", `invalid response: ${messageOf(cause)}`, { cause }));
    }
  }

  #failed(attempt: Attempt, error: GrpcError): void {
    if (this.#isSettled) return;
    this.#remove(attempt);
    this.#lastFailure = error;
    const failure = classify(error);
    if (failure === "notStarted" || failure === "interrupted") this.#context.members.avoid(attempt.connection);
    if (failure === "notStarted" || (failure === "interrupted" && this.#rpc.isRepeatable)) this.#retry();
    else if (failure === "staleToken") this.#refreshToken(attempt, error);
    else if (failure === "rejected") this.#fail(publicError(error));
    else this.#failAfterSending(publicError(error));
  }

  #refreshToken({ metadata }: Attempt, error: GrpcError): void {
    if (this.#rpc.mode === "anonymous" || ++this.#staleTokens > staleTokensMax) {
      this.#fail(publicError(error));
      return;
    }
    this.#wait?.cancel();
    const wait = { cancel: () => undefined };
    this.#wait = wait;
    void this.#context.refreshToken(metadata).then((rejection) => {
      if (this.#isSettled || this.#wait !== wait) return;
      this.#wait = undefined;
      if (rejection === undefined) this.#retry();
      else this.#fail(rejection);
    });
  }

  #retry(): void {
    this.#wait ??= this.#context.clock.setTimer(() => this.send(), this.#context.pauseMs(++this.#failures));
  }

  #remove(attempt: Attempt): void {
    if (this.#attempts.length === 1) this.#attempts.pop();
    else this.#attempts = this.#attempts.filter((other) => other !== attempt);
  }

  #failAfterSending(error: EtcdError): void {
    this.#fail(this.#rpc.isRepeatable ? error : new UnknownOutcomeError(error));
  }

  #fail(error: unknown): void {
    if (this.#isSettled) return;
    this.#reject(error);
    this.#settle();
  }

  #settle(): void {
    this.#isSettled = true;
    this.#timer.cancel();
    this.#wait?.cancel();
    this.#removeListener();
    for (const { call } of this.#attempts) call?.cancel();
    this.#context.settled(this);
  }
}
