/**
 * Drives the raft core: the one place where it meets the log on disk, the state machine and time.
 *
 *     propose, readIndex, tick, messages ──► core ──► Ready ─┬─ StorageAppend ──► WAL (fdatasync) ──► responses ──► core
 *                                                            ├─ StorageApply ───► entries, in slices ► responses ──► core
 *                                                            ├─ read states ────► ReadIndex
 *                                                            └─ messages ───────► peers
 *
 * Everything that arrives in one turn of the event loop is one Ready, so one WAL write; while a sync is under way the
 * WAL collects what comes and syncs it next. Nothing here waits: a read or a heartbeat goes out while a sync hangs, and
 * applying yields after a few milliseconds. Messages to peers leave before anything is applied, but for two kinds:
 * appends behind entries that are being synced wait for that (append-hold.ts), and a commit index alone for the answers.
 *
 * A snapshot replaces log and state machine; what comes behind it waits until both are replaced:
 *
 *     .snap file ──► WAL snapshot record ──► hard state, synced ──► database in use ──► responses ──► core
 *
 * The database comes last, because a start after a crash believes a snapshot only when the hard state reaches it.
 *
 * Storage work is asynchronous as etcd-io/raft's `AsyncStorageWrites` describes it; own acknowledgements count only
 * after the sync, and only what is in our own WAL is applied. In one thing this is stricter: a candidate asks for votes
 * only when its own term and vote are durable. The core would let it win by the votes of others alone, and after a crash
 * it could win the same term again, with other entries.
 */
import { promised } from "../../base/promised.ts";
import { asError } from "../../base/errors.ts";
import { assert } from "../../base/assert.ts";
import { FailpointPath } from "../../base/failpoint-path.ts";
import { type FailpointName, failpointsOff } from "../../base/failpoints.ts";
import type { ClusterMember } from "../../membership/member.ts";
import type { MemoryStorage } from "../../raft/memory-storage.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Ready } from "../../raft/ready.ts";
import { RaftError } from "../../raft/errors.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import type { ReasonName } from "../../wire/errors.ts";
import {
  LOCAL_APPEND_THREAD,
  LOCAL_APPLY_THREAD,
  type Message,
  MessageType,
  NONE,
  type Snapshot,
} from "../../wire/raft/types.ts";
import { electionTicksOf } from "../contract/config.ts";
import { AppendHold } from "./append-hold.ts";
import type { Applied } from "./applied.ts";
import { ApplyQueue, type CommittedEntries } from "./apply-queue.ts";
import type { Consensus } from "./consensus.ts";
import { DiskStall } from "./disk-stall.ts";
import type { MemberContext } from "./member-context.ts";
import { HeartbeatMonitor } from "./heartbeat-monitor.ts";

/** The way to the other members. */
export interface PeerLinks {
  /** In order: all of one turn, or of a part of it. */
  send(messages: readonly Message[]): void;
  /** Monotonic time since which the member can be reached; undefined while it cannot. */
  activeSince(id: bigint): number | undefined;
}

export interface ReceivedSnapshots {
  /** Makes a received snapshot durable: its file, and its record in the WAL. */
  save(snapshot: Snapshot): Promise<void>;
  /** Takes the database of a snapshot into use. Nothing is applied meanwhile. */
  install(snapshot: Snapshot): Promise<void>;
}

/** What follows from who leads. */
export interface LeadershipWatch {
  changed(leaderId: bigint): void;
  /** Why a proposal that was made at that time has got no answer. */
  timeoutReason(startedMs: number): ReasonName;
}

export interface RaftLoopParts {
  readonly base: MemberContext;
  readonly entries: CommittedEntries;
  readonly peers: PeerLinks;
  readonly snapshots: ReceivedSnapshots;
  readonly leadership: LeadershipWatch;
  readonly snapshotter: { afterApply(): void };
}

/** With so few entries to apply, clients hear of a commit before the followers. */
const ANSWERED_FIRST_MAX = 8;
/**
 * So few that became durable are applied and answered before the loop looks for other work: a client alone waits for nothing
 * else. With more, what comes meanwhile had better be in the same turn.
 */
const FINISHED_AT_ONCE_MAX = 32;

const none: Message[] = [];

export class RaftLoop {
  readonly diskStall: DiskStall;
  readonly heartbeats: HeartbeatMonitor;
  readonly #parts: RaftLoopParts;
  readonly #consensus: Consensus;
  readonly #applied: Applied;
  readonly #node: RawNode;
  readonly #storage: MemoryStorage;
  readonly #wal: Wal;
  readonly #clock: Clock;
  /**
   * What etcd's raft loop does in one goroutine, for failpoints to hold: neither time nor work reaches the core meanwhile, and
   * what it gave out before is applied. Undefined in a process without failpoints.
   */
  readonly #path: FailpointPath | undefined;
  readonly #applying: ApplyQueue;
  /** Storage work that came behind a snapshot which is being installed; undefined while there is none. */
  #behindSnapshot: { message: Message; ready: Ready }[] | undefined;
  #outbox: Message[] = [];
  readonly #hold = new AppendHold();
  #leaderId = NONE;
  #isStopped = false;
  #isInTurn = false;
  /** Writes of the log that were begun and are not durable yet. */
  savesInFlight = 0;
  /** Writes of the log that became durable; only grows. */
  savesFinished = 0;
  /** Something became durable that a turn has not seen for sure. */
  #hasNews = false;
  #installsInFlight = 0;
  #whenSaved: (() => void) | undefined;

  constructor(parts: RaftLoopParts) {
    const { base, peers } = parts;
    const { config, consensus, log, platform, bootstrapped } = base;
    const { membership } = bootstrapped;
    this.#parts = parts;
    this.#consensus = consensus;
    this.#applied = base.applied;
    this.#node = consensus.node;
    this.#storage = bootstrapped.storage;
    this.#wal = bootstrapped.wal;
    this.#clock = platform.clock;
    const { clock, failpoints = failpointsOff } = platform;
    const { turns } = consensus;
    this.#applying = new ApplyQueue({
      entries: parts.entries,
      backend: bootstrapped.backend,
      clock,
      failpoints,
      turns,
      done: (message) => this.#onApplied(message),
    });
    const [freed, failed] = [() => turns.ask(), (error: unknown) => this.#fail(error)];
    if (failpoints !== failpointsOff) this.#path = new FailpointPath({ points: failpoints, freed, failed });
    this.heartbeats = new HeartbeatMonitor(config.heartbeatIntervalMs, log);
    const voters = (): readonly ClusterMember[] => membership.voters();
    this.diskStall = new DiskStall({
      node: this.#node,
      log,
      electionTicks: electionTicksOf(config),
      saves: this,
      voters,
      isConnected: (id) => peers.activeSince(id) !== undefined,
    });
    turns.run = () => this.#turn();
  }

  /** A heartbeat interval has passed. */
  tick(): void {
    if (this.#isStopped) return;
    const { leadership } = this.#parts;
    const consensus = this.#consensus;
    const nowMs = this.#clock.monotonic();
    consensus.proposals.expire(nowMs, (startedMs) => leadership.timeoutReason(startedMs));
    consensus.reads.tick(nowMs);
    this.diskStall.tick();
    if (this.#path?.isHeld === true) return;
    this.#node.tick();
    this.#hold.end();
    consensus.turns.ask();
  }

  /** Handles nothing more; resolves when the WAL has finished what it was given. */
  stop(): Promise<void> {
    this.#end();
    return new Promise((resolve) => {
      this.#whenSaved = resolve;
      this.#checkSaved();
    });
  }

  #turn(): void {
    assert(!this.#isInTurn, "the Raft loop is not reentrant");
    this.#isInTurn = true;
    try {
      this.#run();
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#isInTurn = false;
    }
  }

  #run(): void {
    const consensus = this.#consensus;
    if (this.#path?.isHeld === true) {
      // No Ready is handled meanwhile. Reads must still time out, and a deposed leader must forward lease renewals.
      consensus.reads.start(this.#clock.monotonic());
      if (this.#leaderId === this.#node.id && !this.#node.isLeader) this.#setLeader(NONE);
      if (!this.#applySlice()) consensus.turns.ask();
      return;
    }
    this.#hold.beginTurn(this.#node, this.savesInFlight > 0);
    consensus.beginTurn(this.#clock.monotonic());
    do {
      while (this.#hasReady()) this.#handleReady(this.#node.ready());
      this.#hold.releaseTo(this.#outbox);
      // Answers leave in microtasks of this turn, which come before this one.
      if (!this.#answersFirst()) this.#sendOutbox();
      const isApplied = this.#applySlice();
      if (this.#outbox.length > 0) queueMicrotask(this.#sendLater);
      if (!isApplied) return consensus.turns.ask();
    } while (this.#hasReady());
  }

  #hasReady(): boolean {
    return this.#path?.isHeld !== true && this.#node.hasReady();
  }

  #handleReady(ready: Ready): void {
    if (ready.softState !== undefined && ready.softState.lead !== this.#leaderId) this.#setLeader(ready.softState.lead);
    if (ready.readStates.length > 0) this.#confirmReads(ready.readStates);
    let voteRequests: Message[] = none;
    for (const message of ready.messages) {
      if (message.to === LOCAL_APPEND_THREAD) this.#append(withResponses(message, voteRequests), ready);
      else if (message.to === LOCAL_APPLY_THREAD) this.#beginApply(message);
      else if (message.type === MessageType.Vote) voteRequests = [...voteRequests, message];
      else this.#sendWithoutSync(message);
    }
    assert(voteRequests.length === 0 || ready.hardState !== undefined, "a campaign begins a term");
    this.#path?.pass(this.#node.isLeader ? "raftBeforeLeaderSend" : "raftBeforeFollowerSend", () => undefined);
    // etcd passes this failpoint for every Ready, so a sleep also stops the heartbeats of an idle leader.
    if (ready.entries.length === 0 && ready.hardState === undefined)
      this.#path?.pass("raftBeforeSave", () => undefined);
  }

  #sendWithoutSync(message: Message): void {
    const isAcknowledgement = message.type === MessageType.AppResp || message.type === MessageType.VoteResp;
    assert(!isAcknowledgement, "append and vote responses wait for the WAL");
    if (!this.#hold.keeps(message)) this.#outbox.push(message);
  }

  #setLeader(leaderId: bigint): void {
    this.#leaderId = leaderId;
    this.heartbeats.reset();
    this.#parts.leadership.changed(leaderId);
  }

  #confirmReads(states: Ready["readStates"]): void {
    const consensus = this.#consensus;
    for (const { context, index } of states) consensus.reads.confirm(context, index);
    consensus.reads.release(this.#applied.index);
  }

  #beginApply(message: Message): void {
    const lastIndex = message.entries.at(-1)?.index ?? 0;
    assert(lastIndex <= this.#storage.lastIndex(), "an entry is in the local WAL before it is applied");
    this.#applying.push(message);
    this.#hold.end();
  }

  /**
   * A commit index without entries holds up nobody but those who follow: a client alone gets its answer before the leader
   * spends two writes on that.
   */
  #answersFirst(): boolean {
    if (!this.#applying.isShort(ANSWERED_FIRST_MAX)) return false;
    for (const { type, entries } of this.#outbox) if (type !== MessageType.App || entries.length > 0) return false;
    return this.#outbox.length > 0;
  }

  readonly #sendLater = (): void => {
    if (this.#isStopped) return;
    try {
      this.#sendOutbox();
    } catch (error) {
      this.#fail(error);
    }
  };

  #sendOutbox(): void {
    if (this.#outbox.length === 0 || this.#path?.isHeld === true) return;
    const messages = this.#outbox;
    this.#outbox = [];
    this.heartbeats.sending(messages, this.#clock.monotonic());
    this.#consensus.sending(messages);
    this.#parts.peers.send(messages);
  }

  #append(message: Message, ready: Ready): void {
    if (this.#behindSnapshot !== undefined) this.#behindSnapshot.push({ message, ready });
    else if (ready.snapshot !== undefined) this.#appendSnapshot(message, ready, ready.snapshot);
    else if (this.#path === undefined) this.#save(message, ready);
    else this.#path.pass("raftBeforeSave", () => this.#save(message, ready));
  }

  #save({ responses }: Message, ready: Ready): void {
    if (this.#isStopped) return;
    const { entries, hardState, mustSync } = ready;
    assert(entries.length === 0 || entries[0].index > this.#applied.index, "an applied entry is never overwritten");
    const sequence = this.savesFinished + this.savesInFlight++;
    if (entries.length > 0) this.#hold.appendedIndex = entries[entries.length - 1].index;
    this.#wal.save(hardState, entries, mustSync, (error) => {
      assert(error !== undefined || sequence === this.savesFinished, "WAL saves complete in order");
      this.savesInFlight--;
      this.savesFinished++;
      const hasHeld = this.#hold.end();
      if (error !== undefined) this.#fail(error);
      if (this.#isStopped) return this.#checkSaved();
      if (this.#path === undefined) {
        this.#keep(ready);
        this.#advance(responses, hasHeld, this.#wal.together);
      } else {
        this.#path.pass("raftAfterSave", () => this.#keep(ready));
        this.#path.pass("raftBeforeAdvance", () => this.#advance(responses, hasHeld, 0));
      }
    });
  }

  /** What is in the log now. */
  #keep({ entries, hardState }: Ready): void {
    this.#storage.append(entries);
    if (hardState !== undefined) this.#storage.setHardState(hardState);
  }

  /** @param together - see {@link Wal.together}: a turn at once is for all saves of a write, when the last of them is told. */
  #advance(responses: readonly Message[], hasHeld: boolean, together: number): void {
    for (const response of responses) this.#deliver(response);
    this.#hasNews ||= responses.length > 0 || hasHeld;
    if (!this.#hasNews) return;
    const { turns } = this.#consensus;
    // The last one may be somebody else's, so a turn is asked for in any case.
    if (together === 0) return turns.ask();
    this.#hasNews = false;
    if (together <= FINISHED_AT_ONCE_MAX) turns.now();
    else turns.ask();
  }

  #appendSnapshot(message: Message, ready: Ready, snapshot: Snapshot): void {
    assert(this.#installsInFlight === 0, "one snapshot is installed at a time");
    assert(snapshot.metadata.index > this.#applied.index, "a snapshot is newer than the applied state");
    this.#behindSnapshot = [];
    this.#installsInFlight++;
    this.#replaceBySnapshot(ready, snapshot).then(
      () => {
        this.#installsInFlight--;
        const behind = this.#behindSnapshot ?? [];
        this.#behindSnapshot = undefined;
        if (this.#isStopped) return this.#checkSaved();
        for (const response of message.responses) this.#deliver(response);
        for (const work of behind) this.#append(work.message, work.ready);
        this.#consensus.turns.ask();
      },
      (error: unknown) => {
        this.#installsInFlight--;
        this.#fail(error);
        this.#checkSaved();
      },
    );
  }

  async #replaceBySnapshot(ready: Ready, snapshot: Snapshot): Promise<void> {
    await this.#parts.snapshots.save(snapshot);
    await promised((done) => this.#wal.save(ready.hardState, ready.entries, true, done));
    if (this.#isStopped) return;
    await this.#parts.snapshots.install(snapshot);
    this.#applying.installedIndex = snapshot.metadata.index;
    await this.#passed("raftBeforeApplySnap");
    this.#storage.applySnapshot(snapshot);
    await this.#passed("raftAfterApplySnap");
    this.#keep(ready);
  }

  #passed(point: FailpointName): Promise<void> | undefined {
    const path = this.#path;
    return path && new Promise((resolve) => path.pass(point, resolve));
  }

  /** @returns false when something is left. */
  #applySlice(): boolean {
    return this.#behindSnapshot !== undefined || this.#applying.applySlice();
  }

  #onApplied({ responses }: Message): void {
    for (const response of responses) this.#deliver(response);
    // The core knows of it from here on.
    const { entries, snapshotter } = this.#parts;
    const consensus = this.#consensus;
    this.#applied.release();
    entries.answerConfChanges();
    consensus.reads.release(this.#applied.index);
    snapshotter.afterApply();
    consensus.campaignIfAlone();
  }

  /** Answers of the storage threads go to our own core, or to the peer that waits for the write. */
  #deliver(response: Message): void {
    if (response.to !== this.#node.id) {
      this.#outbox.push(response);
      return;
    }
    try {
      this.#node.step(response);
    } catch (error) {
      // An acknowledgement of our own after this member was removed from the group.
      if (!(error instanceof RaftError)) throw error;
    }
  }

  #checkSaved(): void {
    if (this.savesInFlight + this.#installsInFlight === 0) this.#whenSaved?.();
  }

  #fail(error: unknown): void {
    if (this.#isStopped) return;
    this.#end();
    this.#parts.base.life.fail(asError(error));
  }

  #end(): void {
    this.#isStopped = true;
    this.#consensus.turns.end();
  }
}

/** A storage message that is followed by `more` once it is carried out. */
function withResponses(message: Message, more: readonly Message[]): Message {
  return more.length === 0 ? message : { ...message, responses: [...more, ...message.responses] };
}
