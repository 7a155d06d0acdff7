/**
 * The door to the log and past it: what is proposed, read or received goes in here, and the raft loop (raft-loop.ts) takes it
 * up in its next turn.
 *
 *     propose, proposeConfChange ──► proposals ─┐
 *     readIndex ───────────────────► reads ─────┼─ beginTurn ──► raft core ──► raft loop
 *     receive ──────────────────────────────────┘
 */
import { promised } from "../../base/promised.ts";
import type { Caller } from "../../auth/caller.ts";
import { asError } from "../../base/errors.ts";
import { RaftError } from "../../raft/errors.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { Storage } from "../../raft/storage.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { EtcdError, type ReasonName } from "../../wire/errors.ts";
import type { DecodedRequest, RequestKind } from "../../wire/hot/raft-request.ts";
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
import type { ProposalCallback, ReadCallback } from "../contract/member.ts";
import type { Applied } from "./applied.ts";
import { HeldProposals } from "./held-proposals.ts";
import { RequestIds } from "./ids.ts";
import { LeaderLease } from "./leader-lease.ts";
import { isTooFarBehind } from "./apply-gap.ts";
import { ReadyScheduler } from "./ready-scheduler.ts";
import { Proposals } from "./proposals.ts";
import { createRaftNode } from "./raft-node.ts";
import { ReadIndex } from "./read-index.ts";
import { SoleVoter } from "./sole-voter.ts";

/** So many bytes of proposals that raft has no room for slow clients down. */
const CONGESTED_BYTES = 8 << 20;
/** Proposals that wait for others to be applied are looked at again after so long. */
const ROOM_RETRY_MS = 2;
/** How long a stop waits for proposals that are in the log already. */
const DRAIN_MS_MAX = 5_000;

export interface ConsensusParts {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  readonly memberId: bigint;
  readonly storage: Storage;
  readonly backend: Pick<Backend, "room" | "drained">;
  readonly applied: Applied;
  readonly life: MemberLifecycle;
}

export class Consensus {
  readonly node: RawNode;
  readonly ids: RequestIds;
  readonly proposals: Proposals;
  readonly reads: ReadIndex;
  readonly turns: ReadyScheduler;
  readonly #parts: ConsensusParts;
  readonly #leaderLease: LeaderLease;
  readonly #soleVoter: SoleVoter;
  readonly #heldProposals = new HeldProposals();
  #isCongested = false;

  constructor(parts: ConsensusParts) {
    const { config, platform, log, memberId, storage, backend } = parts;
    const { clock, random } = platform;
    const timeoutMs = requestTimeoutMs(config);
    this.#parts = parts;
    this.turns = new ReadyScheduler(clock);
    this.node = createRaftNode({ config, memberId, storage, random, log: platform.log.withCaller("raft") });
    this.#soleVoter = new SoleVoter(config, this.node, parts.applied);
    this.ids = new RequestIds(memberId, clock.now());
    this.proposals = new Proposals({
      ids: this.ids,
      node: this.node,
      now: () => clock.monotonic(),
      timeoutMs,
      requestBytesMax: config.maxRequestBytes,
      queuedBytesMax: Math.max(config.memory.proposalBytes, 2 * config.maxRequestBytes),
      room: () => backend.room,
      onceRoom: () => this.#flushOnceRoom(),
    });
    const { node } = this;
    const { heartbeatIntervalMs, electionTimeoutMs } = config;
    const confirm = this.confirmLeader.bind(this);
    this.#leaderLease = new LeaderLease({ heartbeatIntervalMs, electionTimeoutMs, node, clock, confirm });
    this.reads = new ReadIndex({
      ids: this.ids,
      log,
      timeoutMs,
      ask: (context) => node.readIndex(context),
      beginRound: () => this.#leaderLease.beginRound(),
      roundConfirmed: (round) => this.#leaderLease.confirmed(round),
    });
  }

  /** @see Member.propose */
  propose(
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    caller?: Caller,
    decoded?: DecodedRequest,
  ): void {
    const { life, applied, config } = this.#parts;
    if (life.isStopping) return callback(new EtcdError("stopped"), undefined);
    if (isTooFarBehind(this.node.committed - applied.index, kind, config.priorityRequest)) {
      return callback(new EtcdError("tooManyRequests"), undefined);
    }
    this.submit(kind, request, callback, caller, decoded);
  }

  /** As {@link propose}, whatever waits already. */
  submit(
    kind: RequestKind,
    request: Uint8Array,
    callback: ProposalCallback,
    caller?: Caller,
    decoded?: DecodedRequest,
  ): void {
    try {
      this.proposals.propose(kind, request, callback, this.#parts.platform.clock.monotonic(), caller, decoded);
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      return callback(error, undefined);
    }
    this.turns.ask();
  }

  proposeConfChange(change: Omit<ConfChange, "id">, callback: ProposalCallback): void {
    if (this.#parts.life.isStopping) return callback(new EtcdError("stopped"), undefined);
    try {
      this.proposals.proposeConfChange(change, callback, this.#parts.platform.clock.monotonic());
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      return callback(error, undefined);
    }
    this.turns.ask();
  }

  /** @see Member.readIndex */
  readIndex(callback: ReadCallback): void {
    if (this.#parts.life.isStopping) return callback(new EtcdError("stopped"));
    this.reads.add(callback);
    this.turns.ask();
  }

  /** As {@link readIndex}, without waiting until anything is applied here. */
  confirmLeader(callback: ReadCallback): void {
    if (this.#parts.life.isStopping) return callback(new EtcdError("stopped"));
    this.reads.addCheck(callback);
    this.turns.ask();
  }

  /** Resolves when a leader is confirmed and everything it had committed is applied here. @see readIndex */
  confirmRead(): Promise<void> {
    return promised((done) => this.readIndex(done));
  }

  /** Everything that is committed is applied here. */
  get isCaughtUp(): boolean {
    return this.#parts.applied.index >= this.node.committed;
  }

  /** Resolves when everything that is committed now is applied here. */
  whenApplied(): Promise<void> {
    return this.#parts.applied.until(this.node.committed);
  }

  /** A message from a peer. @returns false when it was dropped. */
  receive(message: Message): boolean {
    const { life } = this.#parts;
    if (this.turns.isOver) return false;
    if (message.type === MessageType.Prop && !this.#takesProposals) return this.#heldProposals.hold(message);
    try {
      this.node.step(message);
    } catch (error) {
      // A proposal that cannot be taken now, an answer of somebody who does not belong to the group (any more), or what no
      // member sends to another: ignored.
      if (error instanceof RaftError) return message.type !== MessageType.Prop;
      this.turns.end();
      life.fail(asError(error));
      return false;
    }
    this.turns.ask();
    return true;
  }

  /** Tells the core of something that happened around it. */
  report(tell: (node: RawNode) => void): void {
    if (this.#parts.life.isStopping) return;
    tell(this.node);
    this.turns.ask();
  }

  /** Steps what has been waiting for a turn of the loop. */
  beginTurn(nowMs: number): void {
    if (this.#heldProposals.count > 0 && this.#takesProposals) this.#releaseHeldProposals();
    this.campaignIfAlone();
    this.proposals.flush();
    this.#tellCongestion();
    this.reads.start(nowMs);
  }

  /** @see SoleVoter.check */
  campaignIfAlone(): void {
    this.#soleVoter.check();
  }

  applyConfChange(change: ConfChange): ConfState {
    this.#leaderLease.configurationChanged();
    if (change.type === ConfChangeType.RemoveNode && change.nodeId !== NONE) this.#soleVoter.memberRemoved();
    return this.node.applyConfChange(change);
  }

  /** Messages are about to leave. */
  sending(messages: readonly Message[]): void {
    this.#leaderLease.sending(messages);
  }

  /** Nobody else leads now: what {@link confirmLeader} would find out. */
  isSureToLead(): boolean {
    return this.#leaderLease.isSure();
  }

  /** Waits until everything that was accepted is answered, but not for ever. */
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
    this.proposals.failAll(reason);
    this.reads.failAll(reason);
  }

  get #takesProposals(): boolean {
    return this.node.lead !== NONE && !this.node.isHandingOver;
  }

  #releaseHeldProposals(): void {
    for (const message of this.#heldProposals.take()) {
      try {
        this.node.step(message);
      } catch (error) {
        // There is no room for it: the client of the member that sent it runs out of time.
        if (!(error instanceof RaftError)) throw error;
      }
    }
  }

  #tellCongestion(): void {
    const isCongested = this.proposals.queuedBytes > (this.#isCongested ? 0 : CONGESTED_BYTES);
    if (isCongested === this.#isCongested) return;
    this.#isCongested = isCongested;
    this.#parts.life.onCongested?.(isCongested);
  }

  /** Looks again when the database has caught up, or, when raft alone had no room, in a while. */
  #flushOnceRoom(): void {
    const { backend, platform } = this.#parts;
    const again = (): void => {
      this.proposals.roomMayBeThere();
      this.turns.ask();
    };
    if (backend.room > 0) platform.clock.setTimer(again, ROOM_RETRY_MS);
    // A backend that fails ends the member.
    else backend.drained().then(again, again);
  }
}
