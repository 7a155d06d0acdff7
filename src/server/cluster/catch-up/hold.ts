/**
 * Decides how long a leader keeps its WAL for one follower.
 *
 *     snapshot transfer ──► installation ──► catch-up ──► released
 *     any lag               any lag, for a limited time; then no more than the highest so far
 *
 * Catching up has no time limit, so a follower that is faster than the writes finishes, however small its margin. A lag is never
 * too large while its entries are cheaper than a snapshot, or while etcd would have them in memory.
 */
import { connectionTimeoutMs } from "../../../http1/limits.ts";
import { databaseScanMs } from "../../../peer/limits.ts";
import type { Progress } from "../../../raft/progress.ts";
import type { SnapshotCause } from "../../../wire/snapshot-causes.ts";

/** The minimum for a hold after the transfer, as in etcd, and for each of its timeouts. */
const GRACE_MS = 30_000;
/** An installation or a restart scans the database for free pages, and again for the key index. */
const SCANS_PER_START = 2;

export interface HoldLimits {
  /** `--snapshot-catchup-entries`. */
  readonly lagEntries: number;
  readonly lagBytes: number;
}

/** The end of the leader's log at some time. */
export interface LogEnd {
  readonly index: number;
  /** A counter of the bytes that were appended. */
  readonly bytes: number;
}

export interface HoldFacts {
  readonly nowMs: number;
  readonly progress: Pick<Progress, "state" | "match" | "next">;
  readonly end: LogEnd;
  /** The first index of the Raft log in memory. */
  readonly firstIndex: number;
  readonly databaseBytes: number;
  /** A counter of the bytes from the follower. Its connection is no sign of life: a new member rejects streams at first. */
  readonly receivedBytes: number;
}

export class Hold {
  /** The follower needs the entries after this index. */
  index: number;
  /** Whether the follower had sent something shortly before the last check. */
  isResponding = true;
  readonly #limits: HoldLimits;
  readonly #beganMs: number;
  /** When a transfer was last seen in flight; undefined for a follower that only lags. */
  #transferMs: number | undefined;
  #heard = { bytes: -1, atMs: 0 };
  #peakLagBytes = 0;
  /** The ends of the log at earlier checks, from the last one that the follower has reached. */
  readonly #ends: LogEnd[];

  constructor(index: number, hasSnapshot: boolean, end: LogEnd, nowMs: number, limits: HoldLimits) {
    this.index = index;
    this.#limits = limits;
    this.#beganMs = nowMs;
    this.#transferMs = hasSnapshot ? nowMs : undefined;
    this.#ends = [end];
  }

  /** The bytes that the follower lacks, of those that were appended since the hold began. */
  get lagBytes(): number {
    return this.#ends[this.#ends.length - 1].bytes - this.#ends[0].bytes;
  }

  /** Call every second. @returns why the hold ends, if it does. */
  check(facts: HoldFacts): SnapshotCause | "caught-up" | undefined {
    const { nowMs, progress, end, firstIndex, databaseBytes, receivedBytes } = facts;
    const previousEnd = this.#ends[this.#ends.length - 1];
    const isSending = progress.state === "snapshot";
    this.#advance(progress.match, end);
    if (isSending) this.#transferMs = nowMs;
    if (isSending || receivedBytes !== this.#heard.bytes) this.#heard = { bytes: receivedBytes, atMs: nowMs };
    const silentMs = nowMs - this.#heard.atMs;
    this.isResponding = silentMs < connectionTimeoutMs;
    if (this.#isInstallationTime(facts)) this.#peakLagBytes = Math.max(this.#peakLagBytes, this.lagBytes);
    if (progress.next <= this.index) return "not-installed";
    if (this.#transferMs !== undefined && nowMs - this.#transferMs < GRACE_MS) return undefined;
    if (progress.match >= Math.max(previousEnd.index, firstIndex - 1)) return "caught-up";
    if (silentMs >= GRACE_MS + SCANS_PER_START * databaseScanMs(databaseBytes)) return "no-response";
    const { lagEntries, lagBytes } = this.#limits;
    const isFar = this.lagBytes > Math.max(this.#peakLagBytes, databaseBytes, lagBytes);
    if (!isFar || end.index - this.index <= lagEntries) return undefined;
    return this.isResponding ? "too-slow" : "no-response";
  }

  #advance(match: number, end: LogEnd): void {
    const ends = this.#ends;
    this.index = Math.max(this.index, match);
    if (end.index > ends[ends.length - 1].index) ends.push(end);
    while (ends.length > 1 && ends[1].index <= this.index) ends.shift();
  }

  /** A transfer that took longer than a scan shows that the follower's disk may be that slow. */
  #isInstallationTime({ nowMs, databaseBytes }: HoldFacts): boolean {
    if (this.#transferMs === undefined) return false;
    const scanMs = Math.max(databaseScanMs(databaseBytes), this.#transferMs - this.#beganMs);
    return nowMs - this.#transferMs <= GRACE_MS + SCANS_PER_START * scanMs;
  }
}
