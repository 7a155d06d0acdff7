/**
 * Passes Raft messages to and from a peer only after it has been checked. The check is repeated whenever the connection
 * changes, because another process with another data directory may then be using the peer's ID.
 *
 *     unchecked ──► checking: messages are queued ─┬─► open: the queue is delivered
 *         ▲                                        ├─► isolated: messages are dropped
 *         └──────── the peer does not respond ─────┘
 */
import { backoffMs } from "../../../base/backoff.ts";
import { streamQueueBytesMax, streamQueueMax } from "../../../peer/limits.ts";
import type { Clock } from "../../../platform/clock.ts";
import { type Message, MessageType } from "../../../wire/raft/types.ts";

/** Limits of one peer's queue. Raft retransmits what exceeds them. Proposals have the limits of a stream instead. */
const QUEUED_MESSAGES_MAX = 256;
const QUEUED_BYTES_MAX = 4 << 20;
/** Minimum interval between checks of a peer that shows no sign of running. */
const RETRY_MS = 500;
/** A check takes three round trips with TLS. One that takes longer than this has probably lost packets. */
const SLOW_CHECK_MS = 1_000;
/** Maximum interval between checks of an isolated peer that give no verdict. */
const RECHECK_MS_MAX = 30_000;

/** `unreachable` is no verdict. It leaves the peer unchecked, or isolated if it was; that check is then repeated. */
export type Admission = "open" | "isolated" | "unreachable";

export interface GateCheck {
  readonly peerId: bigint;
  /** The peer has connected or sent a message, so it is running even if it cannot be dialed. */
  readonly isRunning: boolean;
  readonly wasIsolated: boolean;
}

export interface PeerGateParts {
  readonly clock: Clock;
  /** Runs `action` later, unless the member stops first. */
  readonly after: (ms: number, action: () => void) => void;
  /** Never rejects. */
  readonly check: (request: GateCheck) => Promise<Admission>;
  /** Receives each queued message, incoming or outgoing, and whether it was admitted. */
  readonly release: (message: Message, isIncoming: boolean, isAdmitted: boolean) => void;
}

interface Link {
  state: "unchecked" | "open" | "isolated";
  isChecking: boolean;
  /** The peer has shown that it runs since the current check began. */
  isRunning: boolean;
  failedAtMs: number;
  /** Number of checks begun. A scheduled check is skipped if another has begun since. */
  checks: number;
  /** The current request to the peer. Abandoning it yields no verdict. */
  attempt: { readonly startedMs: number; readonly wasRunning: boolean; readonly abandon: () => void } | undefined;
  queue: { readonly message: Message; readonly isIncoming: boolean }[];
  queuedBytes: number;
}

export class PeerGate {
  readonly #parts: PeerGateParts;
  readonly #links = new Map<bigint, Link>();

  constructor(parts: PeerGateParts) {
    this.#parts = parts;
  }

  isOpen(peerId: bigint): boolean {
    return this.#links.get(peerId)?.state === "open";
  }

  isIsolated(peerId: bigint): boolean {
    return this.#links.get(peerId)?.state === "isolated";
  }

  /** Takes a message from or to a peer that is not open. @returns false if it was dropped. */
  hold(peerId: bigint, message: Message, isIncoming: boolean): boolean {
    const link = this.#linkOf(peerId);
    if (link.state === "isolated") return false;
    link.isRunning ||= isIncoming;
    if (link.isRunning || this.#parts.clock.monotonic() - link.failedAtMs >= RETRY_MS) void this.#check(peerId, link);
    const [countMax, bytesMax] =
      message.type === MessageType.Prop
        ? [streamQueueMax, streamQueueBytesMax]
        : [QUEUED_MESSAGES_MAX, QUEUED_BYTES_MAX];
    if (!link.isChecking || link.queue.length >= countMax || link.queuedBytes >= bytesMax) return false;
    link.queue.push({ message, isIncoming });
    for (const { data } of message.entries) link.queuedBytes += data.length;
    return true;
  }

  /** The peer has opened a connection. */
  connected(peerId: bigint): void {
    const link = this.#linkOf(peerId);
    this.close(peerId);
    link.isRunning = true;
    this.restartSlowCheck(peerId);
    void this.#check(peerId, link);
  }

  /** The peer is reachable. A check that began during a partition would keep it out until the check's request times out. */
  restartSlowCheck(peerId: bigint): void {
    const link = this.#links.get(peerId);
    if (link?.attempt === undefined) return;
    const { attempt } = link;
    const restart = (): void => {
      if (link.attempt !== attempt) return;
      link.isRunning = true;
      attempt.abandon();
      this.#release(link, false);
    };
    const remainingMs = Math.ceil(attempt.startedMs + SLOW_CHECK_MS - this.#parts.clock.monotonic());
    if (remainingMs <= 0) restart();
    else if (!attempt.wasRunning) this.#parts.after(remainingMs, restart);
  }

  /** Checks a peer that is still unchecked, although it may never send a message. */
  checkIfDue(peerId: bigint): void {
    const link = this.#linkOf(peerId);
    const isDue = this.#parts.clock.monotonic() - link.failedAtMs >= RETRY_MS;
    if (link.state === "unchecked" && isDue) void this.#check(peerId, link);
  }

  /** Requires another check before the next message passes. */
  close(peerId: bigint): void {
    const link = this.#links.get(peerId);
    if (link?.state === "open") link.state = "unchecked";
  }

  /** Drops the peer's messages until it reconnects and passes a check. */
  isolate(peerId: bigint): void {
    this.#linkOf(peerId).state = "isolated";
  }

  #linkOf(peerId: bigint): Link {
    let link = this.#links.get(peerId);
    if (link === undefined) {
      link = {
        state: "unchecked",
        isChecking: false,
        isRunning: false,
        failedAtMs: -Infinity,
        checks: 0,
        attempt: undefined,
        queue: [],
        queuedBytes: 0,
      };
      this.#links.set(peerId, link);
    }
    return link;
  }

  async #check(peerId: bigint, link: Link, rechecks = 0): Promise<void> {
    if (link.isChecking) return;
    const { clock, after, check } = this.#parts;
    let admission: Admission;
    link.isChecking = true;
    const checks = ++link.checks;
    // A peer may start while a check that began earlier is failing.
    do {
      const { isRunning, state } = link;
      link.isRunning = false;
      admission = await new Promise<Admission>((resolve, reject) => {
        link.attempt = { startedMs: clock.monotonic(), wasRunning: isRunning, abandon: () => resolve("unreachable") };
        check({ peerId, isRunning, wasIsolated: state === "isolated" }).then(resolve, reject);
      });
      if (state !== "isolated" && link.state === "isolated") admission = "isolated";
    } while (admission === "unreachable" && link.isRunning);
    link.attempt = undefined;
    link.isChecking = false;
    link.isRunning = false;
    if (admission === "unreachable") link.failedAtMs = clock.monotonic();
    else link.state = admission;
    this.#release(link, admission === "open");
    // No message triggers the check of an isolated peer, and its streams may stay open forever.
    if (admission === "unreachable" && link.state === "isolated") {
      after(backoffMs({ first: RETRY_MS, max: RECHECK_MS_MAX }, rechecks), () => {
        if (link.checks === checks) void this.#check(peerId, link, rechecks + 1);
      });
    }
  }

  #release(link: Link, isAdmitted: boolean): void {
    link.queuedBytes = 0;
    for (const { message, isIncoming } of link.queue.splice(0)) this.#parts.release(message, isIncoming, isAdmitted);
  }
}
