/**
 * Applies committed entries in order. Entries that take one step are applied directly, for a limited time per event-loop
 * iteration. A longer entry continues in the slicer; later entries and backend commits wait until it is complete.
 * While the write buffer is full, nothing is applied.
 */
import { asError } from "../../base/errors.ts";
import type { Steps } from "../../base/steps.ts";
import type { Wait } from "../../base/waits.ts";
import { type FailpointSlots, failpointsOff } from "../../base/failpoints.ts";
import type { Clock } from "../../platform/clock.ts";
import { type Slicer, slicerOf } from "../../platform/slicer.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { type Entry, EntryType, type Message } from "../../wire/raft/types.ts";
import type { ReadyScheduler } from "./ready-scheduler.ts";

/** Maximum time spent applying entries in one event loop iteration. */
const APPLY_SLICE_MS = 5;

/** The state machine interface that the Raft loop uses. */
export interface CommittedEntries {
  apply(entry: Entry): Steps<void>;
  /** Called after each entry with its apply duration. */
  applied(tookMs: number): void;
  /** Responds to the proposers of ConfChange entries. Called after the Raft core has been notified of the apply. */
  respondToConfChanges(): void;
}

export interface ApplyQueueParts {
  readonly entries: CommittedEntries;
  readonly backend: Pick<Backend, "pauseCommits" | "resumeCommits" | "abortCommits" | "overloaded" | "drained">;
  readonly clock: Clock;
  readonly failpoints: FailpointSlots;
  readonly scheduler: ReadyScheduler;
  /** Called when all entries of a message are applied. */
  readonly done: (message: Message) => void;
}

/** A MsgStorageApply and the position of its next entry. */
interface Applying {
  readonly message: Message;
  next: number;
}

export class ApplyQueue {
  /** Entries up to this index are covered by an installed snapshot and are skipped. */
  installedIndex = 0;
  readonly #parts: ApplyQueueParts;
  readonly #applying: Applying[] = [];
  /** A failpoint has paused the queue before the entry at `#heldIndex`. */
  #isHeld = false;
  #heldIndex = 0;
  readonly #slicer: Slicer;
  /** The slicer is applying an entry. */
  #isInEntry = false;
  /** The entry's most recent wait. */
  #wait: Wait | undefined;
  #waitsForCapacity = false;
  #failure: Error | undefined;
  /** Time spent since the queue last yielded. The Raft loop may call {@link applySlice} many times in one iteration. */
  #spentMs = 0;

  constructor(parts: ApplyQueueParts) {
    this.#parts = parts;
    this.#slicer = slicerOf(parts.clock);
  }

  get isEmpty(): boolean {
    return this.#applying.length === 0;
  }

  get waitsForDisk(): boolean {
    return this.#waitsForCapacity || this.#wait?.isDone === false;
  }

  push(message: Message): void {
    this.#applying.push({ message, next: 0 });
  }

  /**
   * @returns false if the caller must continue in the next iteration.
   * @throws what applying an entry threw: the member cannot continue.
   */
  applySlice(): boolean {
    if (this.#failure !== undefined) throw this.#failure;
    if (this.#applying.length === 0 || this.#isHeld || this.#isInEntry || this.#waitsForCapacity) return true;
    const spentBeforeMs = this.#spentMs;
    this.#applyEntries();
    this.#slicer.onStep?.("apply", this.#spentMs - spentBeforeMs);
    if (this.#spentMs < APPLY_SLICE_MS || this.#applying.length === 0) return true;
    this.#spentMs = 0;
    return false;
  }

  #applyEntries(): void {
    const { clock, entries: state, done } = this.#parts;
    let nowMs = clock.monotonic();
    for (let applying = this.#applying[0]; applying !== undefined; applying = this.#applying[0]) {
      const { entries } = applying.message;
      while (applying.next < entries.length) {
        const entry = entries[applying.next];
        if (this.#spentMs >= APPLY_SLICE_MS || this.#waitIfOverloaded() || this.#isHeldBefore(entry)) return;
        applying.next++;
        if (entry.index <= this.installedIndex) continue;
        const startedMs = nowMs;
        const steps = state.apply(entry);
        const first = this.#runFirstStep(steps);
        nowMs = clock.monotonic();
        this.#spentMs += nowMs - startedMs;
        if (first.done !== true) return this.#continueInSlicer(steps, first.value, startedMs);
        state.applied(nowMs - startedMs);
      }
      this.#applying.shift();
      done(applying.message);
    }
  }

  #runFirstStep(steps: Steps<void>): IteratorResult<Wait | undefined, void> {
    this.#slicer.meter.beginStep();
    try {
      return steps.next();
    } catch (error) {
      this.#parts.backend.abortCommits(asError(error));
      throw error;
    }
  }

  /** The job is never cancelled: shutdown and snapshot installation wait for it, because they wait for a commit. */
  #continueInSlicer(steps: Steps<void>, wait: Wait | undefined, startedMs: number): void {
    const { backend, clock, entries, scheduler } = this.#parts;
    this.#isInEntry = true;
    backend.pauseCommits();
    const completed = (): void => {
      this.#isInEntry = false;
      backend.resumeCommits();
      entries.applied(clock.monotonic() - startedMs);
      scheduler.schedule();
    };
    const failed = (error: unknown): void => {
      this.#failure = asError(error);
      backend.abortCommits(this.#failure);
      scheduler.schedule();
    };
    this.#wait = wait;
    this.#slicer.resume("apply", this.#recordWaits(steps), wait, { done: completed, failed });
  }

  *#recordWaits(steps: Steps<void>): Steps<void> {
    for (const wait of steps) yield (this.#wait = wait);
  }

  #waitIfOverloaded(): boolean {
    const { backend, scheduler } = this.#parts;
    if (!backend.overloaded) return false;
    this.#waitsForCapacity = true;
    const resume = (): void => {
      this.#waitsForCapacity = false;
      scheduler.schedule();
    };
    // A backend failure stops the member.
    backend.drained().then(resume, () => undefined);
    return true;
  }

  /** Evaluates the failpoints once before each entry. They may pause this entry and all later ones. */
  #isHeldBefore({ type, index }: Entry): boolean {
    if (this.#parts.failpoints === failpointsOff || index === this.#heldIndex) return false;
    this.#heldIndex = index;
    const held = this.#pass(type);
    if (held.length === 0) return false;
    this.#isHeld = true;
    void Promise.all(held).then(() => {
      this.#isHeld = false;
      this.#parts.scheduler.schedule();
    });
    return true;
  }

  #pass(type: EntryType): Promise<void>[] {
    const { beforeApplyOneEntryNormal, beforeApplyOneConfChange, beforeWritebackBuf, afterWritebackBuf } =
      this.#parts.failpoints;
    const before = type === EntryType.Normal ? beforeApplyOneEntryNormal : beforeApplyOneConfChange;
    // The last two belong inside the entry's writes, which cannot wait, so they are evaluated in advance.
    const all = [before?.hold(), beforeWritebackBuf?.prepare(), afterWritebackBuf?.prepare()];
    return all.filter((held) => held !== undefined);
  }
}
