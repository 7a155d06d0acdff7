/**
 * The entry point to Raft. Proposals, linearizable reads and peer messages are queued here, and the Raft loop
 * (raft-loop.ts) processes them in its next cycle. A cycle is one run of that loop within an event loop iteration.
 *
 *     propose, proposeConfChange ──► proposals ─┐
 *     readIndex ───────────────────► reads ─────┼─ beginCycle ─► raft core ──► raft loop
 *     receive ──────────────────────────────────┘
 */
import { promised } from "../../base/promised.ts";
import type { Caller } from "../../auth/caller.ts";
import { asError } from "../../base/errors.ts";
import { RaftError } from "../../raft/errors.ts";
import type { MemoryStorage } from "../../raft/memory-storage.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import { EtcdError, type ReasonName } from "../../wire/errors.ts";
import type { RequestKind } from "../../wire/hot/raft-request.ts";
import {
  type ConfChange,
  ConfChangeType,
  type ConfState,
  type Message,
  MessageType,
  NONE,
} from "../../wire/raft/types.ts";
import { type MemberConfig, requestTimeoutMs } from "../contract/config.ts";
import type { MemberLifecycle } from "../contract/lifecycle.ts";
import type { ProposalCallback, ReadCallback, ReadTimeout, RequestOwner } from "../contract/member.ts";
import type { Applied } from "./applied.ts";
import { ApplyAhead } from "./apply-ahead.ts";
import { HeldProposals } from "./held-proposals.ts";
import { RequestIds } from "./ids.ts";
import { LeaderLease } from "./leader-lease.ts";
import { LeaderLoss } from "./leader-loss.ts";
import { inCurrentTerm } from "./late-snapshot.ts";
import { LogBacklog } from "./log-backlog.ts";
import { isTooFarBehind } from "./apply-gap.ts";
import type { ReadyScheduler } from "./ready-scheduler.ts";
import { PauseGuard } from "./pause-guard.ts";
import { Proposals, type Veto } from "./proposals.ts";
import { createRaftNode } from "./raft-node.ts";
import { ReadIndex } from "./read-index.ts";
import { ResponsePacer } from "./response-pacer.ts";
import { SoleVoter } from "./sole-voter.ts";

/** Backpressure is applied to clients once this many bytes of small proposals are queued, or a quarter of their budget. */
const CONGESTED_BYTES = 24 << 20;
/** Maximum time that shutdown waits for pending proposals. */
const DRAIN_MS_MAX = 5_000;

export interface ConsensusParts {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  readonly memberId: bigint;
  readonly storage: MemoryStorage;
  readonly backend: Pick<Backend, "bufferCapacity" | "drained">;
  readonly wal: Pick<Wal, "save" | "synced">;
  readonly applied: Applied;
  readonly lifecycle: MemberLifecycle;
  readonly scheduler: ReadyScheduler;
}

export class Consensus {
  readonly node: RawNode;
  readonly ids: RequestIds;
  readonly proposals: Proposals;
  readonly reads: ReadIndex;
  readonly backlog: LogBacklog;
  readonly ahead: ApplyAhead;
  readonly pacer: ResponsePacer;
  readonly leaderLoss: LeaderLoss;
  /** Limits the bytes of proposals in flight. Its owner schedules a cycle when the limit rises. */
  admitProposals: (queuedMs: number) => number = () => Infinity;
  /** Whether messages to a peer pass without waiting. Its owner schedules a cycle when that changes. */
  canSendTo: (peerId: bigint) => boolean = () => true;
  readonly #parts: ConsensusParts;
  readonly #scheduler: ReadyScheduler;
  readonly #leaderLease: LeaderLease;
  readonly #soleVoter: SoleVoter;
  readonly #heldProposals: HeldProposals;
  readonly #pauseGuard: PauseGuard;
  /** The last append that the full backlog rejected. Stepping it later makes the leader resend before its next heartbeat. */
  #heldAppend: Message | undefined;
  #isCongested = false;
  #isSuspended = false;
  /** Monotonic time of the last heartbeat that arrived during a suspension. */
  #ignoredHeartbeatMs = -Infinity;

  constructor(parts: ConsensusParts) {
    const { config, platform, log, memberId, storage, backend } = parts;
    const { clock, random } = platform;
    const timeoutMs = requestTimeoutMs(config);
    this.#parts = parts;
    this.#scheduler = parts.scheduler;
    this.node = createRaftNode({ config, memberId, storage, random, log: platform.log.withCaller("raft") });
    this.#soleVoter = new SoleVoter(config, this.node, parts.applied);
    this.#pauseGuard = new PauseGuard(config.heartbeatIntervalMs);
    this.backlog = new LogBacklog({
      storage,
      bytesMax: config.memory.raftLogBytes,
      isApplying: () => !this.isCaughtUp,
    });
    this.ahead = new ApplyAhead({ ...parts, node: this.node, backlog: this.backlog });
    this.pacer = new ResponsePacer({ ahead: this.ahead, backlog: this.backlog, timeoutMs });
    this.#heldProposals = new HeldProposals({
      memoryBytesMax: config.memory.proposalBytes,
      timeoutMs,
      now: () => clock.monotonic(),
      onFull: (id) =>
        log.warn("dropped forwarded proposals that exceed the memory budget", { "remote-peer-id": id.toString(16) }),
      laggingMatch: (id) => this.node.laggingMatch(id),
    });
    this.leaderLoss = new LeaderLoss({
      config,
      clock,
      log,
      node: this.node,
      voters: () => parts.applied.confState.voters,
      onLeaderReturned: () => this.reads.retry(clock.monotonic()),
      report: (action) => this.report(action),
    });
    this.ids = RequestIds.fromRandom(memberId, random);
    this.proposals = new Proposals({
      ids: this.ids,
      node: this.node,
      now: () => clock.monotonic(),
      timeoutMs,
      electionTimeoutMs: config.electionTimeoutMs,
      requestBytesMax: config.maxRequestBytes,
      queuedBytesMax: Math.max(config.memory.proposalBytes, 2 * config.maxRequestBytes),
      capacity: (queuedMs) =>
        this.backlog.isFull ? 0 : Math.min(backend.bufferCapacity, this.admitProposals(queuedMs)),
      waitForCapacity: () => this.#scheduleFlushRetry(),
      reachesLeader: () => this.#reachesLeader,
      canBind: () => this.node.isLeader || this.leaderLoss.isQuorate(this.node.lead),
    });
    const { node } = this;
    const { heartbeatIntervalMs, electionTimeoutMs } = config;
    const confirm = this.confirmLeader.bind(this);
    this.#leaderLease = new LeaderLease({ heartbeatIntervalMs, electionTimeoutMs, node, clock, confirm });
    this.reads = new ReadIndex({
      ids: this.ids,
      log,
      timeoutMs,
      requestIndex: (context) => node.readIndex(context),
      beginRound: () => this.#leaderLease.beginRound(),
      roundConfirmed: (round) => this.#leaderLease.confirmed(round),
    });
  }

  /** @see Member.propose */
  propose(
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    owner: RequestOwner,
    caller?: Caller,
  ): void {
    const rejection = this.#rejectionOf(kind);
    if (rejection === undefined) this.submit(kind, request, callback, owner, caller);
    else callback(new EtcdError(rejection), undefined);
  }

  /** Like {@link propose}, but without the checks for shutdown and apply lag. */
  submit(
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    owner: RequestOwner,
    caller?: Caller,
  ): void {
    this.#queue(callback, (nowMs) => this.proposals.propose(kind, request, callback, nowMs, owner, caller));
  }

  /**
   * Proposes what only the leader may decide. The proposal is never forwarded and never appended in a later term: it
   * fails with `notLeader`, and has no effect then.
   */
  proposeAsLeader(
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    caller?: Caller,
    veto?: Veto,
  ): void {
    const rejection = this.#rejectionOf(kind) ?? (this.#isEstablishedLeader ? undefined : "notLeader");
    if (rejection !== undefined) return callback(new EtcdError(rejection), undefined);
    const settled: ProposalCallback = (error, result) => {
      const revision = result !== undefined && "revision" in result ? result.revision : 0;
      this.#parts.lifecycle.onDecided?.(kind, request, error, revision);
      callback(error, result);
    };
    this.#queue(callback, (nowMs) => this.proposals.proposeAsLeader(kind, request, settled, nowMs, caller, veto));
  }

  /** @param asLeader - see {@link proposeAsLeader}. */
  proposeConfChange(
    change: Omit<ConfChange, "id">,
    callback: ProposalCallback,
    owner: RequestOwner,
    asLeader = false,
  ): void {
    if (this.#parts.lifecycle.isStopping) return callback(new EtcdError("stopped"), undefined);
    this.#queue(callback, (nowMs) => this.proposals.proposeConfChange(change, callback, nowMs, owner, asLeader));
  }

  /** False for a learner, and for a new member that has not applied its own addition yet. */
  get isVoter(): boolean {
    return this.#parts.applied.confState.voters.includes(this.#parts.memberId);
  }

  /** A leader's state is current once it has applied an entry of its own term. */
  get #isEstablishedLeader(): boolean {
    return this.node.isLeader && this.#parts.applied.term === this.node.term;
  }

  #rejectionOf(kind: RequestKind): ReasonName | undefined {
    const { lifecycle, applied, config } = this.#parts;
    if (lifecycle.isStopping) return "stopped";
    // A learner is passive. These are the only changes to the cluster that a follower proposes without a client.
    if ((kind === "alarm" || kind === "compaction") && !this.isVoter) return "notSupportedForLearner";
    const isLagging = isTooFarBehind(this.node.committed - applied.index, kind, config.priorityRequest);
    return isLagging ? "tooManyRequests" : undefined;
  }

  #queue(callback: ProposalCallback, add: (nowMs: number) => void): void {
    try {
      add(this.#parts.platform.clock.monotonic());
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      return callback(error, undefined);
    }
    this.#scheduler.schedule();
  }

  /** @see Member.readIndex */
  readIndex(callback: ReadCallback, owner?: RequestOwner, timeout?: ReadTimeout): void {
    if (this.#parts.lifecycle.isStopping) return callback(new EtcdError("stopped"));
    this.reads.add(callback, owner, timeout);
    this.#scheduler.schedule();
  }

  /** Like {@link readIndex}, but does not wait for the read index to be applied locally. */
  confirmLeader(callback: ReadCallback): void {
    if (this.#parts.lifecycle.isStopping) return callback(new EtcdError("stopped"));
    this.reads.addCheck(callback);
    this.#scheduler.schedule();
  }

  /** Resolves when the leader is confirmed and its commit index is applied locally. @see readIndex */
  confirmRead(): Promise<void> {
    return promised((done) => this.readIndex(done));
  }

  /** Whether all entries known to be committed are applied locally. */
  get isCaughtUp(): boolean {
    return this.#parts.applied.index >= this.node.committed;
  }

  /** Resolves when the current commit index is applied locally. */
  whenApplied(): Promise<void> {
    return this.#parts.applied.until(this.node.committed);
  }

  /** Steps a message from a peer. @returns false if it was dropped. */
  receive(message: Message): boolean {
    const { lifecycle } = this.#parts;
    if (this.#scheduler.isStopped) return false;
    if (this.#isSuspended) {
      if (message.type === MessageType.Heartbeat) this.#ignoredHeartbeatMs = this.#parts.platform.clock.monotonic();
      return message.type !== MessageType.Prop;
    }
    if (this.leaderLoss.ignores(message)) return true;
    // Not a failure: its proposer submits it again.
    if (message.type === MessageType.Prop && this.node.isBoundElsewhere(message)) return true;
    const mustWait =
      message.type === MessageType.Prop && (!this.#acceptsProposals || this.#heldProposals.mustHold(message.from));
    if (mustWait) {
      this.#scheduler.schedule();
      return this.#heldProposals.hold(message);
    }
    if (message.type === MessageType.App && message.term === this.node.term && this.backlog.rejectsAppends) {
      this.#heldAppend = message;
      return false;
    }
    try {
      this.node.step(message.type === MessageType.Snap ? inCurrentTerm(message, this.node) : message);
    } catch (error) {
      // Ignore a dropped proposal, a response from a node outside the configuration, or a local-only message type.
      if (error instanceof RaftError) return message.type !== MessageType.Prop;
      this.#scheduler.stop();
      lifecycle.fail(asError(error));
      return false;
    }
    this.leaderLoss.stepped(message);
    this.#scheduler.schedule();
    return true;
  }

  /** While true, no message passes in either direction, and the Raft core gets no ticks and knows no leader. */
  get isSuspended(): boolean {
    return this.#isSuspended;
  }

  /** During a suspension: whether a peer leads. It then has a quorum without this member, or CheckQuorum would depose it. */
  get peersHaveLeader(): boolean {
    const { platform, config } = this.#parts;
    return platform.clock.monotonic() - this.#ignoredHeartbeatMs < config.electionTimeoutMs;
  }

  suspend(): void {
    this.#isSuspended = true;
    this.leaderLoss.cancel();
    this.#dropLeader();
  }

  resume(): void {
    this.#isSuspended = false;
  }

  #dropLeader(): void {
    if (this.node.lead !== NONE) this.report((node) => (node.isLeader ? node.resign() : node.forgetLeader()));
  }

  /** Notifies the Raft core of an external event and schedules a cycle. */
  report(notify: (node: RawNode) => void): void {
    if (this.#parts.lifecycle.isStopping) return;
    notify(this.node);
    this.#scheduler.schedule();
  }

  /** Passes queued proposals and reads to the Raft core. */
  beginCycle(nowMs: number): void {
    this.proposals.timeline.nowMs = nowMs;
    this.pacer.beginCycle(nowMs);
    if (this.#heldProposals.isReady && this.#acceptsProposals) this.#releaseHeldProposals();
    if (this.#heldAppend !== undefined && !this.backlog.rejectsAppends) {
      const append = this.#heldAppend;
      this.#heldAppend = undefined;
      if (append.term === this.node.term && append.from === this.node.lead) this.receive(append);
    }
    this.campaignIfAlone();
    const startedMsMax = this.#pauseGuard.beginCycle(nowMs);
    this.proposals.flush(startedMsMax);
    if (this.proposals.hasQueuedAfter(startedMsMax)) this.#scheduler.schedule();
    this.#reportCongestion();
    this.reads.start(nowMs);
  }

  /** Call when entries have been applied. */
  afterApply(): void {
    this.campaignIfAlone();
    this.proposals.termApplied(this.#parts.applied.term);
    const waitsForCapacity =
      this.proposals.queuedBytes > 0 || this.#heldProposals.isReady || this.#heldAppend !== undefined;
    if (waitsForCapacity) this.#scheduler.schedule();
  }

  /** Recovers from lost messages. No request on a healthy cluster may depend on this. */
  tick(nowMs: number): void {
    // A sole voter wins an election that it began before the suspension.
    if (this.#isSuspended) this.#dropLeader();
    this.reads.tick(nowMs);
    this.ahead.tick();
    this.pacer.tick(nowMs);
    if (this.#heldProposals.isReady) this.#scheduler.schedule();
    // A broken connection loses forwarded proposals without an election.
    if (!this.node.isLeader && this.isCaughtUp)
      this.proposals.releaseIfStalled(nowMs - this.#parts.config.electionTimeoutMs);
  }

  /** @see SoleVoter.check */
  campaignIfAlone(): void {
    this.#soleVoter.check();
  }

  applyConfChange(change: ConfChange): ConfState {
    this.#leaderLease.configurationChanged();
    if (change.type === ConfChangeType.RemoveNode && change.nodeId !== NONE) {
      this.#soleVoter.memberRemoved();
      // Makes the commit index durable. A member that forgot the removal would need the removed member for its quorum.
      this.#parts.wal.save(undefined, [], true, () => undefined);
    }
    return this.node.applyConfChange(change);
  }

  /** Call before the messages are sent to peers. */
  sending(messages: readonly Message[]): void {
    this.#leaderLease.sending(messages);
  }

  /** Whether the leader lease proves, without {@link confirmLeader}, that no other member is the leader. */
  hasLeaderLease(): boolean {
    return this.#leaderLease.isValid();
  }

  /** Waits until all pending proposals have settled, for at most {@link DRAIN_MS_MAX}. */
  async drain(): Promise<void> {
    if (this.proposals.count === 0 || this.node.lead === NONE) return;
    await new Promise<void>((resolve) => {
      const timer = this.#parts.platform.clock.setTimer(resolve, DRAIN_MS_MAX);
      this.proposals.onIdle = () => {
        timer.cancel();
        resolve();
      };
    });
  }

  failAll(reason: ReasonName): void {
    this.leaderLoss.cancel();
    this.proposals.failAll(reason);
    this.reads.failAll(reason);
    this.pacer.releaseAll();
  }

  /** Otherwise proposals stay queued, where they cannot be lost and can still be cancelled. */
  get #reachesLeader(): boolean {
    const { isLeader, lead } = this.node;
    return isLeader || (lead !== NONE && !this.leaderLoss.isLeaderSilent && this.canSendTo(lead));
  }

  get #acceptsProposals(): boolean {
    return this.#reachesLeader && !this.node.isTransferringLeadership && !(this.node.isLeader && this.backlog.isFull);
  }

  #releaseHeldProposals(): void {
    const messages = this.#heldProposals.take(this.node.isLeader ? this.backlog.freeBytes : Infinity);
    // The next cycle sees their effect on the backlog and on the in-flight appends.
    if (this.#heldProposals.isReady) this.#scheduler.schedule();
    for (const message of messages) {
      try {
        this.node.step(message);
      } catch (error) {
        // Raft dropped the proposal, so the member that forwarded it submits it again or lets it time out.
        if (!(error instanceof RaftError)) throw error;
      }
    }
  }

  #reportCongestion(): void {
    const isCongested =
      this.proposals.queuedSmallBytes >
      (this.#isCongested ? 0 : Math.min(CONGESTED_BYTES, this.#parts.config.memory.proposalBytes / 4));
    if (isCongested === this.#isCongested) return;
    this.#isCongested = isCongested;
    this.#parts.lifecycle.onCongested?.(isCongested);
  }

  /** Retries the flush when the write buffer has drained. If unapplied entries take the capacity, {@link afterApply} does. */
  #scheduleFlushRetry(): void {
    const { backend } = this.#parts;
    const retry = (): void => {
      this.proposals.resumeFlush();
      this.#scheduler.schedule();
    };
    if (backend.bufferCapacity > 0) this.proposals.resumeFlush();
    // A backend failure stops the member, so the error needs no handling here.
    else backend.drained().then(retry, retry);
  }
}
