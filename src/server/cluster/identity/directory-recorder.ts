/**
 * Records the directory ID of an admitted peer, as soon as the Raft logs prove that the peer has started in this history. Until
 * its publication a peer may still be restored again, so its directory is not final.
 */
import { backoffMs } from "../../../base/backoff.ts";
import { formatId, isPublished } from "../../../membership/member.ts";
import type { MemberContext } from "../../consensus/member-context.ts";
import type { DirectoryIdentity } from "./directory-identity.ts";
import type { LogHistory } from "./log-history.ts";
import type { PeerReport } from "./peer-reports.ts";

const RETRY_MS_MAX = 60_000;

export interface DirectoryRecorderParts {
  readonly base: MemberContext;
  readonly identity: DirectoryIdentity;
  readonly log: LogHistory;
  readonly isAdmitted: (peerId: bigint) => boolean;
  readonly fetchReport: (peerId: bigint) => Promise<PeerReport | undefined>;
}

export class DirectoryRecorder {
  readonly #parts: DirectoryRecorderParts;
  readonly #running = new Set<bigint>();

  constructor(parts: DirectoryRecorderParts) {
    this.#parts = parts;
  }

  /** Call when the peer has passed a check. */
  admitted(peerId: bigint, report: PeerReport): void {
    if (this.#running.has(peerId) || !this.#isUnrecorded(peerId, report)) return;
    this.#running.add(peerId);
    this.#schedule(peerId, 0);
  }

  #isUnrecorded(peerId: bigint, { history }: PeerReport): boolean {
    return history !== undefined && !this.#parts.identity.hasRecorded(peerId, history);
  }

  #schedule(peerId: bigint, failures: number): void {
    const { lifecycle, config } = this.#parts.base;
    const delayMs = backoffMs({ first: config.heartbeatIntervalMs, max: RETRY_MS_MAX }, failures);
    if (!lifecycle.isStopping) lifecycle.after(delayMs, () => void this.#attempt(peerId, failures));
  }

  async #attempt(peerId: bigint, failures: number): Promise<void> {
    const { base, isAdmitted } = this.#parts;
    if (!isAdmitted(peerId)) return void this.#running.delete(peerId);
    if (!isPublished(base.bootstrapped.membership.member(peerId))) return this.#schedule(peerId, failures);
    const isDone = await this.#record(peerId).catch((error: unknown) => {
      base.log.warn("failed to record the data directory of a peer", { "remote-peer-id": formatId(peerId), error });
      return false;
    });
    if (isDone) this.#running.delete(peerId);
    else this.#schedule(peerId, failures + 1);
  }

  /** @returns false if it must be repeated. */
  async #record(peerId: bigint): Promise<boolean> {
    const { base, identity, log, fetchReport } = this.#parts;
    const report = await fetchReport(peerId);
    if (report === undefined || base.lifecycle.isStopping) return false;
    const { history, members } = report;
    if (history === undefined || !this.#isUnrecorded(peerId, report)) return true;
    if (log.compare(history.entries) !== "same" || !isPublished(members.find(({ id }) => id === peerId))) return false;
    await identity.record(peerId, history);
    return true;
  }
}
