/**
 * Logs why a member makes no progress, on that member and on its leader. A follower can respond to every heartbeat and still
 * receive no entry, for example when the leader cannot open the connection for a snapshot. Raft reports nothing in that case.
 */
import { formatDuration } from "../../base/duration.ts";
import { formatId } from "../../membership/member.ts";
import type { PeerLink } from "../../peer/peer.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Progress } from "../../raft/progress.ts";
import type { RaftStatus } from "../../raft/status.ts";
import { NONE } from "../../wire/raft/types.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import type { Peers } from "./peers.ts";

/** Checks without progress before the first warning. Counted, not timed, so that a suspended process reports no stall. */
const WARN_AFTER_CHECKS = 5;
const REPEAT_AFTER_CHECKS = 30;
/** Checks are one election timeout apart, but at least this long. */
const CHECK_INTERVAL_MS_MIN = 1_000;

export interface ProgressMonitorParts {
  readonly base: MemberContext;
  readonly peers: Pick<Peers, "link" | "metrics" | "reportedCommit">;
  readonly install: { readonly isInstalling: boolean };
  readonly diskStall: { readonly isStalled: boolean };
}

/** An index that should advance, and the number of checks for which it has not. */
interface Stall {
  readonly index: number;
  checks: number;
  /** Bytes received from a follower as of the previous check. */
  receivedBytes?: number | undefined;
}

export class ProgressMonitor {
  readonly #parts: ProgressMonitorParts;
  readonly #log: Logger;
  readonly #intervalMs: number;
  /** By member ID, including the local member. */
  readonly #stalls = new Map<bigint, Stall>();

  constructor(parts: ProgressMonitorParts) {
    this.#parts = parts;
    this.#log = parts.base.log.withCaller("server/cluster/progress-monitor.ts");
    this.#intervalMs = Math.max(CHECK_INTERVAL_MS_MIN, parts.base.config.electionTimeoutMs);
  }

  start(): void {
    const { lifecycle, consensus } = this.#parts.base;
    lifecycle.every(this.#intervalMs, () => {
      const status = consensus.node.status();
      for (const id of this.#stalls.keys()) if (id !== status.id && !status.progress.has(id)) this.#stalls.delete(id);
      this.#checkLocal(status);
      for (const follower of status.progress.values())
        if (follower.id !== status.id) this.#checkFollower(follower, status);
    });
  }

  #checkLocal(status: RaftStatus): void {
    const { base, peers } = this.#parts;
    const { lead } = status.softState;
    const { index } = base.applied;
    const link = peers.link(lead);
    const isLagging = index < Math.max(status.lastIndex, peers.reportedCommit);
    // Heartbeats do not tell a follower that it lags, so a missing connection from the leader counts as well.
    const isWaiting = isLagging || lead === NONE || !base.lifecycle.isReady || link?.hasInbound === false;
    const stalledFor = this.#observe(status.id, index, isWaiting);
    if (stalledFor === undefined) return;
    this.#log.warn("local member is making no progress", {
      "local-member-id": formatId(status.id),
      reason: this.#localReason(status, link),
      "stalled-for": stalledFor,
      "leader-id": formatId(lead),
      "applied-index": index,
      "commit-index": status.hardState.commit,
      "last-index": status.lastIndex,
      "peer-errors": base.applied.confState.voters.flatMap((id) => peers.link(id)?.dialError ?? []),
    });
  }

  #localReason({ id, softState, hardState, lastIndex }: RaftStatus, leader: PeerLink | undefined): string {
    const { base, install, diskStall, peers } = this.#parts;
    if (install.isInstalling) return "a snapshot is being installed";
    if (diskStall.isStalled) return "a WAL write has not completed";
    if (base.applied.index < hardState.commit) return "committed entries are waiting to be applied";
    if (softState.lead === NONE) return "no leader is known";
    if (softState.lead === id) return "no quorum has acknowledged the latest entries";
    if (leader?.isReceivingSnapshot === true) return "a snapshot is being received";
    if (peers.metrics.of(softState.lead).snapshotBackoffSeconds > 0)
      return "this member rejected the leader's snapshot; if the leader's data is corrupt, run `etcdctl move-leader`";
    if (leader?.hasInbound === false)
      return "the leader has not connected to this member's peer URL, so it cannot send a snapshot";
    if (leader?.hasOutbound === false) return "this member cannot connect to the leader's peer URL";
    if (hardState.commit < lastIndex) return "the leader has not committed the latest entries";
    return "the leader has sent neither the next entries nor a snapshot; see the leader's server log";
  }

  #checkFollower(follower: Progress, { id, lastIndex }: RaftStatus): void {
    const stalledFor = this.#observe(follower.id, follower.match, follower.match < lastIndex);
    const stall = this.#stalls.get(follower.id);
    if (stall === undefined) return;
    const { base, peers } = this.#parts;
    const link = peers.link(follower.id);
    // An open stream proves nothing: it stays half-open after a power loss.
    const isSilent = link === undefined || link.receivedBytes === stall.receivedBytes;
    stall.receivedBytes = link?.receivedBytes;
    if (stalledFor === undefined) return;
    const error = link?.dialError ?? link?.snapshotError;
    this.#log.warn("follower is making no progress", {
      "local-member-id": formatId(id),
      "remote-peer-id": formatId(follower.id),
      reason: followerReason(follower, link, isSilent),
      "stalled-for": stalledFor,
      "progress-state": follower.state,
      "match-index": follower.match,
      "first-index": base.bootstrapped.storage.firstIndex(),
      "last-index": lastIndex,
      ...(error === undefined ? {} : { error }),
    });
  }

  /** Records one check of a member. @returns the duration of its stall when a warning is due. */
  #observe(id: bigint, index: number, isWaiting: boolean): string | undefined {
    const stall = this.#stalls.get(id);
    if (isWaiting && stall?.index === index) {
      const isDue = ++stall.checks % REPEAT_AFTER_CHECKS === WARN_AFTER_CHECKS;
      return isDue ? formatDuration(stall.checks * this.#intervalMs) : undefined;
    }
    if (stall !== undefined && stall.checks >= WARN_AFTER_CHECKS) {
      this.#log.info("member is making progress again", { "member-id": formatId(id), index });
    }
    if (isWaiting) this.#stalls.set(id, { index, checks: 0 });
    else this.#stalls.delete(id);
    return undefined;
  }
}

function followerReason({ state }: Progress, link: PeerLink | undefined, isSilent: boolean): string {
  // A learner that has rejected a snapshot stops responding to heartbeats: see peer/snapshot-backoff.ts.
  // Until its first snapshot, a new member also rejects the streams of a leader that it does not know yet.
  const isReachable = link?.dialError === undefined || link.dialError.includes("failed to find local node");
  if (isReachable && link?.snapshotError?.startsWith("unexpected http status") === true)
    return "the follower rejected the last snapshot, for example because this leader's data is corrupt; see its server log";
  if (link === undefined || isSilent) return "the follower is down or unreachable";
  if (!link.hasOutbound) return "the follower is running, but the leader cannot connect to its peer URL";
  if (link.snapshotError !== undefined) return "the last snapshot transfer failed";
  if (state === "snapshot") return "a snapshot is being sent";
  return "the follower is connected but acknowledges no entries; see its server log";
}
