/**
 * Polls the space usage of peers: quorate members at their peer URLs, and upstream members at their client URLs while
 * the alarm is raised.
 */
import type { HttpDialer } from "../../http1/client.ts";
import { formatId, type ClusterMember } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import { fetchSpaceReport, type SpaceReport } from "../../peer/space-handler.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import { defragmentUpstreamMember, type UpstreamMemberParts, sizeOfUpstreamMember } from "./upstream-member.ts";
import type { MemberSpace } from "./member-space.ts";
import { type LastReclamation, shouldReclaim } from "./reclaim-rule.ts";

const TIMEOUT_MS = 3_000;

export interface PeerUsageParts {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly membership: Pick<Membership, "members">;
  readonly dialer: HttpDialer;
  readonly upstream: UpstreamMemberParts;
  /** Whether to defragment upstream members; quorate members decide for themselves. */
  readonly reclaims: boolean;
  /** The local state, which shows how much space the same data needs. */
  readonly own: { readonly backend: Pick<Backend, "sizeNeeded">; readonly store: Pick<Store, "compactRevision"> };
  readonly clock: Clock;
  readonly log: Logger;
}

/** State retained for a member between polls. */
interface PeerState {
  kind: MemberSpace["kind"];
  /** When it last reported its size, or was not required to. */
  reportedMs: number;
  /** The last report of a quorate member. */
  report: SpaceReport | undefined;
  isReclaiming: boolean;
  last: LastReclamation | undefined;
  /** The store's compact revision when the member was last defragmented. */
  compactRevision: number;
}

export class PeerUsage {
  readonly #parts: PeerUsageParts;
  readonly #states = new Map<bigint, PeerState>();

  constructor(parts: PeerUsageParts) {
    this.#parts = parts;
  }

  /** Whether the member runs upstream etcd; the last known result if it does not respond. */
  async isUpstream(id: bigint): Promise<boolean> {
    const member = this.#parts.membership.members().find((candidate) => candidate.id === id);
    if (member === undefined) return false;
    const state = this.#stateOf(id);
    await this.#request(member, state, "GET");
    return state.kind === "upstream";
  }

  /** Polls the other voters. A learner's usage must not cause a compaction or delay disarming. */
  poll(isAlarmRaised: boolean): Promise<MemberSpace[]> {
    const { membership, memberId } = this.#parts;
    const peers = membership.members().filter(({ id, isLearner }) => id !== memberId && !isLearner);
    for (const id of this.#states.keys()) if (!peers.some((candidate) => candidate.id === id)) this.#states.delete(id);
    return Promise.all(peers.map((member) => this.#pollMember(member, isAlarmRaised)));
  }

  /** What a voter reported at the last poll to which it responded; undefined if it runs upstream etcd. */
  lastReportOf(id: bigint): SpaceReport | undefined {
    return this.#states.get(id)?.report;
  }

  /** Asks a member to reclaim its free pages, without waiting for completion. */
  async reclaim(id: bigint): Promise<void> {
    const member = this.#parts.membership.members().find((candidate) => candidate.id === id);
    if (member === undefined) return;
    const state = this.#stateOf(id);
    if (state.kind === "upstream") void this.#defragment(member, state);
    else await this.#request(member, state, "POST");
  }

  async #pollMember(member: ClusterMember, isAlarmRaised: boolean): Promise<MemberSpace> {
    const { clock, log } = this.#parts;
    const state = this.#stateOf(member.id);
    let space = await this.#request(member, state, "GET");
    if (space === undefined && state.kind === "upstream" && !isAlarmRaised) state.reportedMs = clock.monotonic();
    if (state.kind === "upstream" && isAlarmRaised) {
      try {
        space = this.#reportOf(await sizeOfUpstreamMember(this.#parts.upstream, member), state);
        state.reportedMs = clock.monotonic();
      } catch (error) {
        log.debug("failed to get the database size of a peer", { "remote-member-id": formatId(member.id), error });
      }
    }
    const silentMs = space === undefined ? clock.monotonic() - state.reportedMs : 0;
    return { id: member.id, kind: state.kind, space, silentMs };
  }

  /** Tries each peer URL. Undefined if none responds or the member is not quorate. */
  async #request(member: ClusterMember, state: PeerState, method: "GET" | "POST"): Promise<SpaceReport | undefined> {
    const { dialer, clusterId, clock, log } = this.#parts;
    for (const url of member.peerUrls) {
      try {
        const report = await fetchSpaceReport(dialer, { url, clusterId, method, timeoutMs: TIMEOUT_MS });
        state.kind = report === undefined ? "upstream" : "quorate";
        state.report = report;
        if (report !== undefined) state.reportedMs = clock.monotonic();
        return report;
      } catch (error) {
        log.debug("failed to get the space usage of a peer", { "remote-member-id": formatId(member.id), url, error });
      }
    }
    return undefined;
  }

  #reportOf(known: { size: number; inUse: number; limit: number | undefined }, state: PeerState): SpaceReport {
    const { size, limit = Infinity } = known;
    const { own } = this.#parts;
    // Upstream counts pages freed by a compaction only after the next write, and the alarm blocks writes.
    const isOutdated = own.store.compactRevision > state.compactRevision;
    const inUse = isOutdated ? Math.min(known.inUse, own.backend.sizeNeeded) : known.inUse;
    const need = { nowMs: this.#parts.clock.monotonic(), size, inUse, limit, isAlarmRaised: true, last: state.last };
    const idle = this.#parts.reclaims && shouldReclaim(need) ? "wanted" : "none";
    return { size, inUse, limit: known.limit, reclaim: state.isReclaiming ? "running" : idle, oldRevision: 0 };
  }

  async #defragment(member: ClusterMember, state: PeerState): Promise<void> {
    const { clock, log, upstream } = this.#parts;
    const fields = { "remote-member-id": formatId(member.id) };
    state.isReclaiming = true;
    state.compactRevision = this.#parts.own.store.compactRevision;
    const startedMs = clock.monotonic();
    let failures = 0;
    try {
      log.info("defragmenting a member, as the space alarm is raised", fields);
      await defragmentUpstreamMember(upstream, member);
    } catch (error) {
      failures = (state.last?.failures ?? 0) + 1;
      const advice = "defragment this member manually: etcdctl defrag";
      log.warn("failed to defragment a member", { ...fields, error, advice });
    }
    state.isReclaiming = false;
    const endedMs = clock.monotonic();
    state.last = { method: "copy", endedMs, tookMs: endedMs - startedMs, failures };
  }

  #stateOf(id: bigint): PeerState {
    let state = this.#states.get(id);
    if (state === undefined) {
      state = {
        kind: "unreachable",
        reportedMs: this.#parts.clock.monotonic(),
        report: undefined,
        isReclaiming: false,
        last: undefined,
        compactRevision: 0,
      };
      this.#states.set(id, state);
    }
    return state;
  }
}
