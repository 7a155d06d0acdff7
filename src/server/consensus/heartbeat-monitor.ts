/**
 * Detects late heartbeats from this leader, caused by a blocked event loop or CPU starvation. Source: etcd
 * server/etcdserver/raft.go (`processMessages`), pkg/contention.
 */
import { formatDuration } from "../../base/duration.ts";
import { formatId } from "../../membership/member.ts";
import type { Logger } from "../../platform/logger.ts";
import { type Message, MessageType } from "../../wire/raft/types.ts";

/** A heartbeat is late after this many intervals. */
const LATE_INTERVALS = 2;

export class HeartbeatMonitor {
  /** Counter of late heartbeats. */
  late = 0;
  /** Longest gap between two heartbeats to one follower since the last leader change; 0 until two have been sent. */
  longestGapMs = 0;
  readonly #intervalMs: number;
  readonly #log: Logger;
  /** Member ID → time of the last heartbeat sent to that member. */
  readonly #sentMs = new Map<bigint, number>();

  constructor(intervalMs: number, log: Logger) {
    this.#intervalMs = intervalMs;
    this.#log = log;
  }

  /** Call when the leader changes. */
  reset(): void {
    this.#sentMs.clear();
    this.longestGapMs = 0;
  }

  /** Call before the messages are sent to peers. */
  sending(messages: readonly Message[], nowMs: number): void {
    for (let index = 0; index < messages.length; index++) {
      if (messages[index].type === MessageType.Heartbeat) this.#observe(messages[index].to, nowMs);
    }
  }

  #observe(to: bigint, nowMs: number): void {
    const expectedMs = LATE_INTERVALS * this.#intervalMs;
    const sinceMs = nowMs - (this.#sentMs.get(to) ?? nowMs);
    this.#sentMs.set(to, nowMs);
    if (sinceMs > this.longestGapMs) this.longestGapMs = sinceMs;
    if (sinceMs <= expectedMs) return;
    this.late++;
    this.#log.warn(
      "leader failed to send out heartbeat on time; took too long, leader is overloaded likely from slow disk",
      {
        to: formatId(to),
        "heartbeat-interval": formatDuration(this.#intervalMs),
        "expected-duration": formatDuration(expectedMs),
        "exceeded-duration": formatDuration(sinceMs - expectedMs),
      },
    );
  }
}
