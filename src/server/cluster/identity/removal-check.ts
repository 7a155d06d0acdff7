/**
 * Handles a peer's report that this member was removed. etcd always exits, which also fences the members that
 * `--force-new-cluster` has left out. But the peer may be a forgotten machine of a cluster that was rebuilt or rolled back,
 * and the status 403 or 410 may come from a proxy in front of it:
 *
 *     the peer lists this member                                     continue
 *     the peer has a quorum                                          exit
 *     this member is starting, and the peer lists none of its peers  exit: a forced cluster has no quorum while it adds a voter
 *     otherwise                                                      isolate the peer, and check again
 */
import { formatId } from "../../../membership/member.ts";
import { RateLimitedLogger } from "../../../peer/rate-limited-logger.ts";
import type { MemberContext } from "../../consensus/member-context.ts";
import { FencedError } from "../../contract/start-error.ts";
import { knownPeers } from "../initial-members.ts";
import type { LogHistory } from "./log-history.ts";
import type { PeerReport, PeerReports } from "./peer-reports.ts";

export interface RemovalCheckParts {
  readonly base: MemberContext;
  readonly log: LogHistory;
  readonly reports: PeerReports;
  readonly isolate: (peerId: bigint, difference: string) => void;
}

export class RemovalCheck {
  readonly #parts: RemovalCheckParts;
  /** A peer repeats its report at every dial. */
  readonly #checking = new Set<bigint>();
  readonly #logLimiter: RateLimitedLogger;

  constructor(parts: RemovalCheckParts) {
    this.#parts = parts;
    this.#logLimiter = new RateLimitedLogger(parts.base.platform.clock);
  }

  async reportedBy(peerId: bigint): Promise<void> {
    const { base, isolate } = this.#parts;
    const { lifecycle, config } = base;
    if (this.#checking.has(peerId)) return;
    this.#checking.add(peerId);
    const wasStarting = !lifecycle.isReady;
    const first = await this.#reportWithoutSelf(peerId);
    if (first !== undefined) {
      if (wasStarting && this.#mayBeForced(peerId, first)) return this.#exit(peerId, first);
      const hasQuorum = await this.#parts.reports.hasQuorum(peerId);
      // During the wait for its quorum, the peer may have applied this member's addition, or may have been replaced.
      const second = await this.#reportWithoutSelf(peerId);
      if (second !== undefined && hasQuorum) return this.#exit(peerId, second);
      if (second !== undefined) isolate(peerId, "the peer has removed this member, but has no quorum");
    }
    if (!lifecycle.isStopping) lifecycle.after(config.electionTimeoutMs, () => this.#checking.delete(peerId));
  }

  /** Undefined if the peer lists this member or does not respond. */
  async #reportWithoutSelf(peerId: bigint): Promise<PeerReport | undefined> {
    const { base, reports } = this.#parts;
    const report = await reports.fetch(peerId);
    if (report?.members.some(({ id }) => id === base.bootstrapped.memberId) !== true) return report;
    if (this.#logLimiter.shouldLog(formatId(peerId))) {
      base.log
        .withCaller("server/cluster/identity/removal-check.ts")
        .warn("ignored a report of removal, because the peer lists this member", {
          "remote-peer-id": formatId(peerId),
          "remote-peer-url": report.url,
          advice:
            "check whether a proxy at that URL responds with status 403 or 410, or whether the URL leads to another member",
        });
    }
    return undefined;
  }

  #mayBeForced(peerId: bigint, { members }: PeerReport): boolean {
    const others = knownPeers(this.#parts.base.bootstrapped).filter(({ id }) => id !== peerId);
    return !others.some((other) => members.some(({ id }) => id === other.id));
  }

  /** A removal in another history is not recorded, so that auto-join keeps the data and the member can start again. */
  async #exit(peerId: bigint, report: PeerReport): Promise<void> {
    const { lifecycle } = this.#parts.base;
    if (!(await this.#lacksLocalEntries(peerId, report))) return lifecycle.removed(0);
    if (!lifecycle.isStopping) lifecycle.fail(new FencedError(formatId(peerId)));
  }

  async #lacksLocalEntries(peerId: bigint, report: PeerReport): Promise<boolean> {
    const { base, log, reports } = this.#parts;
    if (log.compare(report.history?.entries ?? []) === "different") return true;
    // The stored commit index lags, so the members that a forced cluster left out may have acknowledged any of their entries.
    if (knownPeers(base.bootstrapped).length < 2 || !this.#mayBeForced(peerId, report)) return false;
    const latest = await reports.fetch(peerId, { upTo: log.lastIndex });
    return log.endsOutside(latest?.history?.entries ?? []);
  }
}
