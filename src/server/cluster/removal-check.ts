/**
 * Handles a peer's report that this member was removed. etcd always exits, which also fences the members that
 * `--force-new-cluster` has left out. But the peer may be a forgotten machine of a cluster that was rebuilt or rolled back:
 *
 *     the peer has a quorum                                          exit
 *     this member is starting, and the peer lists none of its peers  exit: a forced cluster has no quorum while it adds a voter
 *     otherwise                                                      isolate the peer, and check again
 */
import { formatId } from "../../membership/member.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import { FencedError } from "../contract/start-error.ts";
import { knownPeers } from "./initial-members.ts";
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

  constructor(parts: RemovalCheckParts) {
    this.#parts = parts;
  }

  async reportedBy(peerId: bigint): Promise<void> {
    const { base, reports, isolate } = this.#parts;
    const { lifecycle, config } = base;
    if (this.#checking.has(peerId)) return;
    this.#checking.add(peerId);
    const wasStarting = !lifecycle.isReady;
    const report = await reports.fetch(peerId);
    if (report !== undefined) {
      const isFenced = (wasStarting && this.#mayBeForced(peerId, report)) || (await reports.hasQuorum(peerId));
      if (isFenced) return this.#exit(peerId, report);
      // The machine may have been replaced during the wait for its quorum.
      const isListed = (await reports.fetch(peerId))?.members.some(({ id }) => id === base.bootstrapped.memberId);
      if (isListed === false) isolate(peerId, "the peer has removed this member, but has no quorum");
    }
    if (!lifecycle.isStopping) lifecycle.after(config.electionTimeoutMs, () => this.#checking.delete(peerId));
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
