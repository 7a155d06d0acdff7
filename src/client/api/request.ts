/**
 * One unary request, from its first attempt to its result.
 *
 * A write has at most one attempt in flight, and is sent again only after a failure that proves it had no effect. A late request
 * has the members checked (see member.ts). If that selects another member, a repeatable request is sent there too; its attempts
 * stay in flight, and the first response wins.
 *
 * The deadline is enforced by canceling the stream. A write also advertises it, because a deposed leader submits a lost write
 * again only if it has a deadline.
 */
import { messageOf } from "../../base/errors.ts";
import type { Metadata, StartedCall } from "../../grpc/client.ts";
import type { GrpcError } from "../../grpc/status.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { encodeFields, type Fields } from "../message-stream.ts";
import { type Method, methods } from "../methods.ts";
import { onAbort } from "./abort-listeners.ts";
import { EtcdError, UnknownOutcomeError } from "./errors.ts";
import { classify, publicError } from "./failures.ts";
import { lateMs, type Member } from "./member.ts";
import type { MemberSelector } from "./member-selector.ts";

/** A member is avoided if it has not responded to a request for this long, even if it passes its probes. */
const stalledMs = 2500;
/** The advertised timeout is rounded up, so that header blocks are reused and the deadline expires here first. */
const timeoutStepMs = 50;
/** Advertised by a repeatable write without a deadline, such as a step of a lock. Submitting it again is always harmless. */
const repeatableTimeoutMs = 24 * 3_600_000;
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
  /** A message on a keep-alive stream. It is also repeated on the same member, which may have forwarded it to a former leader. */
  readonly isRenewal?: boolean;
  /** May start while the client closes. */
  readonly isCleanup?: boolean;
  /** A larger response fails with ResourceExhausted before it is received. */
  readonly maxResponseBytes?: number | undefined;
  /** @param sentMs - a monotonic time before the member handled the request. */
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
  readonly member: Member;
  readonly metadata: Metadata;
  readonly sentMs: number;
  call: StartedCall | undefined;
}

export class Request<Result> implements Abortable {
  readonly result: Promise<Result>;
  readonly #context: RequestContext;
  readonly #rpc: Rpc<Result>;
  readonly #timeoutMs: number;
  readonly #deadlineMs: number;
  readonly #removeListener: () => void;
  #resolve!: (result: Result) => void;
  #reject!: (error: unknown) => void;
  /** In flight, oldest first. */
  #attempts: Attempt[] = [];
  /** Fires while the request is late, and at the deadline. */
  #timer: Timer;
  #stalledAtMs = Infinity;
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
    this.#deadlineMs = context.clock.monotonic() + timeoutMs;
    this.result = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.#timer = context.clock.setTimer(() => this.#tick(), Math.min(lateMs, timeoutMs));
    this.#removeListener = onAbort(signal, () => this.abort(signal?.reason));
  }

  send(): void {
    this.#wait = undefined;
    if (this.#isSettled) return;
    const { members, clock } = this.#context;
    const member = members.current;
    if (member === undefined) {
      this.#wait = members.whenConnected(() => this.send());
      return;
    }
    if (this.#attempts.length > 0 && !this.#needsAttemptOn(member)) return;
    const { path, body, mode, isRenewal, maxResponseBytes } = this.#rpc;
    const metadata = this.#context.metadata(mode);
    const attempt: Attempt = { member, metadata, sentMs: clock.monotonic(), call: undefined };
    this.#attempts.push(attempt);
    this.#stalledAtMs = attempt.sentMs + stalledMs;
    const steps = Math.ceil((this.#deadlineMs - attempt.sentMs) / timeoutStepMs) + 1;
    const mayWrite = isRenewal !== true && path !== methods.range.path;
    const withoutDeadlineMs = this.#rpc.isRepeatable ? repeatableTimeoutMs : undefined;
    const timeoutMs = steps < Infinity ? steps * timeoutStepMs : withoutDeadlineMs;
    attempt.call = member.connection[isRenewal === true ? "startExchange" : "startUnary"](
      path,
      body,
      { metadata, advertisedTimeoutMs: mayWrite ? timeoutMs : undefined, maxReceiveBytes: maxResponseBytes },
      (response) => this.#succeeded(attempt, response),
      (error) => this.#failed(attempt, error),
    );
  }

  abort(reason: unknown): void {
    if (this.#isSettled) return;
    const isSent = this.#attempts.some(({ call }) => call?.isSent === true);
    this.#fail(isSent && !this.#rpc.isRepeatable ? new UnknownOutcomeError(reason) : reason);
    // A caller whose deadlines are short never has a late request.
    if (isSent) this.#context.members.check();
  }

  #needsAttemptOn(member: Member): boolean {
    const earlier = this.#attempts.filter((attempt) => attempt.member === member);
    const last = earlier.at(-1);
    if (last === undefined || last.metadata !== this.#context.metadata(this.#rpc.mode)) return true;
    // The member has passed a probe since, so the attempt is probably lost. The intervals double, in case it is only slow.
    return this.#rpc.isRenewal === true && member.confirmedMs - last.sentMs >= lateMs * 2 ** (earlier.length - 1);
  }

  #tick(): void {
    const { clock, members } = this.#context;
    const nowMs = clock.monotonic();
    const leftMs = this.#deadlineMs - nowMs;
    if (leftMs <= 0) {
      const detail = this.#lastFailure?.message ?? (this.#attempts.length > 0 ? "" : members.lastConnectionError);
      const message = `no response within ${Math.round(this.#timeoutMs)} ms${detail ? `; last error: ${detail}` : ""}`;
      this.abort(new EtcdError("DeadlineExceeded", message));
      return;
    }
    this.#timer = clock.setTimer(() => this.#tick(), Math.min(lateMs, Math.ceil(leftMs)));
    if (this.#attempts.length === 0) return;
    // On a slow link, another copy of the response would only delay this one.
    const isReceiving = this.#attempts.some(({ member, call }) => member.isHealthy && call?.isReceiving() === true);
    if (nowMs >= this.#stalledAtMs && !isReceiving) {
      this.#stalledAtMs = nowMs + stalledMs;
      for (const { member } of this.#attempts) members.avoid(member);
    } else members.check();
    if (this.#rpc.isRepeatable && this.#wait === undefined && !isReceiving) this.send();
  }

  #succeeded(attempt: Attempt, response: Uint8Array): void {
    if (this.#isSettled) return;
    // etcd's gRPC proxy sends one response to all streams that renew a lease, so it may belong to the first attempt.
    const { sentMs } = this.#attempts.find(({ member }) => member === attempt.member) ?? attempt;
    this.#remove(attempt);
    try {
      this.#resolve(this.#rpc.decode(response, sentMs));
      this.#settle();
    } catch (cause) {
      this.#failAfterSending(new EtcdError("Internal", `invalid response: ${messageOf(cause)}`, { cause }));
    }
  }

  #failed(attempt: Attempt, error: GrpcError): void {
    if (this.#isSettled) return;
    this.#remove(attempt);
    this.#lastFailure = error;
    const failure = classify(error, this.#rpc.isRepeatable ? undefined : this.#rpc.body.length);
    const { members } = this.#context;
    if (failure === "notStarted" || failure === "interrupted" || failure === "misdirected")
      members.avoid(attempt.member);
    if (failure === "notStarted" || (failure === "interrupted" && this.#rpc.isRepeatable)) this.#retry();
    else if (failure === "misdirected" && members.current?.isHealthy === true) this.#retry();
    else if (failure === "staleToken") this.#refreshToken(attempt, error);
    else if (failure === "rejected" || failure === "misdirected") this.#fail(publicError(error));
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
