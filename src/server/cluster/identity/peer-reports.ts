/** The requests by which the history check learns the state of a peer. None of them rejects. */
import { asError } from "../../../base/errors.ts";
import { type ClusterMember, formatId, isPublished } from "../../../membership/member.ts";
import type { PeerClient } from "../../../peer/client.ts";
import type { HistoryReport } from "../../../peer/history-handler.ts";
import type { MemberContext } from "../../consensus/member-context.ts";
import { requestTimeoutMs } from "../../contract/config.ts";
import { hedged } from "../hedged.ts";
import type { LogHistory } from "./log-history.ts";

/** Raft messages wait for a report, so a hung connection must cost less than an election timeout. */
const HEDGE_DELAYS_MS = [500];

export interface PeerReport {
  readonly url: string;
  readonly members: readonly ClusterMember[];
  /** Undefined for upstream etcd. */
  readonly history: HistoryReport | undefined;
}

export interface PeerReportsParts {
  readonly base: MemberContext;
  readonly client: PeerClient;
  readonly log: LogHistory;
  /** Empty for a peer that the transport does not know. */
  readonly urlsOf: (peerId: bigint) => readonly string[];
}

export function listsAsStarted({ members }: PeerReport, memberId: bigint): boolean {
  return isPublished(members.find(({ id }) => id === memberId));
}

export class PeerReports {
  readonly #parts: PeerReportsParts;

  constructor(parts: PeerReportsParts) {
    this.#parts = parts;
  }

  /** Undefined if no URL of the peer responds for this cluster. */
  async fetch(
    peerId: bigint,
    { urls = this.#parts.urlsOf(peerId), upTo = this.#parts.log.committed } = {},
  ): Promise<PeerReport | undefined> {
    const timeoutMs = requestTimeoutMs(this.#parts.base.config);
    const { clock } = this.#parts.base.platform;
    try {
      return await Promise.any(
        urls.map((url) => hedged(clock, HEDGE_DELAYS_MS, () => this.#fetchFrom(url, upTo, timeoutMs))),
      );
    } catch (error) {
      const fields = { "remote-peer-id": formatId(peerId), error: asError(error) };
      this.#parts.base.log.debug("cannot fetch the history of a peer", fields);
      return undefined;
    }
  }

  /** Whether the peer completes a linearizable read. `/downgrade/enabled` performs one, on upstream etcd too. */
  hasQuorum(peerId: bigint, timeoutMs = requestTimeoutMs(this.#parts.base.config)): Promise<boolean> {
    const { client, urlsOf } = this.#parts;
    return Promise.any(urlsOf(peerId).map((url) => client.downgradeEnabled(url, timeoutMs))).then(
      () => true,
      () => false,
    );
  }

  async #fetchFrom(url: string, upTo: number, timeoutMs: number): Promise<PeerReport> {
    const { base, client, log } = this.#parts;
    const fetchingHistory = client.history(url, upTo, timeoutMs);
    // A new member must not miss its publication. In this order, one that the peer applies meanwhile appears in a response.
    if (!log.hasLeaderEntry) await fetchingHistory;
    const fetchingMembers = client.members(url, timeoutMs, { isFrequent: true });
    const [history, { clusterId, members }] = await Promise.all([fetchingHistory, fetchingMembers]);
    if (clusterId !== base.bootstrapped.clusterId) throw new Error("cluster ID mismatch");
    return { url, members, history };
  }
}
