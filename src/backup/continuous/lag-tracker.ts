/** Follows the applied entries that are not yet in the repository. All durations are monotonic. */
import { isRequest } from "../repository/segment.ts";
import { AbsenceTimer } from "./absence-timer.ts";
import { ApplyJournal } from "./apply-journal.ts";
import type { Point } from "../repository/repository.ts";
import type { SourceMember } from "./source.ts";

/** An election takes less. */
const absentMsMin = 5_000;

export class LagTracker {
  readonly journal = new ApplyJournal();
  readonly #member: SourceMember;
  readonly #absence: AbsenceTimer;
  #seenIndex = 0;
  #uploadedIndex = 0;
  /** The mark of the last uploaded entry, if there was one. */
  #uploaded: Point | undefined;

  constructor(member: SourceMember) {
    this.#member = member;
    this.#absence = new AbsenceTimer(member);
  }

  /** The age of the oldest applied request that is not known to be in the repository. */
  get backlogMs(): number {
    const { oldest } = this.journal;
    return oldest === undefined ? 0 : this.#member.platform.clock.monotonic() - oldest.monotonicMs;
  }

  /** A member that does not see the cluster's writes must not report that all are backed up. */
  get lagMs(): number {
    const { absentMs } = this.#absence;
    return Math.max(this.backlogMs, absentMs < absentMsMin ? 0 : absentMs);
  }

  start(): void {
    this.#member.committedLog.onApplied = (entry) => {
      const hasSkipped = entry.index > this.#seenIndex + 1;
      this.#seenIndex = entry.index;
      if (isRequest(entry) || hasSkipped) this.#mark(entry.index, hasSkipped || this.#absence.isCatchingUp);
    };
    this.tick();
  }

  stop(): void {
    this.#member.committedLog.onApplied = undefined;
  }

  /** Covers the entries from before the start, and those that a received snapshot replaced. */
  tick(): void {
    const { raft, committedLog } = this.#member;
    this.#absence.tick();
    if (raft.appliedIndex <= this.#seenIndex || !committedLog.isSettled) return;
    this.#seenIndex = raft.appliedIndex;
    this.#mark(raft.appliedIndex, true);
  }

  /** The entries up to `index` are in the repository. */
  advance(index: number): void {
    const mark = this.markFrom(index);
    if (mark?.index === index) this.#uploaded = mark;
    this.#uploadedIndex = index;
    this.journal.release(index);
  }

  /** The first known revision of this member at or after an entry. */
  markFrom(index: number): Point | undefined {
    return this.#uploaded?.index === index ? this.#uploaded : this.journal.atOrAfter(index);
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
