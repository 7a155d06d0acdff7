/** Reacts to leader changes and new terms: promotes or demotes the lessor and notifies listeners. */
import type { Lessor } from "../../lease/lessor.ts";
import type { ReasonName } from "../../wire/errors.ts";
import { NONE } from "../../wire/raft/types.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import { logLeaderChange } from "../consensus/raft-node.ts";
import type { LeaseExpiry } from "../background/lease-expiry.ts";
import type { Peers } from "./peers.ts";
import type { VersionMonitor } from "./version-monitor.ts";

export interface LeadershipParts {
  readonly base: MemberContext;
  readonly lessor: Lessor;
  readonly leases: LeaseExpiry;
  readonly peers: Peers;
  readonly versions: VersionMonitor;
}

export class Leadership {
  /** Counter of leader changes. */
  changes = 0;
  readonly #parts: LeadershipParts;
  readonly #callbacks = new Set<() => void>();
  #electedMs = -Infinity;
  #leaderId = NONE;

  constructor(parts: LeadershipParts) {
    this.#parts = parts;
  }

  /** @see Member.onLeadershipChange */
  onChange(callback: () => void): () => void {
    this.#callbacks.add(callback);
    return () => this.#callbacks.delete(callback);
  }

  /** Call when the leader or the readiness changes. */
  notifyListeners(): void {
    for (const callback of this.#callbacks) callback();
  }

  /** @param leaderId - `NONE` if no leader is known. */
  changed(leaderId: bigint): void {
    const { lessor, leases, base } = this.#parts;
    const { platform, bootstrapped, consensus, log } = base;
    logLeaderChange(log, consensus.node, this.#leaderId);
    this.#leaderId = leaderId;
    if (leaderId === bootstrapped.memberId) {
      this.#electedMs = platform.clock.monotonic();
    } else {
      lessor.demote();
      leases.demoted();
    }
    // After the leader is lost, reads keep waiting: for the same leader to return, or for the next leader.
    if (leaderId !== NONE) {
      this.changes++;
      consensus.reads.leaderChanged(platform.clock.monotonic());
    }
    this.notifyListeners();
  }

  /** Call when an empty entry of `term` has been applied. */
  termStarted(term: number): void {
    const { lessor, versions, base } = this.#parts;
    const { config, platform, consensus, lifecycle } = base;
    const nowMs = platform.clock.monotonic();
    consensus.reads.retry(nowMs);
    // Promotion extends expired leases. Their revocation must not be in flight, from this leader or an earlier one.
    if (!consensus.node.isLeader || term !== consensus.node.term || lessor.isPrimary) return;
    lessor.promote(config.electionTimeoutMs, nowMs);
    lifecycle.nextIteration(() => versions.check());
  }

  /** A proposal made shortly before the current leader was elected was probably lost with the previous leader. */
  timeoutReason(startedMs: number): ReasonName {
    const lostMs = this.#electedMs - 2 * this.#parts.base.config.electionTimeoutMs;
    if (startedMs > lostMs && startedMs < this.#electedMs) return "timeoutDueToLeaderFail";
    return this.#wasConnectedSince(startedMs) ? "timeout" : "timeoutDueToConnectionLost";
  }

  /** Whether this member stayed connected to the leader or, as the leader, to a quorum. Unknown without a leader. */
  #wasConnectedSince(sinceMs: number): boolean {
    const { peers, base } = this.#parts;
    const { memberId, membership } = base.bootstrapped;
    const { lead } = base.consensus.node;
    if (lead === NONE) return true;
    if (lead !== memberId) return peers.isConnectedSince(lead, sinceMs);
    const members = membership.members();
    return peers.countConnectedSince(members, sinceMs) > Math.floor(members.length / 2);
  }
}
