/**
 * How a follower reacts when a stream from its leader ends. It forwards no proposals until it hears from the leader again, because
 * they would probably be lost. If the leader's process is gone, it does not wait for the election timeout:
 *
 *     a stream ends ──► silence until the leader lease has ended ──► every peer URL refuses ──► pre-votes, in ID order
 *
 * Every voter decides alone and ignores pre-votes until it has, so one broken link deposes nobody. Only a leader that announced the
 * duration of its leader lease is replaced early. See docs/decisions/0018-failover.md.
 */
import { formatId } from "../../membership/member.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import { type Message, MessageType, NONE } from "../../wire/raft/types.ts";
import type { MemberConfig } from "../contract/config.ts";

/** The leader's clock may run this much slower than this member's. */
const CLOCK_DRIFT_FACTOR = 1.1;
/** Pre-votes are repeated, because the voters last heard from the leader at different times. */
const ROUNDS = 4;
const TURNS_PER_HEARTBEAT = 4;
const electionTypes: readonly MessageType[] = [
  MessageType.PreVote,
  MessageType.PreVoteResp,
  MessageType.Vote,
  MessageType.VoteResp,
];

export interface LeaderLossParts {
  readonly config: Pick<MemberConfig, "heartbeatIntervalMs" | "electionTimeoutMs" | "preVote">;
  readonly clock: Clock;
  readonly log: Logger;
  readonly node: RawNode;
  readonly voters: () => readonly bigint[];
  /** Called for the leader's first message after the end of its stream. */
  readonly onLeaderReturned: () => void;
  /** Runs `action` on the Raft core and schedules a cycle, unless the member is stopping. */
  readonly report: (action: () => void) => void;
}

/** A leader whose stream has ended. */
interface Suspect {
  readonly id: bigint;
  readonly term: number;
  readonly silenceMs: number;
  readonly refusesConnections: () => Promise<boolean>;
  timer?: Timer;
}

export class LeaderLoss {
  readonly #parts: LeaderLossParts;
  /** By peer, from the latest stream that it opened. Upstream etcd announces none. */
  readonly #leaseDurationsMs = new Map<bigint, number | undefined>();
  /** By peer: the monotonic time at which a stream last ended. */
  readonly #endedMs = new Map<bigint, number>();
  /** Monotonic time of the last message from a leader. */
  #heardMs = 0;
  /** The leader, from the end of its stream until its next message. */
  #silentId = NONE;
  #suspect: Suspect | undefined;
  /** The last leader that this member gave up early. */
  #forgotten: Suspect | undefined;

  constructor(parts: LeaderLossParts) {
    this.#parts = parts;
  }

  get isLeaderSilent(): boolean {
    return this.#silentId !== NONE && this.#silentId === this.#parts.node.lead;
  }

  get hasJustHeardLeader(): boolean {
    const { node, clock, config } = this.#parts;
    const isRecent = clock.monotonic() - this.#heardMs < 2 * config.heartbeatIntervalMs;
    return isRecent && node.lead !== NONE && !this.isLeaderSilent;
  }

  /** Only a peer that runs quorate announces its leader lease. It also accepts proposals that are bound to a term. */
  isQuorate(peerId: bigint): boolean {
    return this.#leaseDurationsMs.get(peerId) !== undefined;
  }

  streamOpened(peerId: bigint, leaderLeaseMs: number | undefined): void {
    this.#leaseDurationsMs.set(peerId, leaderLeaseMs);
    if (peerId === this.#suspect?.id) this.cancel();
  }

  /** @param refusesConnections - dials each of the peer's URLs. Never rejects. */
  streamEnded(peerId: bigint, refusesConnections: () => Promise<boolean>): void {
    const { node, config, clock } = this.#parts;
    this.#endedMs.set(peerId, clock.monotonic());
    if (peerId !== node.lead) return;
    this.#silentId = peerId;
    this.cancel();
    const leaseMs = this.#leaseDurationsMs.get(peerId);
    if (leaseMs === undefined || !config.preVote) return;
    this.#suspect = { id: peerId, term: node.term, silenceMs: leaseMs * CLOCK_DRIFT_FACTOR, refusesConnections };
    this.#awaitSilence(this.#suspect);
  }

  /** A peer that may just have restarted takes no part in an early election: it has forgotten that it confirmed the leader lease. */
  ignores({ type, term, from }: Message): boolean {
    const { node, clock } = this.#parts;
    const leader = this.#forgotten;
    if (leader?.term !== term - 1 || node.lead !== NONE || !electionTypes.includes(type)) return false;
    if (clock.monotonic() - this.#heardMs >= this.#parts.config.electionTimeoutMs) return false;
    return clock.monotonic() - (this.#endedMs.get(from) ?? -Infinity) < leader.silenceMs;
  }

  /** Call after the Raft core has stepped a peer's message. */
  stepped(message: Message): void {
    const { node, clock } = this.#parts;
    if (message.from === node.lead) {
      this.#heardMs = clock.monotonic();
      if (this.isLeaderSilent) this.#parts.onLeaderReturned();
      this.#silentId = NONE;
    } else if (this.#suspect !== undefined && node.lead === NONE && this.#isBetterCandidate(message)) {
      // Two pre-votes that cross would both succeed, and a split vote costs a whole election timeout.
      this.cancel();
      node.abandonPreVote();
    }
  }

  cancel(): void {
    this.#suspect?.timer?.cancel();
    this.#suspect = undefined;
  }

  #awaitSilence(suspect: Suspect): void {
    const heardMs = this.#heardMs;
    const waitMs = heardMs + suspect.silenceMs - this.#parts.clock.monotonic();
    if (waitMs > 0) return this.#after(suspect, Math.ceil(waitMs), () => this.#awaitSilence(suspect));
    void suspect.refusesConnections().then((isGone) =>
      this.#ifCurrent(suspect, () => {
        if (heardMs !== this.#heardMs) this.#awaitSilence(suspect);
        else if (isGone) this.#replace(suspect);
        else this.cancel();
      }),
    );
  }

  #replace(suspect: Suspect): void {
    const { node, log, config, voters } = this.#parts;
    log.warn("leader refuses connections; not waiting for the election timeout", { "leader-id": formatId(suspect.id) });
    node.forgetLeader();
    this.#forgotten = suspect;
    const survivors = voters().filter((id) => id !== suspect.id);
    const turnMs = config.heartbeatIntervalMs / TURNS_PER_HEARTBEAT;
    const campaign = (round: number): void => {
      if (node.lead !== NONE) return this.cancel();
      node.campaign();
      if (round < ROUNDS) this.#after(suspect, survivors.length * turnMs, () => campaign(round + 1));
    };
    this.#after(suspect, survivors.filter((id) => id < node.id).length * turnMs, () => campaign(1));
  }

  #isBetterCandidate({ type, term, logTerm, index, from }: Message): boolean {
    const { node } = this.#parts;
    if (type !== MessageType.PreVote || node.term !== this.#suspect?.term || term <= node.term) return false;
    const lead = logTerm - node.lastTerm || index - node.lastIndex;
    return lead > 0 || (lead === 0 && from < node.id);
  }

  #after(suspect: Suspect, ms: number, action: () => void): void {
    suspect.timer = this.#parts.clock.setTimer(() => this.#ifCurrent(suspect, action), ms);
  }

  /** A removed leader is not replaced early: see sole-voter.ts. */
  #ifCurrent(suspect: Suspect, action: () => void): void {
    const { node, voters, report } = this.#parts;
    if (suspect !== this.#suspect) return;
    if (node.term === suspect.term && voters().includes(suspect.id) && voters().includes(node.id)) report(action);
    else this.cancel();
  }
}
