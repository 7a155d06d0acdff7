/** Everything that a member records for `quorate top` and `quorate doctor`. Always on; every part has a fixed size. */
import type { Steps } from "../../base/steps.ts";
import { formatId } from "../../membership/member.ts";
import type { Timer } from "../../platform/clock.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { CertificateFile, LeaderChange, Stall } from "../../wire/gen/quoratepb/statistics.ts";
import type { Member } from "../contract/member.ts";
import { intervalMs } from "./load-window.ts";
import { type BudgetCounts, historyIntervalMs, MetricHistory, type ProcessUsage } from "./metric-history.ts";
import { Recent } from "./recent.ts";
import { RequestStatistics } from "./request-statistics.ts";
import { WatchLag } from "./watch-lag.ts";

export const leaderChangesMax = 64;
export const stallsMax = 256;
/** Longer than an election. */
const leaderlessTicksMin = 2;

/** Data that only the embedding process can provide. */
export interface ProcessSources {
  readonly usage: () => ProcessUsage;
  readonly certificates: () => Promise<CertificateFile[]>;
  /** @param prefixes - see `MetricsRegistry.text`. */
  readonly metricsText: (prefixes?: readonly string[]) => string;
}

export class MemberStatistics {
  readonly requests: RequestStatistics;
  readonly watchLag: WatchLag;
  readonly history: MetricHistory;
  readonly leaderChanges = new Recent<LeaderChange>(leaderChangesMax);
  readonly stalls = new Recent<Stall>(stallsMax);
  readonly process: ProcessSources | undefined;
  /** Distinguishes this run of the member from earlier ones. */
  readonly run: number;
  readonly #member: Member;
  #ticker: Timer | undefined;
  #ticks = 0;
  #leaderlessTicks = 0;
  #isSampling = false;
  /** The last known leader; 0n before the first. */
  #leaderId: bigint;
  #term: number;

  constructor(member: Member, budget: BudgetCounts, watcherCount: () => number, process?: ProcessSources) {
    this.#member = member;
    this.process = process;
    this.run = member.platform.clock.now();
    this.requests = new RequestStatistics(member);
    this.watchLag = new WatchLag(member, this.requests);
    this.history = new MetricHistory({
      budget,
      member,
      requests: this.requests,
      watcherCount,
      processUsage: process?.usage,
    });
    this.#leaderId = member.raft.leaderId;
    this.#term = member.raft.term;
    member.onLeadershipChange(() => this.#noteLeader());
  }

  start(): void {
    const { clock } = this.#member.platform;
    this.#ticker = clock.setTicker(() => {
      this.#noteLeaderless();
      if (this.#isSampling) return;
      this.#isSampling = true;
      slicerOf(clock).start("request statistics", this.#sample(), () => (this.#isSampling = false));
    }, intervalMs);
  }

  stop(): void {
    this.#ticker?.cancel();
    this.#ticker = undefined;
  }

  noteStall(stall: Omit<Stall, "at">): void {
    this.stalls.add({ at: this.#member.platform.clock.now(), ...stall });
  }

  *#sample(): Steps<void> {
    yield* this.requests.collectStreams();
    yield* this.watchLag.sample();
    if (this.#ticker === undefined) return;
    this.requests.window.closeInterval();
    if (++this.#ticks % (historyIntervalMs / intervalMs) === 0) this.history.sample();
  }

  #noteLeaderless(): void {
    const { raft, events } = this.#member;
    this.#leaderlessTicks = raft.leaderId === 0n ? this.#leaderlessTicks + 1 : 0;
    if (this.#leaderlessTicks !== leaderlessTicksMin) return;
    events.record({ kind: "election", level: "problem", summary: "Has had no leader for several seconds" });
  }

  /** A leader that is elected again counts too: the cluster had no leader in between. */
  #noteLeader(): void {
    const { raft, platform } = this.#member;
    const { leaderId, term } = raft;
    if (leaderId === 0n || (leaderId === this.#leaderId && term === this.#term)) return;
    if (this.#leaderId !== 0n) {
      this.leaderChanges.add({ at: platform.clock.now(), from: formatId(this.#leaderId), to: formatId(leaderId) });
    }
    this.#leaderId = leaderId;
    this.#term = term;
  }
}
