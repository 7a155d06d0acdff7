/**
 * When the only voter of a cluster campaigns: immediately, unless a removed member may still act as the leader.
 *
 * A removed leader keeps running for a moment. It renews leases on the assumption that its followers wait for an election
 * timeout, and upstream etcd also serves linearizable reads without a quorum check once one voter is left, even though that
 * voter is another member. CheckQuorum ends both within two election timeouts, so the remaining voter waits that long.
 */
import type { RawNode } from "../../raft/raw-node.ts";
import { NONE } from "../../wire/raft/types.ts";
import { electionTicksOf, type MemberConfig } from "../contract/config.ts";
import type { Applied } from "./applied.ts";

/** The term of a bootstrapped or restored log. It has no leader. */
const BOOTSTRAP_TERM = 1;

export class SoleVoter {
  readonly #node: RawNode;
  readonly #applied: Applied;
  readonly #delayTicks: number;
  /** No other member leads in a term up to this one. With `--force-new-cluster` the operator guarantees that. */
  readonly #leaderlessTerm: number;
  /** The term of the latest applied removal. */
  #removalTerm = 0;
  #wasSoleVoter = false;

  constructor(config: MemberConfig, node: RawNode, applied: Applied) {
    this.#node = node;
    this.#applied = applied;
    // One more, because the ticks of two members are not in phase.
    this.#delayTicks = 2 * electionTicksOf(config) + 1;
    this.#leaderlessTerm = Math.max(BOOTSTRAP_TERM, config.forceNewCluster ? node.term : 0);
  }

  /** Call when a removal is applied or replayed. */
  memberRemoved(): void {
    this.#removalTerm = this.#applied.term;
  }

  /** Starts or schedules the campaign if this member has become the only voter since the last call. */
  check(): void {
    const node = this.#node;
    if (this.#applied.index < node.committed) return;
    const { voters } = this.#applied.confState;
    const isSoleVoter = voters.length === 1 && voters[0] === node.id;
    if (isSoleVoter === this.#wasSoleVoter) return;
    this.#wasSoleVoter = isSoleVoter;
    if (!isSoleVoter || node.isLeader) return;
    if (this.mayHaveRemovedLeader()) node.setRandomizedElectionTicks(this.#delayTicks);
    else node.campaign();
  }

  /** A restart forgets the leader. The evidence is then a removal in the last term or, if a snapshot covers it, the vote. */
  mayHaveRemovedLeader(): boolean {
    const { id, term, lead } = this.#node;
    const { vote } = this.#node.status().hardState;
    if (term <= this.#leaderlessTerm) return false;
    return lead !== NONE || this.#removalTerm === this.#applied.term || vote !== id;
  }
}
