/**
 * The public API of the Raft core: it takes inputs and returns the resulting work as a {@link Ready}. Mirrors
 * etcd-io/raft rawnode.go.
 *
 * ```text
 *   tick, step, propose, ...   ->   RawNode   ->   ready(): messages, entries, committed entries
 *                                      ^                |  done by the member: disk, network, state machine
 *            advance(), or the responses of storage messages stepped back
 * ```
 *
 * Not reentrant: no method may be called while another runs.
 */
import { assert } from "../base/assert.ts";
import { emptyBytes } from "../base/bytes.ts";
import { encodeConfChange } from "../wire/raft/conf-change-codec.ts";
import { ConfChangeType, createMessage, EntryType, isLocalThread, MessageType, NONE } from "../wire/raft/types.ts";
import type { ConfState, Entry, HardState, Message } from "../wire/raft/types.ts";
import type { CompactedLog } from "./compacted-log.ts";
import type { RaftConfig } from "./config.ts";
import { encodeConfChangeEntry, toV2 } from "./confchange/conf-change.ts";
import type { AnyConfChange } from "./confchange/conf-change.ts";
import { createRaft } from "./create.ts";
import { encodedSize } from "./entries.ts";
import { RaftError } from "./errors.ts";
import type { EntryId } from "./log.ts";
import { applyConfChange } from "./membership.ts";
import type { Raft } from "./raft.ts";
import { maybeSendAppend } from "./replication.ts";
import type { SoftState } from "./soft-state.ts";
import {
  createStorageAppend,
  createStorageAppendResp,
  createStorageApply,
  createStorageApplyResp,
  needsStorageAppend,
  needsStorageAppendResp,
} from "./storage-messages.ts";
import type { Ready } from "./ready.ts";
import { createStatus } from "./status.ts";
import type { RaftStatus } from "./status.ts";
import { step } from "./step.ts";
import { tick } from "./tick.ts";

/** An initial member of a cluster being bootstrapped. */
export interface Peer {
  readonly id: bigint;
  /** The context of the ConfChange entry that adds the member. */
  readonly context: Uint8Array;
}

export class RawNode {
  readonly #raft: Raft;
  readonly #async: boolean;
  /** The state reported by the last Ready, used to detect changes. */
  #softState: SoftState;
  #hardState: HardState;
  /** Without async storage writes: inputs that wait for `advance`; empty when no Ready is outstanding. */
  #stepsOnAdvance: Message[] = [];

  /** @throws {RaftConfigError} */
  constructor(config: RaftConfig) {
    this.#raft = createRaft(config);
    this.#async = this.#raft.config.asyncStorageWrites;
    this.#softState = this.#raft.softState();
    this.#hardState = this.#raft.hardState();
  }

  get id(): bigint {
    return this.#raft.id;
  }

  get term(): number {
    return this.#raft.term;
  }

  /** The known leader, or {@link NONE}. */
  get lead(): bigint {
    return this.#raft.lead;
  }

  /** Advances as soon as a snapshot is accepted, before the snapshot is installed. */
  get firstIndex(): number {
    return this.#raft.log.firstIndex();
  }

  /** Includes entries that are not in the WAL yet. */
  get lastIndex(): number {
    return this.#raft.log.lastIndex();
  }

  get lastTerm(): number {
    return this.#raft.log.lastEntryId().term;
  }

  get isLeader(): boolean {
    return this.#raft.role === "leader";
  }

  /** Whether this leader is transferring leadership. It drops proposals until the transfer ends. */
  get isTransferringLeadership(): boolean {
    return this.isLeader && this.#raft.leadTransferee !== NONE;
  }

  get committed(): number {
    return this.#raft.log.committed;
  }

  /** @see RaftLog.stableCommitted */
  get stableCommitted(): number {
    return this.#raft.log.stableCommitted;
  }

  /**
   * Lets the next Ready emit committed entries that are still being written, up to the first that `allows` rejects. Not in
   * etcd-io/raft. @returns the last index that was ever allowed, or 0.
   */
  applyAhead(allows: (entry: Entry) => boolean): number {
    return this.#raft.log.applyAhead(allows);
  }

  /** The entries from `index` on, committed or not, up to `bytesMax`. `index` must be after the last snapshot. */
  entriesFrom(index: number, bytesMax = Infinity): readonly Entry[] {
    const entries = this.#raft.log.entries(index, bytesMax);
    assert(entries !== undefined, "entries that are not applied are not compacted");
    return entries;
  }

  /** On a leader: the terms of its log from `index` on, each with its first index there. `index` must not be compacted. */
  termsFrom(index: number): EntryId[] {
    const starts: EntryId[] = [];
    for (let last = -1; last !== this.term; index++) {
      const term = this.#raft.log.term(index);
      assert(term !== undefined, "a leader's log ends with an entry of its own term");
      if (term !== last) starts.push({ index, term });
      last = term;
    }
    return starts;
  }

  /** The follower's match index if this node is the leader and the follower's in-flight bytes are at their limit. */
  laggingMatch(id: bigint): number | undefined {
    const member = this.isLeader ? this.#raft.tracker.get(id) : undefined;
    return member?.inflights.isFullByBytes === true ? member.match : undefined;
  }

  /** A copy of the node's status. It allocates, so use the getters above on the hot path. */
  status(): RaftStatus {
    return createStatus(this.#raft);
  }

  // --------------------------------------------------------------------------------------------------------- inputs

  /** Advances logical time by one tick. */
  tick(): void {
    tick(this.#raft);
  }

  /**
   * Steps a message from a peer, or the response of a storage thread. The core retains the message's entries.
   * @throws {RaftError} `stepLocalMessage`, `stepPeerNotFound`, or `proposalDropped` for a forwarded proposal.
   */
  step(message: Message): void {
    const { type, from } = message;
    if (!isLocalThread(from)) {
      if (isLocalMessage(type)) throw new RaftError("stepLocalMessage");
      if (isResponse(type) && this.#raft.tracker.get(from) === undefined) throw new RaftError("stepPeerNotFound");
    }
    const isDropped = (type === MessageType.Prop && this.isBoundElsewhere(message)) || !step(this.#raft, message);
    if (isDropped) throw new RaftError("proposalDropped");
  }

  /** Whether a peer's proposal is bound to a term that this node does not lead. It is neither appended nor forwarded. */
  isBoundElsewhere({ term }: Message): boolean {
    return term !== 0 && !(this.isLeader && term === this.term);
  }

  /** Campaigns now, if that is possible. */
  campaign(): void {
    this.#stepLocal(createMessage(MessageType.Hup, NONE));
  }

  /**
   * Proposes an entry; the core keeps `data`. It may still be lost without notice.
   * @throws {RaftError} `proposalDropped`
   */
  propose(data: Uint8Array): void {
    this.#propose([{ type: EntryType.Normal, term: 0, index: 0, data }]);
  }

  /**
   * Proposes one or more entries atomically. Much cheaper than one by one, as they share one acknowledgement and one
   * round of appends.
   * @param isBound - the entries are appended in the current term or never. Not in etcd-io/raft, which panics if it must
   * forward such a proposal.
   * @throws {RaftError} `proposalDropped`
   */
  proposeBatch(batch: readonly Uint8Array[], isBound = false): void {
    const entries: Entry[] = [];
    for (const data of batch) entries.push({ type: EntryType.Normal, term: 0, index: 0, data });
    this.#propose(entries, isBound ? this.term : 0);
  }

  /**
   * Proposes a configuration change. If it is not allowed now, the leader appends an empty entry instead.
   * @throws {RaftError} `proposalDropped`
   */
  proposeConfChange(change: AnyConfChange): void {
    const message = createMessage(MessageType.Prop, NONE);
    message.entries = [encodeConfChangeEntry(change)];
    if (!step(this.#raft, message)) throw new RaftError("proposalDropped");
  }

  /**
   * Applies a committed change. If the application rejects the change, it passes node ID 0, which makes it a no-op on
   * every member.
   */
  applyConfChange(change: AnyConfChange): ConfState {
    return applyConfChange(this.#raft, toV2(change));
  }

  /**
   * Requests a ReadState. The context must be unique in the cluster and is retained. The request may be dropped
   * silently.
   */
  readIndex(context: Uint8Array): void {
    const message = createMessage(MessageType.ReadIndex, NONE);
    message.entries = [{ type: EntryType.Normal, term: 0, index: 0, data: context }];
    this.#stepLocal(message);
  }

  /** Asks the leader to transfer leadership to `id`. */
  transferLeader(id: bigint): void {
    this.#stepFromPeer(MessageType.TransferLeader, id, false);
  }

  /**
   * Makes a follower forget a leader that is believed to be down, so that it grants votes before its election timeout.
   */
  forgetLeader(): void {
    this.#stepLocal(createMessage(MessageType.ForgetLeader, NONE));
  }

  /** Makes a pre-candidate a follower again, without restarting its election timeout. Not in etcd-io/raft. */
  abandonPreVote(): void {
    if (this.#raft.role === "preCandidate") this.#raft.role = "follower";
  }

  /**
   * Makes a leader step down in its current term, as after a failed quorum check. The peers elect a new leader after
   * their election timeout. A no-op on other roles. Not in etcd-io/raft.
   */
  resign(): void {
    if (this.isLeader) this.#raft.becomeFollower(this.#raft.term, NONE);
  }

  /**
   * While held, this node does not campaign, even on an election timeout or MsgTimeoutNow. It still votes and
   * replicates. Not in etcd-io/raft.
   */
  holdCampaigns(held: boolean): void {
    this.#raft.holdsCampaigns = held;
  }

  /** Sets the source of the entries that a follower needs after they were compacted. Not in etcd-io/raft. */
  useCompactedLog(compactedLog: CompactedLog): void {
    this.#raft.compactedLog = compactedLog;
  }

  /** Reports that the {@link CompactedLog} has read entries for the follower. */
  resumeAppends(id: bigint): void {
    const member = this.isLeader ? this.#raft.tracker.get(id) : undefined;
    if (member !== undefined) while (maybeSendAppend(this.#raft, member, false));
  }

  /** Reports that the last message to `id` could not be sent. */
  reportUnreachable(id: bigint): void {
    this.#stepFromPeer(MessageType.Unreachable, id, false);
  }

  /** Reports whether the snapshot for `id` was sent. Each `Snap` message must be followed by this report. */
  reportSnapshot(id: bigint, ok: boolean): void {
    this.#stepFromPeer(MessageType.SnapStatus, id, !ok);
  }

  /** Overrides the randomized election timeout until the next role change. */
  setRandomizedElectionTicks(ticks: number): void {
    this.#raft.randomizedElectionTicks = ticks;
  }

  /**
   * Bootstraps a cluster: the log starts with one committed ConfChange per peer, in term 1. Storage must be empty. All
   * initial members must pass the same peers in the same order.
   */
  bootstrap(peers: readonly Peer[]): void {
    const raft = this.#raft;
    assert(peers.length > 0, "a group has members");
    assert(raft.log.lastIndex() === 0, "only an empty log can be bootstrapped");
    // Reset the last HardState, so that the first Ready persists the initial state.
    this.#hardState = { term: 0, vote: NONE, commit: 0 };
    raft.becomeFollower(1, NONE);
    const changes = peers.map((peer) => ({
      id: 0n,
      type: ConfChangeType.AddNode,
      nodeId: peer.id,
      context: peer.context,
    }));
    raft.log.append(
      changes.map((change, i) => ({
        type: EntryType.ConfChange,
        term: 1,
        index: i + 1,
        data: encodeConfChange(change),
      })),
    );
    raft.log.commitTo(peers.length);
    // Apply immediately, so that the node can campaign. The application applies the entries again later.
    for (const change of changes) applyConfChange(raft, toV2({ ...change, context: emptyBytes }));
  }

  // -------------------------------------------------------------------------------------------------------- outputs

  /** Whether {@link ready} would have any work. */
  hasReady(): boolean {
    const { log, lead, role, messages, messagesAfterAppend, readStates } = this.#raft;
    return (
      messages.length > 0 ||
      messagesAfterAppend.length > 0 ||
      log.unstable.hasNextEntries ||
      log.hasNextCommittedEntries(!this.#async) ||
      this.#hardStateChanged() ||
      lead !== this.#softState.lead ||
      role !== this.#softState.role ||
      readStates.length > 0 ||
      log.unstable.nextSnapshot() !== undefined
    );
  }

  /**
   * Returns the pending work, which the caller must perform. Without async storage writes, call {@link advance} before
   * the next call.
   */
  ready(): Ready {
    const raft = this.#raft;
    const entries = raft.log.unstable.nextEntries();
    const committedEntries = raft.log.nextCommittedEntries(!this.#async);
    const hardState = this.#hardStateChanged() ? raft.hardState() : undefined;
    if (hardState !== undefined) {
      assert(hardState.term >= this.#hardState.term, "the HardState's term must not decrease");
      assert(hardState.commit >= this.#hardState.commit, "the HardState's commit index must not decrease");
    }
    const { lead, role } = this.#softState;
    const ready: Ready = {
      softState: raft.lead === lead && raft.role === role ? undefined : raft.softState(),
      hardState,
      readStates: raft.readStates,
      entries,
      snapshot: raft.log.unstable.nextSnapshot(),
      committedEntries,
      messages: raft.messages,
      mustSync: entries.length > 0 || raft.term !== this.#hardState.term || raft.vote !== this.#hardState.vote,
    };
    if (this.#async) this.#addStorageMessages(ready);
    else this.#prepareAdvance(ready);
    this.#accept(ready);
    return ready;
  }

  /**
   * Reports that the last Ready is fully processed. With async storage writes, the storage responses replace this call.
   */
  advance(): void {
    assert(!this.#async, "with async storage writes there is nothing to advance");
    const steps = this.#stepsOnAdvance;
    this.#stepsOnAdvance = [];
    // Step the self-addressed responses. A ConfChange proposal that they trigger may be dropped; it is proposed again
    // later.
    for (const message of steps) step(this.#raft, message);
  }

  #addStorageMessages(ready: Ready): void {
    const { messages } = this.#raft; // the same list as in the Ready
    if (needsStorageAppend(this.#raft, ready)) messages.push(createStorageAppend(this.#raft, ready));
    if (ready.committedEntries.length > 0) messages.push(createStorageApply(this.#raft, ready.committedEntries));
  }

  #prepareAdvance(ready: Ready): void {
    const raft = this.#raft;
    assert(this.#stepsOnAdvance.length === 0, "a Ready is advanced before the next is taken");
    // By contract, messages are sent after the entries are durable, so vote and append responses may be included.
    for (const message of raft.messagesAfterAppend) {
      if (message.to === raft.id) this.#stepsOnAdvance.push(message);
      else raft.messages.push(message);
    }
    if (needsStorageAppendResp(raft, ready)) this.#stepsOnAdvance.push(createStorageAppendResp(raft, ready));
    if (ready.committedEntries.length > 0) {
      this.#stepsOnAdvance.push(createStorageApplyResp(raft, ready.committedEntries));
    }
  }

  #accept(ready: Ready): void {
    const raft = this.#raft;
    if (ready.softState !== undefined) this.#softState = ready.softState;
    if (ready.hardState !== undefined) this.#hardState = ready.hardState;
    raft.readStates = [];
    raft.messages = [];
    raft.messagesAfterAppend = [];
    raft.log.unstable.acceptInProgress();
    const { committedEntries } = ready;
    if (committedEntries.length > 0) {
      const last = committedEntries[committedEntries.length - 1].index;
      raft.log.acceptApplying(last, encodedSize(committedEntries), !this.#async);
    }
  }

  #hardStateChanged(): boolean {
    const { term, vote, log } = this.#raft;
    const last = this.#hardState;
    return term !== last.term || vote !== last.vote || log.committed !== last.commit;
  }

  #propose(entries: readonly Entry[], term = 0): void {
    const message = createMessage(MessageType.Prop, NONE);
    message.from = this.#raft.id;
    message.term = term;
    message.entries = entries;
    if (!step(this.#raft, message)) throw new RaftError("proposalDropped");
  }

  #stepFromPeer(type: MessageType, id: bigint, reject: boolean): void {
    const message = createMessage(type, NONE);
    message.from = id;
    message.reject = reject;
    this.#stepLocal(message);
  }

  #stepLocal(message: Message): void {
    step(this.#raft, message);
  }
}

/** Local-only message types, which a peer must never send. */
function isLocalMessage(type: MessageType): boolean {
  switch (type) {
    case MessageType.Hup:
    case MessageType.Beat:
    case MessageType.Unreachable:
    case MessageType.SnapStatus:
    case MessageType.CheckQuorum:
    case MessageType.StorageAppend:
    case MessageType.StorageAppendResp:
    case MessageType.StorageApply:
    case MessageType.StorageApplyResp:
      return true;
    default:
      return false;
  }
}

/** Response types, which are accepted only from members of the configuration. */
function isResponse(type: MessageType): boolean {
  switch (type) {
    case MessageType.AppResp:
    case MessageType.VoteResp:
    case MessageType.HeartbeatResp:
    case MessageType.Unreachable:
    case MessageType.ReadIndexResp:
    case MessageType.PreVoteResp:
      return true;
    default:
      return false;
  }
}
