/**
 * Limits the load on a leader whose snapshots this member cannot store or verify. A leader resends its whole database
 * after the next heartbeat response, and has no backoff of its own. So each rejection starts a delay, twice as long as
 * the previous one, during which:
 *
 *   - a snapshot from that leader gets a late error response, and its body is not read;
 *   - a learner sends that leader no heartbeat response, so the leader starts no transfer. A voter must keep responding,
 *     because the leader may need it to confirm its leadership.
 *
 * An interrupted transfer is not a rejection, and another leader's snapshot is received immediately.
 */
import { formatDuration } from "../base/duration.ts";
import type { Exchange, HeaderFields } from "../http1/server-connection.ts";
import { formatId } from "../membership/member.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";
import { type Message, MessageType } from "../wire/raft/types.ts";
import { snapshotBackoffMs, snapshotHoldMs } from "./limits.ts";
import type { PeerMetrics } from "./metrics.ts";
import { peerIdentityOf } from "./peer-headers.ts";
import { respondError } from "./server.ts";

export interface SnapshotBackoffParts {
  readonly clock: Clock;
  readonly log: Logger;
  readonly localId: bigint;
  readonly metrics: PeerMetrics;
  /** Headers of every response. */
  readonly fields: HeaderFields;
}

interface Rejection {
  readonly senderId: bigint;
  readonly isLearner: boolean;
  readonly delayMs: number;
  readonly untilMs: number;
}

export class SnapshotBackoff {
  readonly #parts: SnapshotBackoffParts;
  readonly #timers = new Set<Timer>();
  #last: Rejection | undefined;

  constructor(parts: SnapshotBackoffParts) {
    this.#parts = parts;
  }

  noteRejected({ from: senderId, snapshot }: Message, error: Error): void {
    const { clock, log, localId, metrics } = this.#parts;
    // A member that has just joined learns its role from this snapshot.
    const isLearner = snapshot?.metadata.confState.learners.includes(localId) === true;
    const { first, learnerMax, voterMax } = snapshotBackoffMs;
    const doubledMs = this.#last?.senderId === senderId ? 2 * this.#last.delayMs : first;
    const delayMs = Math.min(doubledMs, isLearner ? learnerMax : voterMax);
    this.#reset();
    this.#last = { senderId, isLearner, delayMs, untilMs: clock.monotonic() + delayMs };
    metrics.of(senderId).snapshotBackoffSeconds = delayMs / 1000;
    log.warn("delaying the next snapshot from this leader", {
      "remote-snapshot-sender-id": formatId(senderId),
      delay: formatDuration(delayMs),
      error: error.message,
    });
  }

  #reset(): void {
    if (this.#last !== undefined) this.#parts.metrics.of(this.#last.senderId).snapshotBackoffSeconds = 0;
    this.#last = undefined;
  }

  /** Call for each outgoing message. An acknowledged append or snapshot ends the backoff. */
  maySend({ type, to, reject }: Message): boolean {
    if (this.#last === undefined) return true;
    if (type === MessageType.HeartbeatResp) return !this.#last.isLearner || this.#remainingMs(to) <= 0;
    if (type === MessageType.AppResp && !reject) this.#reset();
    return true;
  }

  /** @returns true if it takes over the snapshot request, because the sender's delay has not passed. */
  intercept(exchange: Exchange): boolean {
    const { clock, fields } = this.#parts;
    const holdMs = Math.min(this.#remainingMs(peerIdentityOf(exchange).from), snapshotHoldMs);
    if (holdMs <= 0) return false;
    exchange.pause();
    const timer = clock.setTimer(() => {
      this.#timers.delete(timer);
      respondError(exchange, 503, "the previous snapshot was rejected; retry later", fields);
    }, holdMs);
    this.#timers.add(timer);
    return true;
  }

  stop(): void {
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
  }

  #remainingMs(senderId: bigint | undefined): number {
    const last = this.#last;
    return last === undefined || last.senderId !== senderId ? 0 : last.untilMs - this.#parts.clock.monotonic();
  }
}
