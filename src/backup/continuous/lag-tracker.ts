/** Follows the applied entries that are not yet in the repository. All durations are monotonic. */
import type { Member } from "../../server/contract/member.ts";
import { isRequest } from "../repository/segment.ts";
import { ApplyJournal } from "./apply-journal.ts";

/** An election takes less. */
const leaderlessMsMin = 5_000;

export class LagTracker {
  readonly journal = new ApplyJournal();
  readonly #member: Member;
  #seenIndex = 0;
  #uploadedIndex = 0;
  #leaderSeenMs: number;

  constructor(member: Member) {
    this.#member = member;
    this.#leaderSeenMs = member.platform.clock.monotonic();
  }

  /** The age of the oldest applied request that is not known to be in the repository. */
  get backlogMs(): number {
    const { oldest } = this.journal;
    return oldest === undefined ? 0 : this.#member.platform.clock.monotonic() - oldest.monotonicMs;
  }

  /** A member without a leader does not see the cluster's writes, so it must not report that all are backed up. */
  get lagMs(): number {
    const { raft, platform } = this.#member;
    const leaderlessMs = raft.leaderId === 0n ? platform.clock.monotonic() - this.#leaderSeenMs : 0;
    return Math.max(this.backlogMs, leaderlessMs < leaderlessMsMin ? 0 : leaderlessMs);
  }

  start(): void {
    this.#member.committedLog.onApplied = (entry) => {
      const isLate = entry.index > this.#seenIndex + 1;
      this.#seenIndex = entry.index;
      if (isRequest(entry) || isLate) this.#mark(entry.index, isLate);
    };
    this.tick();
  }

  stop(): void {
    this.#member.committedLog.onApplied = undefined;
  }

  /** Covers the entries from before the start, and those that a received snapshot replaced. */
  tick(): void {
    const { raft, committedLog, platform } = this.#member;
    if (raft.leaderId !== 0n) this.#leaderSeenMs = platform.clock.monotonic();
    if (raft.appliedIndex <= this.#seenIndex || !committedLog.isSettled) return;
    this.#seenIndex = raft.appliedIndex;
    this.#mark(raft.appliedIndex, true);
  }

  /** The entries up to `index` are in the repository. */
  advance(index: number): void {
    this.#uploadedIndex = index;
    this.journal.release(index);
  }

  /** The member has left its timeline. Without a mark, the lag would be 0 although nothing is backed up. */
  forgetProgress(): void {
    this.#uploadedIndex = 0;
    if (this.journal.newest === undefined) this.#seenIndex = 0;
  }

  #mark(index: number, isLate: boolean): void {
    if (index <= this.#uploadedIndex) return;
    const { store, platform } = this.#member;
    const [timeMs, monotonicMs] = [platform.clock.now(), platform.clock.monotonic()];
    this.journal.record({ index, revision: store.currentRevision, timeMs, monotonicMs, isLate });
  }
}
