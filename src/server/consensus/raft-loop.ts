/**
 * The Raft loop: connects the Raft core to the WAL, the state machine, the peers and the clock.
 *
 *     propose, readIndex, tick, messages ──► core ──► Ready ─┬─ StorageAppend ──► WAL (fdatasync) ──► responses ──► core
 *                                                            ├─ StorageApply ───► entries, in slices ► responses ──► core
 *                                                            ├─ read states ────► ReadIndex
 *                                                            └─ messages ───────► peers
 *
 * All input from one event loop iteration forms one Ready and therefore one WAL write. Saves that arrive during an
 * fsync are batched into the next. The loop never blocks: reads and heartbeats continue during a slow fsync, and
 * applying yields after a few milliseconds. Messages to peers are sent before entries are applied.
 *
 * A snapshot replaces the Raft log and the state machine. Later storage work waits until both are replaced:
 *
 *     .snap file ──► WAL snapshot record ──► HardState, fsynced ──► database installed ──► responses ──► core
 *
 * The database is last because crash recovery accepts a snapshot only if the HardState's commit index has reached it.
 *
 * Storage writes are asynchronous, as with `AsyncStorageWrites` in etcd-io/raft. The member's own acknowledgement
 * counts only after the fsync, and entries are applied once they are in the local WAL, or as apply-ahead.ts allows. One rule is stricter: a candidate
 * requests votes only after its own term and vote are durable. Otherwise it could win with its peers' votes alone,
 * crash, and win the same term again with different entries.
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
import type { DiskError } from "../../platform/disk.ts";
import { isDisplacement } from "../../platform/file-location.ts";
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
import type { Applied } from "./applied.ts";
import { ApplyQueue, type CommittedEntries } from "./apply-queue.ts";
import type { Consensus } from "./consensus.ts";
import { DiskStall } from "./disk-stall.ts";
import type { MemberContext } from "./member-context.ts";
import type { ReadyScheduler } from "./ready-scheduler.ts";
import { HeartbeatMonitor } from "./heartbeat-monitor.ts";

/** The transport to the peers. */
export interface PeerLinks {
  /** Sends the messages in order. A cycle may call this more than once. */
  send(messages: readonly Message[]): void;
  /** Monotonic time since which the peer has been connected; undefined if it is disconnected. */
  activeSince(id: bigint): number | undefined;
}

export interface ReceivedSnapshots {
  /** Persists a received snapshot: its file and its WAL record. */
  save(snapshot: Snapshot): Promise<void>;
  /** Replaces the database with the snapshot's. No entries are applied meanwhile. */
  install(snapshot: Snapshot): Promise<void>;
}

/** Receives leader changes. */
export interface LeadershipListener {
  changed(leaderId: bigint): void;
  /** The likely cause of the timeout of a proposal that started at the given time. */
  timeoutReason(startedMs: number): ReasonName;
}

export interface RaftLoopParts {
  readonly base: MemberContext;
  readonly entries: CommittedEntries;
  readonly peers: PeerLinks;
  readonly snapshots: ReceivedSnapshots;
  readonly leadership: LeadershipListener;
  readonly snapshotter: { afterApply(): void };
  readonly dataDir: { walFailed(error: DiskError): void };
}

const noMessages: Message[] = [];

export class RaftLoop {
  readonly diskStall: DiskStall;
  readonly heartbeats: HeartbeatMonitor;
  readonly #parts: RaftLoopParts;
  readonly #consensus: Consensus;
  readonly #scheduler: ReadyScheduler;
  readonly #applied: Applied;
  readonly #node: RawNode;
  readonly #storage: MemoryStorage;
  readonly #wal: Wal;
  readonly #clock: Clock;
  /**
   * Emulates etcd's single Raft goroutine so that failpoints can pause it. While paused, the core gets no ticks and no
   * Ready is handled, but entries that were already emitted are applied. Undefined if failpoints are disabled.
   */
  readonly #path: FailpointPath | undefined;
  readonly #applying: ApplyQueue;
  /** Storage work that arrived after the snapshot being installed; undefined if no snapshot is being installed. */
  #afterSnapshot: { message: Message; ready: Ready }[] | undefined;
  /** The newest report of a completed save. It covers the earlier ones, of which a stall can leave thousands. */
  #savedReport: Message | undefined;
  /** What is delivered when the newest save completes. */
  #newestSave: { responses: readonly Message[] } = { responses: noMessages };
  #outbox: Message[] = [];
  #leaderId = NONE;
  #isStopped = false;
  #isRunning = false;
  /** WAL saves that have started and are not yet durable. */
  savesInFlight = 0;
  /** Counter of completed WAL saves. */
  savesFinished = 0;
  #installsInFlight = 0;
  #whenSaved: (() => void) | undefined;

  constructor(parts: RaftLoopParts) {
    const { base, peers } = parts;
    const { config, consensus, scheduler, log, platform, bootstrapped } = base;
    const { membership } = bootstrapped;
    this.#parts = parts;
    this.#consensus = consensus;
    this.#scheduler = scheduler;
    this.#applied = base.applied;
    this.#node = consensus.node;
    this.#storage = bootstrapped.storage;
    this.#wal = bootstrapped.wal;
    this.#clock = platform.clock;
    const { clock, failpoints = failpointsOff } = platform;
    this.#applying = new ApplyQueue({
      entries: parts.entries,
      backend: bootstrapped.backend,
      clock,
      failpoints,
      scheduler,
      done: (message) => this.#onApplied(message),
    });
    bootstrapped.backend.setCommitBarrier(() => consensus.ahead.walBarrier());
    const [onUnblocked, onError] = [() => scheduler.schedule(), (error: unknown) => this.#fail(error)];
    if (failpoints !== failpointsOff) this.#path = new FailpointPath({ points: failpoints, onUnblocked, onError });
    this.heartbeats = new HeartbeatMonitor(config.heartbeatIntervalMs, log);
    const voters = (): readonly ClusterMember[] => membership.voters();
    this.diskStall = new DiskStall({
      node: this.#node,
      log,
      electionTicks: electionTicksOf(config),
      saves: this,
      blockedAt: () => (consensus.backlog.isFull && this.#applying.waitsForDisk ? base.applied.index : undefined),
      applyingAt: () => (consensus.isCaughtUp ? undefined : base.applied.index),
      hasHeadroom: () => consensus.ahead.hasHeadroom,
      voters,
      isConnected: (id) => peers.activeSince(id) !== undefined,
    });
  }

  /** Call once per heartbeat interval. */
  tick(): void {
    if (this.#isStopped) return;
    const { leadership } = this.#parts;
    const consensus = this.#consensus;
    const nowMs = this.#clock.monotonic();
    consensus.proposals.expire(nowMs, (startedMs) => leadership.timeoutReason(startedMs));
    consensus.tick(nowMs);
    this.diskStall.tick();
    if (this.#path?.isBlocked === true || consensus.isSuspended) return;
    this.#node.tick();
    this.#scheduler.schedule();
  }

  /** Stops the loop. Resolves when all in-flight WAL saves and snapshot installations have completed. */
  stop(): Promise<void> {
    this.#end();
    return new Promise((resolve) => {
      this.#whenSaved = resolve;
      this.#checkSaved();
    });
  }

  /** Runs one cycle. Only the {@link ReadyScheduler} calls this. */
  runCycle(): void {
    assert(!this.#isRunning, "the Raft loop is not reentrant");
    this.#isRunning = true;
    try {
      this.#run();
    } catch (error) {
      this.#fail(error);
    } finally {
      this.#isRunning = false;
    }
  }

  #run(): void {
    const consensus = this.#consensus;
    if (this.#path?.isBlocked === true) {
      // No Ready is handled meanwhile. Reads must still time out, and a deposed leader must forward lease renewals.
      consensus.reads.start(this.#clock.monotonic());
      if (this.#leaderId === this.#node.id && !this.#node.isLeader) this.#setLeader(NONE);
      if (!this.#applySlice()) this.#scheduler.schedule();
      return;
    }
    if (this.#savedReport !== undefined) this.#reportSaved(this.#savedReport);
    consensus.beginCycle(this.#clock.monotonic());
    do {
      while (this.#hasReady()) this.#handleReady(this.#node.ready());
      this.#sendOutbox();
      if (!this.#applySlice()) return this.#scheduler.schedule();
    } while (this.#hasReady());
  }

  #hasReady(): boolean {
    if (this.#path?.isBlocked === true) return false;
    this.#consensus.ahead.advance();
    return this.#node.hasReady();
  }

  #reportSaved(report: Message): void {
    const { ahead } = this.#consensus;
    const wasAhead = ahead.lead > 0;
    this.#savedReport = undefined;
    this.#deliver(report);
    ahead.advance();
    // No further entry may follow, but those that were applied ahead must leave the log backlog.
    if (wasAhead && this.#applying.isEmpty && this.#afterSnapshot === undefined) this.#parts.snapshotter.afterApply();
  }

  #handleReady(ready: Ready): void {
    if (ready.softState !== undefined && ready.softState.lead !== this.#leaderId) this.#setLeader(ready.softState.lead);
    if (ready.readStates.length > 0) this.#confirmReads(ready.readStates);
    this.#consensus.backlog.saving(ready.entries);
    let voteRequests: Message[] = noMessages;
    for (const message of ready.messages) {
      if (message.to === LOCAL_APPEND_THREAD) this.#append(withResponses(message, voteRequests), ready);
      else if (message.to === LOCAL_APPLY_THREAD) this.#beginApply(message);
      else if (message.type === MessageType.Vote) voteRequests = [...voteRequests, message];
      else this.#sendWithoutSync(message);
    }
    assert(voteRequests.length === 0 || ready.hardState !== undefined, "a campaign starts a new term");
    this.#path?.pass(this.#node.isLeader ? "raftBeforeLeaderSend" : "raftBeforeFollowerSend", () => undefined);
    // etcd passes this failpoint for every Ready, so a sleep also stops the heartbeats of an idle leader.
    if (ready.entries.length === 0 && ready.hardState === undefined)
      this.#path?.pass("raftBeforeSave", () => undefined);
  }

  #sendWithoutSync(message: Message): void {
    const isAcknowledgement = message.type === MessageType.AppResp || message.type === MessageType.VoteResp;
    assert(!isAcknowledgement, "append and vote responses wait for the WAL");
    this.#outbox.push(message);
  }

  #setLeader(leaderId: bigint): void {
    this.#leaderId = leaderId;
    this.heartbeats.reset();
    this.#parts.leadership.changed(leaderId);
  }

  #confirmReads(states: Ready["readStates"]): void {
    const consensus = this.#consensus;
    for (const { context, index } of states) consensus.reads.confirm(context, index);
    if (consensus.reads.hasWaiting) this.#scheduler.schedule();
    consensus.reads.release(this.#applied.index);
  }

  #beginApply(message: Message): void {
    const lastIndex = message.entries.at(-1)?.index ?? 0;
    const isAllowed = lastIndex <= this.#storage.lastIndex() || this.#parts.base.config.applyAhead;
    assert(isAllowed, "an entry is in the local WAL before it is applied");
    const { timeline } = this.#consensus.proposals;
    if (lastIndex > 0) timeline.committed.reach(lastIndex, timeline.nowMs);
    this.#applying.push(message);
  }

  #sendOutbox(): void {
    if (this.#outbox.length === 0 || this.#path?.isBlocked === true) return;
    const messages = this.#outbox;
    this.#outbox = [];
    if (this.#consensus.isSuspended) return;
    this.heartbeats.sending(messages, this.#clock.monotonic());
    this.#consensus.sending(messages);
    this.#parts.peers.send(messages);
  }

  #append(message: Message, ready: Ready): void {
    if (this.#afterSnapshot !== undefined) this.#afterSnapshot.push({ message, ready });
    else if (ready.snapshot !== undefined) this.#appendSnapshot(message, ready, ready.snapshot);
    else if (this.#path === undefined) this.#save(message, ready);
    else this.#path.pass("raftBeforeSave", () => this.#save(message, ready));
  }

  #save({ responses }: Message, ready: Ready): void {
    if (this.#isStopped) return;
    const { entries, hardState, mustSync } = ready;
    assert(entries.length === 0 || entries[0].index > this.#applied.index, "an applied entry is never overwritten");
    if (this.savesInFlight > 0 && entries.length === 0 && hardState === undefined) return this.#addResponses(responses);
    const save = (this.#newestSave = { responses });
    const sequence = this.savesFinished + this.savesInFlight++;
    const { timeline } = this.#consensus.proposals;
    const lastIndex = entries.length > 0 ? entries[entries.length - 1].index : 0;
    if (lastIndex > 0) timeline.appended.reach(lastIndex, timeline.nowMs);
    this.#wal.save(hardState, entries, mustSync, (error) => {
      assert(error !== undefined || sequence === this.savesFinished, "WAL saves complete in order");
      this.savesInFlight--;
      this.savesFinished++;
      if (lastIndex > 0) timeline.synced.reach(lastIndex, this.#clock.monotonic());
      // The member keeps running, because its database may be the last copy of the data.
      if (isDisplacement(error)) this.#parts.dataDir.walFailed(error);
      else if (error !== undefined) this.#fail(error);
      if (this.#isStopped || error !== undefined) return this.#checkSaved();
      if (this.#path === undefined) {
        this.#storeInMemory(ready);
        this.#advance(save.responses);
      } else {
        this.#path.pass("raftAfterSave", () => this.#storeInMemory(ready));
        this.#path.pass("raftBeforeAdvance", () => this.#advance(save.responses));
      }
    });
  }

  /** Each linearizable read in the cluster sends a lagging follower an empty append. During a stall, their responses must not accumulate. */
  #addResponses(responses: readonly Message[]): void {
    const save = this.#newestSave;
    const added = responses.filter((response) => !save.responses.some((other) => isSameResponse(response, other)));
    if (added.length > 0) save.responses = [...save.responses, ...added];
  }

  /** Copies the entries and HardState, which are now in the WAL, to the in-memory storage. */
  #storeInMemory({ entries, hardState }: Ready): void {
    this.#storage.append(entries);
    this.#consensus.backlog.saved(entries);
    if (hardState !== undefined) this.#storage.setHardState(hardState);
  }

  #advance(responses: readonly Message[]): void {
    for (const response of responses) {
      if (response.type === MessageType.StorageAppendResp) this.#savedReport = response;
      else this.#deliver(response);
    }
    if (responses.length > 0) this.#scheduler.schedule();
  }

  #appendSnapshot(message: Message, ready: Ready, snapshot: Snapshot): void {
    assert(this.#installsInFlight === 0, "one snapshot is installed at a time");
    assert(snapshot.metadata.index > this.#applied.index, "a snapshot is newer than the applied state");
    this.#consensus.proposals.entriesSkipped();
    this.#afterSnapshot = [];
    this.#installsInFlight++;
    this.#replaceBySnapshot(ready, snapshot).then(
      () => {
        this.#installsInFlight--;
        const deferred = this.#afterSnapshot ?? [];
        this.#afterSnapshot = undefined;
        if (this.#isStopped) return this.#checkSaved();
        for (const response of message.responses) this.#deliver(response);
        for (const work of deferred) this.#append(work.message, work.ready);
        this.#scheduler.schedule();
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
    this.#storeInMemory(ready);
  }

  #passed(point: FailpointName): Promise<void> | undefined {
    const path = this.#path;
    return path && new Promise((resolve) => path.pass(point, resolve));
  }

  /** @returns false if entries remain to be applied. */
  #applySlice(): boolean {
    return this.#afterSnapshot !== undefined || this.#applying.applySlice();
  }

  #onApplied({ responses }: Message): void {
    for (const response of responses) this.#deliver(response);
    // The Raft core's applied index is now up to date.
    const { entries, snapshotter } = this.#parts;
    const consensus = this.#consensus;
    this.#applied.release();
    entries.respondToConfChanges();
    consensus.reads.release(this.#applied.index);
    snapshotter.afterApply();
    consensus.afterApply();
  }

  /** Routes a storage response to the local Raft core or to the peer that is waiting for the write. */
  #deliver(response: Message): void {
    if (response.to !== this.#node.id) {
      this.#outbox.push(response);
      return;
    }
    try {
      this.#node.step(response);
    } catch (error) {
      // Ignore this member's own acknowledgement after its removal from the configuration.
      if (!(error instanceof RaftError)) throw error;
    }
  }

  #checkSaved(): void {
    if (this.savesInFlight + this.#installsInFlight === 0) this.#whenSaved?.();
  }

  #fail(error: unknown): void {
    if (this.#isStopped) return;
    this.#end();
    this.#parts.base.lifecycle.fail(asError(error));
  }

  #end(): void {
    this.#isStopped = true;
    this.#scheduler.stop();
  }
}

/** Returns the storage message with `more` added to the responses that are sent when it completes. */
function withResponses(message: Message, more: readonly Message[]): Message {
  return more.length === 0 ? message : { ...message, responses: [...more, ...message.responses] };
}

function isSameResponse(a: Message, b: Message): boolean {
  return a.type === b.type && a.to === b.to && a.term === b.term && a.index === b.index && a.reject === b.reject;
}
