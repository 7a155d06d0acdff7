/**
 * The active configuration, the progress of each of its members, and the votes of the current election. Mirrors
 * etcd-io/raft tracker/tracker.go.
 */
import { assert, verify } from "../base/assert.ts";
import type { ConfState } from "../wire/raft/types.ts";
import { Inflights } from "./inflights.ts";
import type { Progress } from "./progress.ts";
import { JointConfig } from "./quorum/joint.ts";
import { compareIds, majorityIndex, MajorityConfig } from "./quorum/majority.ts";
import type { VoteResult } from "./quorum/vote-result.ts";

/** The voters and learners. Immutable. */
export interface GroupConfig {
  readonly voters: JointConfig;
  /** The joint configuration is left automatically once it is applied. */
  readonly autoLeave: boolean;
  /** Invariant: no member is both a learner and a voter in either half. */
  readonly learners: MajorityConfig;
  /**
   * Demoted voters that still vote in the outgoing half; they become learners when it is dropped. Keeping them apart
   * upholds the invariant above.
   */
  readonly learnersNext: MajorityConfig;
}

export const emptyConfig: GroupConfig = {
  voters: JointConfig.empty,
  autoLeave: false,
  learners: MajorityConfig.empty,
  learnersNext: MajorityConfig.empty,
};

/** The progress of every member, by ID. */
export type ProgressMap = ReadonlyMap<bigint, Progress>;

export interface WindowLimits {
  /** Maximum number of appends in flight to one follower. */
  readonly inflightCountMax: number;
  /** Maximum bytes in flight to one follower; `Infinity` for no limit. */
  readonly inflightBytesMax: number;
}

export class Tracker {
  readonly limits: WindowLimits;

  #config: GroupConfig = emptyConfig;
  #progress: ProgressMap = new Map();
  /** Cached, so that iteration is stable and allocates nothing. */
  #ordered: readonly Progress[] = [];
  #incoming: readonly Progress[] = [];
  #outgoing: readonly Progress[] = [];
  #scratch: number[] = [];
  #votes = new Map<bigint, boolean>();

  constructor(limits: WindowLimits) {
    this.limits = limits;
  }

  get config(): GroupConfig {
    return this.#config;
  }

  get progress(): ProgressMap {
    return this.#progress;
  }

  /** The progress of all members, sorted by ID. */
  get ordered(): readonly Progress[] {
    return this.#ordered;
  }

  get(id: bigint): Progress | undefined {
    // Clusters are small, so a linear scan is several times faster than hashing a bigint. This runs for every proposal
    // and response.
    for (const member of this.#ordered) if (member.id === id) return member;
    return undefined;
  }

  /** Makes a configuration the active one. `progress` has an entry for each of its members and no others. */
  install(config: GroupConfig, progress: ProgressMap): void {
    this.#config = config;
    this.#progress = progress;
    this.#ordered = [...progress.values()].sort((a, b) => compareIds(a.id, b.id));
    this.#incoming = this.#ordered.filter((member) => config.voters.incoming.has(member.id));
    this.#outgoing = this.#ordered.filter((member) => config.voters.outgoing.has(member.id));
    verify(this.#checkMembers);
  }

  readonly #checkMembers = (): void => {
    const { voters, learners, learnersNext } = this.#config;
    assert(this.#incoming.length === voters.incoming.size, "each voter has its progress");
    assert(this.#outgoing.length === voters.outgoing.size, "each outgoing voter has a progress");
    for (const { id, isLearner } of this.#ordered) {
      const votes = voters.incoming.has(id) || voters.outgoing.has(id);
      assert(votes || learners.has(id), "each progress belongs to a member");
      assert(!(votes && learners.has(id)), "no member is both a voter and a learner");
      assert(isLearner === learners.has(id), "isLearner matches the configuration");
      assert(!learnersNext.has(id) || voters.outgoing.has(id), "learnersNext is a subset of the outgoing voters");
    }
  };

  createInflights(): Inflights {
    return new Inflights(this.limits.inflightCountMax, this.limits.inflightBytesMax);
  }

  confState(): ConfState {
    return {
      voters: [...this.#config.voters.incoming.ids],
      learners: [...this.#config.learners.ids],
      votersOutgoing: [...this.#config.voters.outgoing.ids],
      learnersNext: [...this.#config.learnersNext.ids],
      autoLeave: this.#config.autoLeave,
    };
  }

  /**
   * Whether `id` is a quorum on its own. The one voter need not be the leader, which may have been removed or demoted.
   */
  isSoleVoter(id: bigint): boolean {
    const { incoming, joint } = this.#config.voters;
    return incoming.size === 1 && !joint && incoming.has(id);
  }

  /** Whether two different voters are a quorum by themselves. Never in a joint configuration, which etcd does not use. */
  isQuorumPair(one: bigint, other: bigint): boolean {
    const { incoming, joint } = this.#config.voters;
    return incoming.size <= 3 && !joint && one !== other && incoming.has(one) && incoming.has(other);
  }

  /** The highest index that a quorum is known to hold. */
  committedIndex(): number {
    return Math.min(this.#quorumMatch(this.#incoming), this.#quorumMatch(this.#outgoing));
  }

  /** Whether a quorum has been active since the last check. */
  quorumActive(): boolean {
    const votes = new Map<bigint, boolean>();
    for (const member of this.#ordered) if (!member.isLearner) votes.set(member.id, member.recentActive);
    return this.#config.voters.voteResult(votes) === "won";
  }

  resetVotes(): void {
    if (this.#votes.size > 0) this.#votes = new Map();
  }

  /** Only a voter's first response counts. */
  recordVote(id: bigint, granted: boolean): void {
    if (!this.#votes.has(id)) this.#votes.set(id, granted);
  }

  tallyVotes(): { granted: number; rejected: number; result: VoteResult } {
    let granted = 0;
    let rejected = 0;
    for (const member of this.#ordered) {
      const vote = member.isLearner ? undefined : this.#votes.get(member.id);
      if (vote === true) granted++;
      else if (vote === false) rejected++;
    }
    return { granted, rejected, result: this.#config.voters.voteResult(this.#votes) };
  }

  #quorumMatch(voters: readonly Progress[]): number {
    if (voters.length === 1) return voters[0].match;
    if (this.#scratch.length !== voters.length) this.#scratch.length = voters.length;
    for (let i = 0; i < voters.length; i++) this.#scratch[i] = voters[i].match;
    return majorityIndex(this.#scratch);
  }
}
