/**
 * Delays a member's first publication, and with it the serving of clients, until two conditions hold:
 *
 *   - The WAL holds an entry of a leader. "Published, but without such an entry" then always means a lost volume.
 *   - A quorum has the same data. Members restored from different snapshots have equal Raft logs, so only their
 *     databases show the difference. A member that was added later has all its data from the leader and skips this.
 */
import { backoffMs } from "../../../base/backoff.ts";
import { quorumSize } from "../../../base/quorum.ts";
import { type ClusterMember, formatId, isPublished } from "../../../membership/member.ts";
import type { Membership } from "../../../membership/membership.ts";
import type { MemberContext } from "../../consensus/member-context.ts";
import type { HistoryCheck } from "./history-check.ts";
import { isOnlyMember } from "../initial-members.ts";
import { BOOTSTRAP_TERM } from "./log-history.ts";

const RETRY_MS_MAX = 5_000;

export interface FirstPublicationParts {
  readonly base: MemberContext;
  readonly membership: Membership;
  readonly history: HistoryCheck;
}

export class FirstPublication {
  readonly #parts: FirstPublicationParts;
  readonly #agreeing = new Set<bigint>();

  constructor(parts: FirstPublicationParts) {
    this.#parts = parts;
  }

  /** @param publish - called synchronously if nothing has to be checked, and never if the member stops first. */
  whenAllowed(publish: () => void): void {
    const { base, history } = this.#parts;
    const proceed = (): void => history.usedId.beforePublishing(publish);
    if (isPublished(this.#own) || isOnlyMember(base.bootstrapped)) return proceed();
    void this.#check().then(() => base.lifecycle.unlessStopping(proceed));
  }

  get #own(): ClusterMember | undefined {
    return this.#parts.membership.member(this.#parts.base.bootstrapped.memberId);
  }

  async #check(): Promise<void> {
    const { base, history } = this.#parts;
    const { applied, lifecycle, config, log } = base;
    while (!lifecycle.isStopping && !(applied.term > BOOTSTRAP_TERM && history.log.isReplayed)) {
      await applied.until(applied.index + 1).catch(() => undefined);
    }
    for (let attempt = 0; !lifecycle.isStopping; attempt++) {
      const errors: unknown[] = [];
      if (await this.#isConfirmed(errors)) return;
      const delayMs = backoffMs({ first: config.heartbeatIntervalMs, max: RETRY_MS_MAX }, attempt);
      if (delayMs === RETRY_MS_MAX) {
        log.warn("not serving clients until a quorum confirms the data of this member", {
          "confirming-peer-ids": [...this.#agreeing].map(formatId),
          error: errors.at(-1),
        });
      }
      await new Promise<void>((resolve) => lifecycle.after(delayMs, resolve));
    }
  }

  /** @param errors - collects the errors that prevented a comparison. */
  async #isConfirmed(errors: unknown[]): Promise<boolean> {
    const { base, membership, history } = this.#parts;
    if (isPublished(this.#own)) return true;
    try {
      await base.consensus.confirmRead();
    } catch (error) {
      errors.push(error);
      return false;
    }
    const own = this.#own;
    if (own === undefined || own.name === "" || isPublished(own)) return true;
    const voters = membership.voters();
    const isQuorum = (more = 0): boolean => 1 + this.#agreeing.size + more >= quorumSize(voters.length);
    const isLeader = ({ id }: ClusterMember): number => Number(id === base.consensus.node.lead);
    // One peer at a time, because each comparison reads both databases.
    for (const peer of voters.toSorted((a, b) => isLeader(b) - isLeader(a))) {
      if (isQuorum() || !history.gate.isOpen(peer.id) || this.#agreeing.has(peer.id)) continue;
      await this.#compareWith(peer, errors);
    }
    // A peer that cannot be dialed makes the comparison itself, so it counts if no other peer can be asked.
    const pending = voters.filter(({ id }) => !this.#agreeing.has(id) && history.gate.isOpen(id));
    const isOneWay = pending.every(({ id }) => history.cannotDial(id));
    const isDisputed = voters.some(({ id }) => history.gate.isIsolated(id));
    return isQuorum(isOneWay && !isDisputed ? pending.length : 0);
  }

  async #compareWith({ id, peerUrls }: ClusterMember, errors: unknown[]): Promise<void> {
    const { history } = this.#parts;
    for (const url of peerUrls) {
      try {
        const difference = await history.comparison.caughtUp({ id, url, mayBeRestored: true });
        if (difference === undefined) this.#agreeing.add(id);
        else history.isolate(id, difference);
        return;
      } catch (error) {
        errors.push(error);
      }
    }
  }
}
