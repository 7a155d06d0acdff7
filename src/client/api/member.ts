/**
 * One connection and the health of the member behind it.
 *
 * A slow call does not say whether the call is expensive, the member has lost its quorum, or the connection is dead. Health is
 * therefore measured with probes, the same for every kind of call. A linearizable read shows that the member can serve requests.
 * If that is late, a serializable read, which needs no quorum, shows whether the member responds at all. If that is late
 * too while other bytes arrive, the link is congested, which says nothing against the member.
 *
 * A restore resets the Raft index. etcd then waits for the index in an earlier simple token instead of rejecting it. So the
 * serializable read is sent without and with the token, and a token that alone gets no response is replaced.
 */
import { emptyBytes } from "../../base/bytes.ts";
import type { GrpcClient, Metadata, StartedCall } from "../../grpc/client.ts";
import type { GrpcError } from "../../grpc/status.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { encodeRangeRequest } from "../../wire/hot/kv-requests.ts";
import { methods } from "../methods.ts";
import { classify } from "./failures.ts";
import { rangeRequest } from "./range-request.ts";

/** A call or probe without a response for this long is late. */
export const lateMs = 250;
/** The shortest interval between probes. */
const probePauseMs = 100;
/** A failed probe is repeated if a check was requested within this time. */
const demandMs = 1000;
const probeTimeoutMs = 5000;
/** A connection that delivers no byte for this long after a serializable probe is replaced. */
const silenceMsMin = 1000;

/** The key that `etcdctl endpoint health` reads. As there, a denied read counts as a success. */
const probeRange = { key: Buffer.from("health"), rangeEnd: emptyBytes };
const linearizableProbe = encodeRangeRequest(rangeRequest(probeRange, { countOnly: true }));
const serializableProbe = encodeRangeRequest(rangeRequest(probeRange, { countOnly: true, serializable: true }));

export interface MemberContext {
  readonly clock: Clock;
  metadata(mode: "leader" | "serializable"): Metadata;
  /** A probe is late. */
  late(): void;
  /** @param failingMs - how long the member's probes have been failing or late; undefined after a success. */
  probed(member: Member, failingMs: number | undefined): void;
  hasHealthyMember(): boolean;
  /** Requests with this metadata get no response because of its token. */
  tokenStalled(metadata: Metadata): void;
}

export interface MemberConnection {
  readonly connection: GrpcClient;
  /** How long the connection took to establish, which scales the patience with a distant member. */
  readonly setupMs: number;
  /** Dials the address again. */
  readonly replace: (reason: string) => void;
}

/** The serializable probes. */
interface Liveness {
  readonly calls: StartedCall[];
  /** The probe without a token has ended. */
  isAnswered: boolean;
  /** The metadata with the token, until its probe ends. */
  unanswered: Metadata | undefined;
}

export class Member {
  readonly connection: GrpcClient;
  readonly replace: (reason: string) => void;
  /** How long the connection may be silent. */
  readonly silenceMs: number;
  /** False from a failed call or a late or failed probe until a probe succeeds. */
  isHealthy = true;
  /** The monotonic time at which a probe last succeeded. */
  confirmedMs = -Infinity;
  readonly #context: MemberContext;
  /** Streams that should move to another member when this one is given up. */
  readonly #streams = new Set<() => void>();
  #probe: StartedCall | undefined;
  #liveness: Liveness | undefined;
  /** The probe's lateness, the next liveness check, or the pause before the next probe. */
  #timer: Timer | undefined;
  #probedMs = -Infinity;
  #requestedMs = -Infinity;
  /** When the first of the consecutive unsuccessful probes was sent. */
  #doubtedMs: number | undefined;
  #isClosed = false;

  constructor(context: MemberContext, { connection, setupMs, replace }: MemberConnection) {
    this.#context = context;
    this.connection = connection;
    this.replace = replace;
    this.silenceMs = Math.max(silenceMsMin, 2 * setupMs);
  }

  /** Starts a probe, unless one is in progress or was sent within `maxAgeMs`. */
  check(maxAgeMs = probePauseMs): void {
    this.#requestedMs = this.#context.clock.monotonic();
    if (this.#timer === undefined && this.#requestedMs - this.#probedMs >= maxAgeMs) this.#sendProbe();
  }

  /** Calls back when the member has been stalled while another is healthy, or is given up. @returns a function that cancels. */
  whenAbandoned(callback: () => void): () => void {
    this.#streams.add(callback);
    return () => void this.#streams.delete(callback);
  }

  close(): void {
    this.#isClosed = true;
    this.isHealthy = false;
    this.#timer?.cancel();
    this.#probe?.cancel();
    this.#endLiveness();
    // Streams leave a retired connection later: reopening them all at once could retire the next connection too.
    if (this.connection.usable) this.#abandon();
  }

  #sendProbe(): void {
    if (this.#isClosed) return;
    const { clock } = this.#context;
    this.#probedMs = clock.monotonic();
    this.#doubtedMs ??= this.#probedMs;
    this.#timer = clock.setTimer(() => this.#late(), lateMs);
    this.#probe = this.connection.startUnary(
      methods.range.path,
      linearizableProbe,
      { metadata: this.#context.metadata("leader") },
      () => this.#probed(true),
      (error) => this.#probed(isServed(error)),
    );
  }

  #probed(isHealthy: boolean): void {
    if (this.#isClosed) return;
    const { clock } = this.#context;
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#endLiveness();
    this.isHealthy = isHealthy;
    const nowMs = clock.monotonic();
    const failingMs = isHealthy ? undefined : this.#failingMs();
    if (isHealthy) this.confirmedMs = nowMs;
    if (isHealthy || nowMs - this.#requestedMs >= demandMs) this.#doubtedMs = undefined;
    else this.#timer = clock.setTimer(() => this.#sendProbe(), probePauseMs);
    this.#context.probed(this, failingMs);
  }

  #failingMs(): number {
    return this.#context.clock.monotonic() - (this.#doubtedMs ?? this.#probedMs);
  }

  #late(): void {
    const mayBeCongested = this.connection.lastReceivedMs > this.#probedMs;
    this.#sendLivenessProbe();
    if (!mayBeCongested) this.#markLate();
  }

  #markLate(): void {
    this.isHealthy = false;
    this.#context.late();
  }

  #sendLivenessProbe(): void {
    const { path } = methods.range;
    const metadata = this.#context.metadata("serializable");
    this.#endLiveness();
    const liveness: Liveness = { calls: [], isAnswered: false, unanswered: undefined };
    const answered = (): void => {
      liveness.isAnswered = true;
      // It has overtaken the linearizable probe.
      if (liveness === this.#liveness) this.#markLate();
    };
    liveness.calls.push(this.connection.startUnary(path, serializableProbe, {}, answered, answered));
    if ("token" in metadata) {
      liveness.unanswered = metadata;
      const ended = (): void => (liveness.unanswered = undefined);
      liveness.calls.push(this.connection.startUnary(path, serializableProbe, { metadata }, ended, ended));
    }
    this.#liveness = liveness;
    this.#awaitLiveness(liveness);
  }

  #awaitLiveness(liveness: Liveness): void {
    const { clock } = this.#context;
    const sinceMs = clock.monotonic();
    // After a blocked event loop, timers fire before the bytes that arrived meanwhile are read.
    const check = (): void => clock.nextIteration(() => this.#checkLiveness(liveness, sinceMs));
    this.#timer = clock.setTimer(check, this.silenceMs);
  }

  #checkLiveness(liveness: Liveness, sinceMs: number): void {
    if (liveness !== this.#liveness) return;
    const nowMs = this.#context.clock.monotonic();
    if (!liveness.isAnswered && this.connection.lastReceivedMs >= sinceMs) {
      this.#doubtedMs = nowMs;
      this.#awaitLiveness(liveness);
      return;
    }
    // Behind a load balancer, a new connection may reach another member.
    if (!liveness.isAnswered && liveness.calls[0].isSent) {
      this.replace("the member does not respond");
      return;
    }
    const { unanswered } = liveness;
    this.isHealthy = false;
    this.#sendLivenessProbe();
    if (this.#context.hasHealthyMember()) this.#abandon();
    else if (unanswered !== undefined) this.#context.tokenStalled(unanswered);
    if (nowMs - this.#probedMs >= probeTimeoutMs) this.#probe?.cancel();
    else this.#context.probed(this, this.#failingMs());
  }

  #endLiveness(): void {
    const calls = this.#liveness?.calls ?? [];
    this.#liveness = undefined;
    for (const call of calls) call.cancel();
  }

  #abandon(): void {
    const callbacks = [...this.#streams];
    this.#streams.clear();
    for (const callback of callbacks) callback();
  }
}

/** Every member would respond with this error, so it says nothing against this one. */
function isServed(error: GrpcError): boolean {
  const failure = classify(error);
  return failure === "rejected" || failure === "staleToken";
}
