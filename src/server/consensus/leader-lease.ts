/**
 * The leader lease: the period in which a leader may assume that it is still the leader without contacting a quorum. It
 * is used only for lease renewals, which need no other round trip.
 *
 * A confirmed ReadIndex round proves that a quorum of voters accepted this member as the leader of its term after the
 * round began. None of them votes for another candidate until an election timeout after that start or, if this
 * member refuses connections, until the leader lease has ended (leader-loss.ts). Any later leader
 * also resets every lease to its full TTL plus an election timeout, so a lease renewed in this period cannot expire
 * early, however the next leader is elected. Only part of the period is used:
 *
 *     round begins         confirmed        refresh              leader lease ends    peers may vote
 *     │────────────────────│────────────────│────────────────────│····················│
 *     0                                     one third            three heartbeats, at most half an election timeout
 *
 * A check after the first third starts a new round, so continuous renewals keep the leader lease valid. Reporting it as
 * invalid is always safe, because the caller then contacts a quorum. It is invalid:
 *
 * - on a non-leader, and in any term other than the round's;
 * - after a configuration change, until a later round is confirmed;
 * - for the rest of a term in which MsgTimeoutNow was sent, because voters grant that election immediately;
 * - once it has expired by either clock, because the monotonic clock stops while the machine is suspended.
 *
 * See docs/decisions/0010-leader-lease.md. Source: Raft thesis 6.4.1. etcd's equivalent, `ensureLeadership` in
 * server/etcdserver, checks only the leader's own ticks.
 */
import type { Clock } from "../../platform/clock.ts";
import { type Message, MessageType } from "../../wire/raft/types.ts";

/** Duration in heartbeat intervals, as in etcd. Long enough to outlast a busy event loop or a short pause. */
const HEARTBEATS = 3;
/** The rest is a margin for clock drift, early ticks and different flags on other members. */
const ELECTION_TIMEOUT_SHARE = 1 / 2;
/** A new round starts after this fraction of the duration. */
const REFRESH_SHARE = 1 / 3;

/** The state at the start of a ReadIndex round. */
export interface LeadershipRound {
  /** The term in which this member was the leader; 0 if it was not. */
  readonly term: number;
  readonly monotonicMs: number;
  readonly wallMs: number;
}

export interface LeaderLeaseParts {
  readonly node: { readonly isLeader: boolean; readonly term: number };
  readonly clock: Pick<Clock, "monotonic" | "now">;
  readonly heartbeatIntervalMs: number;
  readonly electionTimeoutMs: number;
  /** Starts a ReadIndex round and calls back when it succeeds or fails. */
  readonly confirm: (callback: () => void) => void;
}

const noRound: LeadershipRound = { term: 0, monotonicMs: -Infinity, wallMs: -Infinity };

export function leaderLeaseMs(timing: Pick<LeaderLeaseParts, "heartbeatIntervalMs" | "electionTimeoutMs">): number {
  return Math.min(HEARTBEATS * timing.heartbeatIntervalMs, ELECTION_TIMEOUT_SHARE * timing.electionTimeoutMs);
}

export class LeaderLease {
  readonly #parts: LeaderLeaseParts;
  readonly #durationMs: number;
  #confirmed = noRound;
  /** Rounds that began at or before this time are ignored. */
  #changedMs = -Infinity;
  /** The last term in which MsgTimeoutNow was sent. */
  #transferTerm = 0;
  #isRefreshing = false;

  constructor(parts: LeaderLeaseParts) {
    this.#parts = parts;
    this.#durationMs = leaderLeaseMs(parts);
  }

  /** Call before sending MsgReadIndex. */
  beginRound(): LeadershipRound {
    const { node, clock } = this.#parts;
    return { term: node.isLeader ? node.term : 0, monotonicMs: clock.monotonic(), wallMs: clock.now() };
  }

  /** Call when Raft has confirmed the round. */
  confirmed(round: LeadershipRound): void {
    const { node } = this.#parts;
    // A member that is the leader at two moments of one term was the leader in between.
    if (!node.isLeader || round.term !== node.term || round.monotonicMs <= this.#changedMs) return;
    if (round.monotonicMs > this.#confirmed.monotonicMs) this.#confirmed = round;
  }

  /** Invalidates the leader lease, because the quorum that confirmed it may no longer be one. */
  configurationChanged(): void {
    this.#changedMs = this.#parts.clock.monotonic();
    this.#confirmed = noRound;
  }

  /** Call before the messages are sent to peers. */
  sending(messages: readonly Message[]): void {
    for (let index = 0; index < messages.length; index++) {
      if (messages[index].type === MessageType.TimeoutNow) this.#transferTerm = messages[index].term;
    }
  }

  /** Whether the leader lease is valid, so that no other member can be the leader. */
  isValid(): boolean {
    const { node, clock } = this.#parts;
    const { term, monotonicMs, wallMs } = this.#confirmed;
    if (!node.isLeader || term !== node.term || term === this.#transferTerm) return false;
    const ageMs = Math.max(clock.monotonic() - monotonicMs, clock.now() - wallMs);
    if (ageMs >= this.#durationMs) return false;
    if (ageMs >= REFRESH_SHARE * this.#durationMs) this.#refresh();
    return true;
  }

  #refresh(): void {
    if (this.#isRefreshing) return;
    this.#isRefreshing = true;
    this.#parts.confirm(() => {
      this.#isRefreshing = false;
    });
  }
}
