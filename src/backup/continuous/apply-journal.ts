/** When the requests that are not yet in the repository were applied, and which revisions they produced. */
import type { Note } from "../repository/keys.ts";
import type { Point } from "../repository/repository.ts";

/** During an outage the marks are thinned out to stay below this count, so their times become less precise. */
const marksMax = 32_768;
/** Members' clocks differ by less. A search by time finds such a step without a note. */
export const clockStepMsMin = 1_000;
/** Further steps of the clock are merged into the last one. */
const stepsMax = 16;

type Step = Note & { readonly kind: "step" };

export interface Mark extends Point {
  /** The same moment on the monotonic clock. */
  readonly monotonicMs: number;
  /** The entries since the previous mark were committed at unknown times: before a restart or a snapshot, or while the member was cut off. */
  readonly isLate: boolean;
}

export class ApplyJournal {
  #marks: Mark[] = [];
  #steps: Step[] = [];
  /** Outlives its release. */
  #previous: Mark | undefined;

  copy(): ApplyJournal {
    const copy = new ApplyJournal();
    copy.#marks = this.#marks.slice();
    return copy;
  }

  get oldest(): Mark | undefined {
    return this.#marks[0];
  }

  get newest(): Mark | undefined {
    return this.#marks.at(-1);
  }

  get hasLateMark(): boolean {
    return this.#marks.some(({ isLate }) => isLate);
  }

  /** Indexes must ascend. */
  record(mark: Mark): void {
    this.#detectStep(mark);
    if (this.#marks.push(mark) < marksMax) return;
    const spanMs = mark.monotonicMs - this.#marks[0].monotonicMs;
    const [oldest] = this.#marks;
    for (let stepMs = Math.ceil((spanMs + 1) / (marksMax / 2)); this.#marks.length > marksMax / 2; stepMs *= 2)
      this.#marks = lastOfEachStep(this.#marks, ({ monotonicMs }) => Math.floor(monotonicMs / stepMs));
    // The lag is measured from the oldest mark.
    if (this.#marks[0] !== oldest) this.#marks.unshift(oldest);
  }

  /** Forgets the marks up to `index`. */
  release(index: number): void {
    this.#marks = this.#marks.slice(this.#countUpTo(index));
    this.#steps = this.#steps.filter((step) => step.index > index);
  }

  stepsUpTo(index: number): Step[] {
    return this.#steps.filter((step) => step.index <= index);
  }

  /** The marks from `first` to `last`, one for each millisecond. */
  between(first: number, last: number): Mark[] {
    return lastOfEachStep(this.#marks.slice(this.#countUpTo(first - 1), this.#countUpTo(last)), ({ timeMs }) =>
      Math.floor(timeMs),
    );
  }

  atOrBefore(index: number): Mark | undefined {
    return this.#marks[this.#countUpTo(index) - 1];
  }

  atOrAfter(index: number): Mark | undefined {
    return this.#marks[this.#countUpTo(index - 1)];
  }

  #detectStep(mark: Mark): void {
    const previous = this.#previous ?? mark;
    this.#previous = mark;
    const stepMs = mark.timeMs - previous.timeMs - (mark.monotonicMs - previous.monotonicMs);
    if (Math.abs(stepMs) <= clockStepMsMin) return;
    // The time between the two marks, by the old clock and by the new one.
    const times = [previous.timeMs, mark.timeMs - stepMs, previous.timeMs + stepMs, mark.timeMs];
    const merged = this.#steps.length < stepsMax ? undefined : this.#steps.pop();
    if (merged !== undefined) times.push(merged.fromMs, merged.toMs);
    this.#steps.push({ kind: "step", index: mark.index, fromMs: Math.min(...times), toMs: Math.max(...times) });
  }

  #countUpTo(index: number): number {
    const after = this.#marks.findIndex((mark) => mark.index > index);
    return after < 0 ? this.#marks.length : after;
  }
}

/** A mark is late if one that it replaces was. */
function lastOfEachStep(marks: readonly Mark[], stepOf: (mark: Mark) => number): Mark[] {
  const kept: Mark[] = [];
  let isLate = false;
  for (const [at, mark] of marks.entries()) {
    isLate ||= mark.isLate;
    if (at < marks.length - 1 && stepOf(mark) === stepOf(marks[at + 1])) continue;
    kept.push(isLate === mark.isLate ? mark : { ...mark, isLate });
    isLate = false;
  }
  return kept;
}
