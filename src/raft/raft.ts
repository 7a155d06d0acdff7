/**
 * The state of one Raft node and its role transitions. It uses no clock, disk or network, and its randomness is
 * injected. The step functions in the other files handle the inputs:
 *
 * ```text
 *   tick.ts ---+
 *   input ---- step.ts: term check, votes, storage replies --+-- leader.ts ----- replication.ts (sending)
 *                                                            +-- candidate.ts -- campaign.ts
 *                                                            +-- follower.ts
 *   membership.ts: conf changes and snapshots        raw-node.ts: the public API
 *
 *                 election timeout                quorum granted
 *   follower  ------------------> [preCandidate] ----> candidate ----> leader
 *       ^                             |                   |               |
 *       +---- higher term, or a leader in this term, or a lost vote ------+
 * ```
 *
 * Mirrors etcd-io/raft raft.go, release v3.6.0: the same messages in the same order. Only files in this folder may
 * access the fields.
 */
import { assert, InvariantError } from "../base/assert.ts";
import { createMessage, EntryType, MessageType, NONE } from "../wire/raft/types.ts";
import type { Entry, HardState, Message } from "../wire/raft/types.ts";
import { emptyBytes } from "../base/bytes.ts";
import type { CompactedLog } from "./compacted-log.ts";
import type { CompleteConfig } from "./config.ts";
import { describeMessageType, hex } from "./describe.ts";
import { payloadSize } from "./entries.ts";
import { RaftLog } from "./log.ts";
import type { RaftLogger } from "./logger.ts";
import { ReadOnly } from "./read-only.ts";
import type { ReadState } from "./read-only.ts";
import type { Role, SoftState } from "./soft-state.ts";
import { Tracker } from "./tracker.ts";

export class Raft {
  readonly config: CompleteConfig;
  readonly id: bigint;
  readonly log: RaftLog;
  readonly logger: RaftLogger;
  /** Replaced when a snapshot is restored. */
  tracker: Tracker;

  term = 0;
  /** The candidate voted for in `term`. */
  vote: bigint = NONE;
  lead: bigint = NONE;
  role: Role = "follower";
  isLearner = false;
  /** While set, this node does not campaign. See `RawNode.holdCampaigns`. */
  holdsCampaigns = false;
  /** See `RawNode.useCompactedLog`. */
  compactedLog: CompactedLog | undefined;

  /** Messages that may be sent immediately. None is addressed to this node. */
  messages: Message[] = [];
  /**
   * Vote and append responses, including those to this node. They are sent only after all state that is currently
   * unstable has become durable.
   */
  messagesAfterAppend: Message[] = [];
  readStates: ReadState[] = [];

  /** Leader only: the target of the leadership transfer. The transfer is aborted after an election timeout. */
  leadTransferee: bigint = NONE;
  /**
   * Leader only: an upper bound on the index of the latest ConfChange entry. Another may be proposed only once this
   * index is applied, so at most one is pending.
   */
  pendingConfIndex = 0;
  /**
   * Leader only: uncommitted payload bytes in the log. It may underestimate after an election, but never overestimates.
   */
  uncommittedBytes = 0;
  /** Leader only: reads waiting for a quorum. */
  readOnly = new ReadOnly();
  /** Leader only: reads that arrived before an entry of this term was committed. */
  postponedReads: Message[] = [];

  /**
   * Ticks since the last message from the leader (follower), or since the last election timeout (candidate, leader).
   */
  electionElapsed = 0;
  /** Leader only: ticks since the last heartbeat. */
  heartbeatElapsed = 0;
  /** Drawn from [electionTicks, 2 * electionTicks) at each change of role. */
  randomizedElectionTicks = 0;

  constructor(config: CompleteConfig) {
    this.config = config;
    this.id = config.id;
    this.logger = config.logger;
    this.log = new RaftLog(config.storage, config.logger, config.applyingBytesMax);
    this.tracker = new Tracker(config);
  }

  softState(): SoftState {
    return { lead: this.lead, role: this.role };
  }

  hardState(): HardState {
    return { term: this.term, vote: this.vote, commit: this.log.committed };
  }

  // ---------------------------------------------------------------------------------------------------------- roles

  becomeFollower(term: number, lead: bigint): void {
    assert(term >= this.term, "the term must not decrease");
    this.#reset(term);
    this.lead = lead;
    this.role = "follower";
    this.logger.info(`${hex(this.id)} became follower at term ${this.term}`);
  }

  /** Starts the pre-vote phase. The term and vote do not change, so losing does not disrupt the cluster. */
  becomePreCandidate(): void {
    assert(this.role !== "leader", "a leader does not campaign");
    this.tracker.resetVotes();
    this.lead = NONE;
    this.role = "preCandidate";
    this.logger.info(`${hex(this.id)} became pre-candidate at term ${this.term}`);
  }

  becomeCandidate(): void {
    assert(this.role !== "leader", "a leader does not campaign");
    this.#reset(this.term + 1);
    this.vote = this.id;
    this.role = "candidate";
    this.logger.info(`${hex(this.id)} became candidate at term ${this.term}`);
  }

  /**
   * Starts the term with an empty entry, because a leader commits older entries only by committing one of its own term.
   */
  becomeLeader(): void {
    assert(this.role !== "follower", "a follower campaigns before it leads");
    this.#reset(this.term);
    this.lead = this.id;
    this.role = "leader";
    const self = this.tracker.get(this.id);
    assert(self !== undefined, "a leader is a member");
    self.becomeReplicate();
    self.recentActive = true;
    // The log may hold an unapplied ConfChange. Scanning could be expensive, so assume that it is the last entry.
    this.pendingConfIndex = this.log.lastIndex();
    const appended = this.appendEntries([{ type: EntryType.Normal, term: 0, index: 0, data: emptyBytes }]);
    assert(appended, "an entry without data is never rejected");
    this.logger.info(`${hex(this.id)} became leader at term ${this.term}`);
  }

  #reset(term: number): void {
    if (this.term !== term) {
      this.term = term;
      this.vote = NONE;
    }
    this.lead = NONE;
    this.electionElapsed = 0;
    this.heartbeatElapsed = 0;
    const { electionTicks, random } = this.config;
    this.randomizedElectionTicks = electionTicks + random(electionTicks);
    this.leadTransferee = NONE;
    this.tracker.resetVotes();
    const last = this.log.lastIndex();
    for (const member of this.tracker.ordered) member.reset(member.id === this.id ? last : 0, last + 1);
    this.pendingConfIndex = 0;
    this.uncommittedBytes = 0;
    this.readOnly = new ReadOnly();
  }

  /** Whether this node may become leader: it is a voter, and no snapshot is about to replace its log. */
  get promotable(): boolean {
    const self = this.tracker.get(this.id);
    return self !== undefined && !self.isLearner && this.log.unstable.snapshot === undefined;
  }

  // -------------------------------------------------------------------------------------------------------- sending

  /** Queues a message, filling in its sender and term. Vote and append responses go to `messagesAfterAppend`. */
  send(message: Message): void {
    const { type } = message;
    if (message.from === NONE) message.from = this.id;
    if (
      type === MessageType.Vote ||
      type === MessageType.VoteResp ||
      type === MessageType.PreVote ||
      type === MessageType.PreVoteResp
    ) {
      // Vote messages carry the campaign's term, which for pre-votes differs from the local term.
      if (message.term === 0) throw new InvariantError(`term should be set when sending ${describeMessageType(type)}`);
    } else {
      if (message.term !== 0 && type !== MessageType.Prop) {
        throw new InvariantError(
          `term should not be set when sending ${describeMessageType(type)} (was ${message.term})`,
        );
      }
      // Messages forwarded to the leader carry no term, like local inputs, unless a proposal is bound to one.
      if (type !== MessageType.Prop && type !== MessageType.ReadIndex) message.term = this.term;
    }
    if (type === MessageType.AppResp || type === MessageType.VoteResp || type === MessageType.PreVoteResp) {
      this.messagesAfterAppend.push(message);
    } else {
      assert(message.to !== this.id, "only vote and append responses are self-addressed");
      this.messages.push(message);
    }
  }

  // ------------------------------------------------------------------------------------------------------ appending

  /**
   * Leader only: appends `entries` with the current term. They are copied, because their message may be delivered
   * twice. Returns false and changes nothing if the uncommitted size limit is reached.
   */
  appendEntries(entries: readonly Entry[]): boolean {
    if (!this.#reserveUncommitted(payloadSize(entries))) {
      this.logger.warn(
        `${hex(this.id)} appending new entries to log would exceed uncommitted entry size limit; dropping proposal`,
      );
      return false;
    }
    const { term } = this;
    const next = this.log.lastIndex() + 1;
    const appended: Entry[] = [];
    for (let i = 0; i < entries.length; i++) {
      appended.push({ type: entries[i].type, term, index: next + i, data: entries[i].data });
    }
    // The leader's own acknowledgement, which arrives when the entries are durable.
    const acknowledgement = createMessage(MessageType.AppResp, this.id);
    acknowledgement.index = this.log.append(appended);
    this.send(acknowledgement);
    return true;
  }

  /** The first proposal may have any size, and entries without data (new leader, leaving a joint state) always pass. */
  #reserveUncommitted(bytes: number): boolean {
    if (this.uncommittedBytes > 0 && bytes > 0 && this.uncommittedBytes + bytes > this.config.uncommittedBytesMax) {
      return false;
    }
    this.uncommittedBytes += bytes;
    return true;
  }

  releaseUncommitted(bytes: number): void {
    this.uncommittedBytes = Math.max(0, this.uncommittedBytes - bytes);
  }

  /** Leader only: advances the commit index to the quorum's match index. Returns true if it advanced. */
  maybeCommit(): boolean {
    return this.log.maybeCommit(this.term, this.tracker.committedIndex());
  }

  /** Leader only: whether an entry of the current term is committed. Until then, the commit index may be stale. */
  committedInTerm(): boolean {
    return this.log.term(this.log.committed) === this.term;
  }
}
