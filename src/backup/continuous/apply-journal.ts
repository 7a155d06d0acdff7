/** When the requests that are not yet in the repository were applied, and which revisions they produced. */
import type { Point } from "../repository/repository.ts";

/** During an outage the marks are thinned out to stay below this count, so their times become less precise. */
const marksMax = 32_768;

export class ApplyJournal {
  #marks: Point[] = [];

  get oldest(): Point | undefined {
    return this.#marks[0];
  }

  get newest(): Point | undefined {
    return this.#marks.at(-1);
  }

  /** Indexes must ascend. */
  record(mark: Point): void {
    if (this.#marks.push(mark) < marksMax) return;
    const spanMs = Math.abs(mark.timeMs - this.#marks[0].timeMs);
    for (let stepMs = Math.ceil((spanMs + 1) / (marksMax / 2)); this.#marks.length > marksMax / 2; stepMs *= 2)
      this.#marks = lastOfEachStep(this.#marks, stepMs);
  }

  /** Forgets the marks up to `index`. */
  release(index: number): void {
    this.#marks = this.#marks.slice(this.#countUpTo(index));
  }

  /** The marks from `first` to `last`, one for each millisecond. */
  between(first: number, last: number): Point[] {
    return lastOfEachStep(this.#marks.slice(this.#countUpTo(first - 1), this.#countUpTo(last)), 1);
  }

  atOrBefore(index: number): Point | undefined {
    return this.#marks[this.#countUpTo(index) - 1];
  }

  atOrAfter(index: number): Point | undefined {
    return this.#marks[this.#countUpTo(index - 1)];
  }

  #countUpTo(index: number): number {
    const after = this.#marks.findIndex((mark) => mark.index > index);
    return after < 0 ? this.#marks.length : after;
  }
}

function lastOfEachStep(marks: readonly Point[], stepMs: number): Point[] {
  const stepOf = ({ timeMs }: Point): number => Math.floor(timeMs / stepMs);
  return marks.filter((mark, at) => at === marks.length - 1 || stepOf(mark) !== stepOf(marks[at + 1]));
}
