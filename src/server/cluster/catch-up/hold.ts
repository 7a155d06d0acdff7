/**
 * Decides how long a leader keeps its WAL for one follower.
 *
 *     transfer ──► installation ──────────────► catch-up ───────────────────► replication ──► released
 *     any lag      any lag, for a limited time  at most the highest so far
 *
 * Catching up has no time limit, so a follower that is faster than the writes finishes, however small its margin. A follower
 * without a snapshot begins in replication, where it may lag only as far as replay-limit.ts allows.
 */
import { connectionTimeoutMs } from "../../../http1/limits.ts";
import { databaseScanMs } from "../../../peer/limits.ts";
import type { Progress } from "../../../raft/progress.ts";
import type { SnapshotCause } from "../../../wire/snapshot-causes.ts";
import type { ReplayFacts } from "./replay-limit.ts";

/** The minimum for a hold after the transfer, as in etcd, and for each of its timeouts. */
const GRACE_MS = 30_000;
/** An installation or a restart scans the database for free pages, and again for the key index. */
const SCANS_PER_START = 2;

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
  /** The lag that the follower may have in any phase. */
  readonly replayBytesMax: (follower: Pick<ReplayFacts, "isReceiver" | "isKeptByEtcd">) => number;
  /** A counter of the bytes from the follower. Its connection is no sign of life: a new member rejects streams at first. */
  readonly receivedBytes: number;
}

/** When a transfer was last seen in flight, and the last index then. */
interface Transfer {
  readonly atMs: number;
  readonly index: number;
}

/** In each phase before replication, `lagBytesMax` is the highest lag that was seen until the end of the installation. */
type Phase =
  | {
      readonly name: "transfer" | "installation";
      readonly transfer: Transfer;
      readonly lagBytesMax: number;
      /** When the time for the installation ends. */
      readonly deadlineMs: number;
    }
  | { readonly name: "catch-up"; readonly transfer: Transfer; readonly lagBytesMax: number }
  | { readonly name: "replication"; readonly keptUntilMs: number };

export class Hold {
  /** The follower needs the entries after this index. */
  index: number;
  /** Whether the follower had sent something shortly before the last check. */
  isResponding = true;
  #phase: Phase;
  readonly #lagEntries: number;
  readonly #beganMs: number;
  #heard = { bytes: -1, atMs: 0 };
  #advancedAtMs = -Infinity;
  /** The follower's first position and the ends of the log at earlier checks, from the last one that the follower has reached. */
  readonly #ends: LogEnd[];

  /**
   * @param start - the end of the follower's log, or of its snapshot.
   * @param lagEntries - as many as etcd's leader has in memory. An installation may continue while the lag is within them.
   */
  constructor(start: LogEnd, end: LogEnd, hasSnapshot: boolean, nowMs: number, lagEntries: number) {
    this.index = start.index;
    this.#lagEntries = lagEntries;
    this.#beganMs = nowMs;
    this.#phase = hasSnapshot
      ? { name: "transfer", transfer: { atMs: nowMs, index: end.index }, lagBytesMax: 0, deadlineMs: nowMs }
      : { name: "replication", keptUntilMs: nowMs };
    this.#ends = [start];
    this.#advance(start.index, end);
  }

  /** The bytes that the follower lacks. The entries between two checks count as equal in size. */
  get lagBytes(): number {
    const ends = this.#ends;
    if (ends.length === 1) return 0;
    const [reached, next] = ends;
    const takenBytes = ((this.index - reached.index) / (next.index - reached.index)) * (next.bytes - reached.bytes);
    return Math.round(ends[ends.length - 1].bytes - reached.bytes - takenBytes);
  }

  /** Call every second. @returns why the hold ends, if it does. */
  check(facts: HoldFacts): SnapshotCause | "caught-up" | undefined {
    const { nowMs, progress, end, firstIndex, databaseBytes, replayBytesMax, receivedBytes } = facts;
    const previousEnd = this.#ends[this.#ends.length - 1];
    const isSending = progress.state === "snapshot";
    if (progress.match > this.index) this.#advancedAtMs = nowMs;
    this.#advance(progress.match, end);
    if (isSending || receivedBytes !== this.#heard.bytes) this.#heard = { bytes: receivedBytes, atMs: nowMs };
    const silentMs = nowMs - this.#heard.atMs;
    this.isResponding = silentMs < connectionTimeoutMs;
    const phase = (this.#phase = this.#nextPhase(facts));
    // During a transfer, the rejection of an earlier probe may lower `next`, which has no effect.
    if (!isSending && progress.next <= this.index) return "not-installed";
    if (!isSending && progress.match >= Math.max(previousEnd.index, firstIndex - 1)) {
      const keptUntilMs = phase.name === "replication" ? phase.keptUntilMs : phase.transfer.atMs + GRACE_MS;
      this.#phase = { name: "replication", keptUntilMs };
      return nowMs < keptUntilMs ? undefined : "caught-up";
    }
    if (silentMs >= GRACE_MS + SCANS_PER_START * databaseScanMs(databaseBytes)) return "no-response";
    const isKeptByEtcd = nowMs - this.#advancedAtMs < connectionTimeoutMs && end.index - this.index <= this.#lagEntries;
    const isReceiver = phase.name !== "replication";
    if (this.lagBytes <= replayBytesMax({ isReceiver, isKeptByEtcd })) return undefined;
    if (isReceiver ? this.lagBytes <= phase.lagBytesMax : progress.next >= firstIndex) return undefined;
    return this.isResponding ? "too-slow" : "no-response";
  }

  #advance(match: number, end: LogEnd): void {
    const ends = this.#ends;
    this.index = Math.max(this.index, match);
    if (end.index > ends[ends.length - 1].index) ends.push(end);
    while (ends.length > 1 && ends[1].index <= this.index) ends.shift();
  }

  /** The installation resumes if its deadline moves, as when the database grows. */
  #nextPhase({ nowMs, progress, end, databaseBytes }: HoldFacts): Phase {
    const phase = this.#phase;
    // Another snapshot gets a new hold.
    if (phase.name === "replication") return phase;
    const isSending = progress.state === "snapshot";
    const transfer = isSending ? { atMs: nowMs, index: end.index } : phase.transfer;
    // A transfer that took longer than a scan shows that the follower's disk may be that slow.
    const scanMs = Math.max(databaseScanMs(databaseBytes), transfer.atMs - this.#beganMs);
    const isInstalling = progress.match < transfer.index && end.index - this.index <= this.#lagEntries;
    const installedMs = Math.max(transfer.atMs + SCANS_PER_START * scanMs, isInstalling ? nowMs : 0);
    const deadlineMs = Math.max(phase.name === "catch-up" ? 0 : phase.deadlineMs, installedMs + GRACE_MS);
    if (nowMs > deadlineMs) return { name: "catch-up", transfer, lagBytesMax: phase.lagBytesMax };
    const lagBytesMax = Math.max(phase.lagBytesMax, this.lagBytes);
    return { name: isSending ? "transfer" : "installation", transfer, lagBytesMax, deadlineMs };
  }
}
