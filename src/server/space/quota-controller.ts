/**
 * Coordinates the cluster's response to the quota. One member, normally the leader, polls its peers and takes these
 * steps in order until there is free space:
 *
 *     a member's data nears its limit, or the alarm is raised ► compact old revisions, if that is allowed
 *     files have free pages                                   ► reclaim them, one member at a time, the leader last
 *     all files are well below their limits for a while       ► disarm
 *
 * A learner takes no part, and only reclaims its own free pages. The decisions are made by the pure `*-rule.ts` modules in this folder.
 */
import { type AlarmStore, AlarmType } from "../../alarm/alarm-store.ts";
import { humanSize } from "../../base/human-size.ts";
import { formatId } from "../../membership/member.ts";
import type { Store } from "../../mvcc/store.ts";
import type { SpaceReport } from "../../peer/space-handler.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import {
  AlarmRequest,
  AlarmRequest_AlarmAction as AlarmAction,
  CompactionRequest,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import type { RequestKind } from "../../wire/hot/raft-request.ts";
import { noCall, type ProposalCallback, type SpaceUsage } from "../contract/member.ts";
import type { Consensus } from "../consensus/consensus.ts";
import type { MemberConfig } from "../contract/config.ts";
import type { EventLog } from "../contract/event-log.ts";
import { EtcdError } from "../../wire/errors.ts";
import { type CompactableHistory, oldRevisionOf, revisionToCompact } from "./compaction-rule.ts";
import { DisarmRule } from "./disarm-rule.ts";
import { fileShare, coordinatorOf, type MemberSpace, shares, usedShare } from "./member-space.ts";
import type { PeerUsage } from "./peer-usage.ts";
import { nextToReclaim } from "./reclaim-rule.ts";
import type { Reclaimer } from "./reclaimer.ts";
import type { RevisionHistory } from "./revision-history.ts";

/** Polling interval while space is plentiful. */
const IDLE_POLL_MS = 10_000;
/** Interval between log messages about an alarm that cannot be disarmed. */
const EXPLAIN_MS = 300_000;

type Propose = (kind: RequestKind, request: Uint8Array, callback: ProposalCallback) => void;

export interface QuotaControllerParts {
  readonly memberId: bigint;
  readonly config: MemberConfig;
  readonly clock: Clock;
  readonly log: Logger;
  readonly events: EventLog;
  readonly alarms: AlarmStore;
  readonly store: Store;
  readonly consensus: Pick<Consensus, "propose" | "proposeAsLeader" | "node" | "isVoter">;
  readonly history: RevisionHistory;
  readonly compactable: () => CompactableHistory;
  readonly peers: Pick<PeerUsage, "isUpstream" | "poll" | "reclaim">;
  readonly reclaimer: Pick<Reclaimer, "run">;
  /** This member's space report. */
  readonly report: () => SpaceReport;
  /** Whether this member rejects writes that would fit after a compaction. */
  readonly isFullOfHistory: () => boolean;
  readonly spaceUsage: Pick<SpaceUsage, "summary">;
  readonly describe: () => Record<string, unknown>;
}

export class QuotaController {
  compactions = 0;
  disarmed = 0;
  readonly #parts: QuotaControllerParts;
  readonly #disarmRule = new DisarmRule();
  #roundMs = -Infinity;
  #explainedMs = -Infinity;
  #isBusy = false;

  constructor(parts: QuotaControllerParts) {
    this.#parts = parts;
  }

  /** Call every second. A no-op while the previous round is in progress. */
  async tick(): Promise<void> {
    const { clock, report, consensus } = this.#parts;
    const nowMs = clock.monotonic();
    const isNearQuota = this.#isAlarmRaised || fileShare(report()) >= shares.reclaim;
    if (this.#isBusy || consensus.node.lead === 0n || (!isNearQuota && nowMs - this.#roundMs < IDLE_POLL_MS)) return;
    this.#isBusy = true;
    this.#roundMs = nowMs;
    try {
      await this.#round();
    } finally {
      this.#isBusy = false;
    }
  }

  get #isAlarmRaised(): boolean {
    return this.#parts.alarms.isRaised(AlarmType.NoSpace);
  }

  async #round(): Promise<void> {
    const { consensus, peers, memberId, report, reclaimer } = this.#parts;
    const { node } = consensus;
    if (!consensus.isVoter) return report().reclaim === "wanted" ? reclaimer.run(this.#isAlarmRaised) : undefined;
    // A round that the leader began must not take effect under its successor.
    const propose = node.isLeader ? consensus.proposeAsLeader.bind(consensus) : this.#propose;
    if (!node.isLeader && !(await peers.isUpstream(node.lead))) return;
    const known = await peers.poll(this.#isAlarmRaised);
    const members: MemberSpace[] = [...known, { id: memberId, kind: "quorate", space: report(), silentMs: 0 }];
    if (node.lead === 0n || coordinatorOf(members, node.lead) !== memberId) return;
    // The space that a compaction frees is known only later; reclaiming before that would have to be repeated.
    if (await this.#compactIfNeeded(members, propose)) return;
    await this.#reclaimNext(members);
    await this.#disarmIfDue(members, propose);
  }

  /** @returns whether it proposed a compaction. */
  async #compactIfNeeded(members: readonly MemberSpace[], propose: Propose): Promise<boolean> {
    const { config, store, history, clock, log, spaceUsage, describe } = this.#parts;
    if (this.#parts.compactable() === "none" || store.pendingCompactions > 0) return false;
    const spaces = members.flatMap(({ space }) => space ?? []);
    const revision = revisionToCompact({
      isAlarmRaised: this.#isAlarmRaised || this.#parts.isFullOfHistory(),
      usedShare: Math.max(...spaces.map(usedShare)),
      minutesLeft: spaceUsage.summary()?.minutesLeft,
      isOverdue: history.isCompactionOverdue(clock.monotonic()),
      compactRevision: store.compactRevision,
      currentRevision: store.currentRevision,
      oldRevision: oldRevisionOf(spaces, history.retentionMs),
      autoCompaction: config.autoCompaction,
    });
    if (revision === undefined) return false;
    const from = store.compactRevision;
    const fields = { revision, "compact-revision": from, ...this.#fullest(members), ...describe() };
    log.warn("compacting old revisions to free space", fields);
    const summary = `Requested a compaction to revision ${revision}, because space is short`;
    this.#parts.events.record({ kind: "compaction", level: "notable", summary });
    const error = await this.#proposeCompaction(propose, revision);
    if (error === undefined) this.compactions++;
    else if (error.reason !== "compacted") log.warn("failed to compact old revisions", { revision, error });
    return error === undefined;
  }

  /** Proposes a compaction as a client would. @returns the error, if any. */
  compact(revision: number): Promise<EtcdError | undefined> {
    return this.#proposeCompaction(this.#propose, revision);
  }

  readonly #propose: Propose = (kind, request, callback) =>
    this.#parts.consensus.propose(kind, request, callback, noCall);

  /** Under CORRUPT, applying would reject the entry, but a 3.5 member that enforces only NOSPACE would apply it. */
  #proposeCompaction(propose: Propose, revision: number): Promise<EtcdError | undefined> {
    if (this.#parts.alarms.isRaised(AlarmType.Corrupt)) return Promise.resolve(new EtcdError("corrupt"));
    return proposeCompaction(propose, revision);
  }

  async #reclaimNext(members: readonly MemberSpace[]): Promise<void> {
    const { memberId, consensus, reclaimer, peers } = this.#parts;
    const next = nextToReclaim(members, consensus.node.lead);
    if (next?.id === memberId) void reclaimer.run(this.#isAlarmRaised);
    else if (next !== undefined) await peers.reclaim(next.id);
  }

  async #disarmIfDue(members: readonly MemberSpace[], propose: Propose): Promise<void> {
    const { config, clock, log, alarms } = this.#parts;
    if (!this.#disarmRule.shouldDisarm(clock.monotonic(), this.#isAlarmRaised, members)) return this.#explain(members);
    if (!config.space.disarms) return;
    for (const { memberId } of alarms.list(AlarmType.NoSpace)) {
      const request = { action: AlarmAction.DEACTIVATE, memberID: memberId, alarm: AlarmType.NoSpace };
      const bytes = AlarmRequest.encode(request).finish();
      const error = await outcome((done) => propose("alarm", bytes, done));
      if (error !== undefined) return log.warn("failed to disarm the space alarm", { error });
      log.info("disarmed the space alarm: all members have free space again", {
        "alarmed-member-id": formatId(memberId),
      });
    }
    this.disarmed++;
    this.#disarmRule.disarmed(clock.monotonic());
  }

  /** Log fields for a peer that is fuller than this member; the line's other fields describe this member. */
  #fullest(members: readonly MemberSpace[]): Record<string, unknown> {
    const shareOf = ({ space }: MemberSpace): number => (space === undefined ? 0 : fileShare(space));
    const fullest = members.reduce((a, b) => (shareOf(b) > shareOf(a) ? b : a));
    const { id, space } = fullest;
    if (id === this.#parts.memberId || space?.limit === undefined) return {};
    const size = `${humanSize(space.size)} of ${humanSize(space.limit)}`;
    return { "fullest-member-id": formatId(id), "fullest-member-size": size };
  }

  /** Logs why the alarm is still raised. */
  #explain(members: readonly MemberSpace[]): void {
    const { clock, log, describe } = this.#parts;
    const nowMs = clock.monotonic();
    if (!this.#isAlarmRaised || nowMs - this.#explainedMs < EXPLAIN_MS) return;
    this.#explainedMs = nowMs;
    const silent = members.filter(({ space }) => space === undefined).map(({ id }) => formatId(id));
    log.warn("the space alarm is raised; writes are rejected until space is freed", {
      ...this.#fullest(members),
      ...describe(),
      ...(silent.length === 0 ? {} : { "members-without-answer": silent }),
      ...(this.#disarmRule.relapses === 0 ? {} : { "filled-up-again": this.#disarmRule.relapses }),
    });
  }
}

function proposeCompaction(propose: Propose, revision: number): Promise<EtcdError | undefined> {
  const request = CompactionRequest.encode({ revision: BigInt(revision), physical: false }).finish();
  return outcome((done) => propose("compaction", request, done));
}

/** @returns the proposal's error, or undefined on success. */
function outcome(propose: (done: (error: EtcdError | undefined) => void) => void): Promise<EtcdError | undefined> {
  return new Promise((resolve) => propose(resolve));
}
