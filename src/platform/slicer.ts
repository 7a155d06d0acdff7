/**
 * Runs long work in slices, so that the length of an event-loop iteration depends neither on the size of a job nor on the
 * number of jobs. Each iteration has one budget for the first steps of new jobs and one for all waiting jobs together.
 *
 * Scheduling is round-robin between operations, then between the jobs of an operation: a thousand large ranges delay
 * an apply no more than one does. See docs/internals/isolation.md.
 */
import { asError } from "../base/errors.ts";
import { type Steps, WorkMeter } from "../base/steps.ts";
import type { Wait } from "../base/waits.ts";
import type { Clock } from "./clock.ts";

export interface Job {
  /** Runs the job's `finally` blocks and no further step or callback. Idempotent; may be called from the job's own step. */
  cancel(): void;
}

/** Slicing for `async` code that also waits for I/O: `if (pace.due()) await pace.nextSlice()`. */
export interface Pace {
  /** Whether the current slice is over. */
  due(): boolean;
  /** Resolves when the next slice starts, in a later iteration. */
  nextSlice(): Promise<void>;
  /** Runs steps at this pace. They may be much shorter than a slice. */
  run<T>(steps: Steps<T>): Promise<T>;
}

/** Does one step. @returns whether another can follow now. */
type Advance = () => boolean;

const budgetMs = 2;
const paceSliceMs = 1;
const slicers = new WeakMap<Clock, Slicer>();

/** The slicer shared by everything that runs on `clock`. */
export function slicerOf(clock: Clock): Slicer {
  let slicer = slicers.get(clock);
  if (slicer === undefined) slicers.set(clock, (slicer = new Slicer(clock)));
  return slicer;
}

export class Slicer {
  readonly meter = new WorkMeter(undefined, () => this.#clock.monotonic());
  /** The budget in full steps. It also holds in virtual time, where work takes no time. */
  stepsPerIteration = 8;
  /** Called after every step, for the stall log. */
  onStep: ((operation: string, durationMs: number) => void) | undefined;
  /** The simulator replaces this to let time pass between slices. */
  requestIteration = (run: () => void): void => this.#clock.nextIteration(run);
  readonly #clock: Clock;
  /** Waiting jobs by operation. Insertion order is the round-robin order at both levels. */
  readonly #waiting = new Map<string, Set<Advance>>();
  #spentMs = 0;
  #spentSteps = 0;
  #isScheduled = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Starts a job. If the budget allows, its first step runs immediately, so a callback may be called before this returns.
   *
   * @param operation - a constant name such as "range"; never user data.
   * @param onError - receives what a step throws. Without it the error is uncaught.
   */
  start<T>(operation: string, steps: Steps<T>, done: (value: T) => void, onError?: (error: unknown) => void): Job {
    const job = new SteppedJob(steps, done, onError);
    const advance = (): boolean => this.#step(operation, job);
    this.#schedule();
    if (!this.#hasBudget() || advance()) this.#enqueue(operation, advance);
    return job;
  }

  /**
   * As {@link start}, for steps of which the caller has run the first.
   *
   * @param wait - what that step yielded.
   */
  resume<T>(
    operation: string,
    steps: Steps<T>,
    wait: Wait | undefined,
    callbacks: { readonly done: (value: T) => void; readonly failed?: (error: unknown) => void },
  ): Job {
    const job = new SteppedJob(steps, callbacks.done, callbacks.failed);
    if (wait === undefined) this.#enqueue(operation, () => this.#step(operation, job));
    else this.#stepAfter(operation, wait, job);
    return job;
  }

  /** Starts a wait. When it completes, `callback` runs as one step of `operation`. */
  after(operation: string, wait: Wait, callback: () => void): void {
    // oxlint-disable-next-line require-yield
    function* step(): Steps<void> {
      callback();
    }
    this.#stepAfter(operation, wait, new SteppedJob(step(), () => undefined, undefined));
  }

  /** As {@link start}, but no step runs before this returns. */
  defer<T>(operation: string, steps: Steps<T>, done: (value: T) => void, onError?: (error: unknown) => void): Job {
    const job = new SteppedJob(steps, done, onError);
    this.#enqueue(operation, () => this.#step(operation, job));
    return job;
  }

  /** As {@link start}, with a promise. */
  run<T>(operation: string, steps: Steps<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.start(operation, steps, resolve, (error) => reject(asError(error)));
    });
  }

  /** Accounts for a step of a job that schedules itself because it also sleeps between steps. */
  charge(operation: string, durationMs: number): void {
    this.#spentMs += durationMs;
    this.#schedule();
    this.onStep?.(operation, durationMs);
  }

  pace(operation: string): Pace {
    let startMs = this.#clock.monotonic();
    const resume = (resolve: () => void): boolean => {
      // The slice runs in a microtask after the other jobs, so it is charged in advance and timed from then.
      this.#spentMs += paceSliceMs;
      this.#spentSteps++;
      resolve();
      return false;
    };
    const due = (): boolean => this.#clock.monotonic() - startMs >= paceSliceMs;
    const nextSlice = async (): Promise<void> => {
      await new Promise<void>((resolve) => this.#enqueue(operation, () => resume(resolve)));
      startMs = this.#clock.monotonic();
      // Its real duration is unknown: it may include waiting for I/O.
      this.onStep?.(operation, paceSliceMs);
    };
    const run = async <T>(steps: Steps<T>): Promise<T> => {
      for (;;) {
        const step = steps.next();
        if (step.done === true) return step.value;
        const wait = step.value;
        if (wait !== undefined) await new Promise<void>((resolve) => wait.begin(resolve));
        if (wait !== undefined || due()) await nextSlice();
      }
    };
    return { due, nextSlice, run };
  }

  #stepAfter<T>(operation: string, wait: Wait, job: SteppedJob<T>): void {
    wait.begin(() => this.#enqueue(operation, () => this.#step(operation, job)));
  }

  #step<T>(operation: string, job: SteppedJob<T>): boolean {
    const { meter } = this;
    const startMs = this.#clock.monotonic();
    const startUnits = meter.total;
    meter.beginStep();
    const next = job.step();
    const hasMore = next === true;
    const durationMs = this.#clock.monotonic() - startMs;
    const units = meter.total - startUnits;
    this.#spentMs += durationMs;
    // A job that yields without using the meter has steps of unknown size.
    this.#spentSteps += hasMore && units === 0 ? this.stepsPerIteration : Math.max(units, 1) / meter.unitsPerStep;
    this.onStep?.(operation, durationMs);
    if (typeof next === "object") this.#stepAfter(operation, next, job);
    return hasMore;
  }

  #hasBudget(): boolean {
    return this.#spentMs < budgetMs && this.#spentSteps < this.stepsPerIteration;
  }

  #resetBudget(): void {
    this.#spentMs = 0;
    this.#spentSteps = 0;
  }

  #enqueue(operation: string, advance: Advance): void {
    this.#waiting.set(operation, (this.#waiting.get(operation) ?? new Set<Advance>()).add(advance));
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.requestIteration(() => this.#runWaiting());
  }

  #runWaiting(): void {
    this.#resetBudget();
    try {
      while (this.#waiting.size > 0 && this.#hasBudget()) this.#runNext();
    } finally {
      this.#resetBudget();
      this.#isScheduled = false;
      if (this.#waiting.size > 0) this.#schedule();
    }
  }

  #runNext(): void {
    const [[operation, jobs]] = this.#waiting;
    const [advance] = jobs;
    jobs.delete(advance);
    this.#waiting.delete(operation);
    if (jobs.size > 0) this.#waiting.set(operation, jobs);
    if (advance()) this.#enqueue(operation, advance);
  }
}

class SteppedJob<T> implements Job {
  readonly #steps: Steps<T>;
  readonly #done: (value: T) => void;
  readonly #onError: ((error: unknown) => void) | undefined;
  #isCancelled = false;
  #isInStep = false;

  constructor(steps: Steps<T>, done: (value: T) => void, onError: ((error: unknown) => void) | undefined) {
    this.#steps = steps;
    this.#done = done;
    this.#onError = onError;
  }

  /** @returns whether more steps remain, or what the next one waits for. */
  step(): boolean | Wait {
    const result = this.#isCancelled ? undefined : this.#next();
    if (result === undefined) return false;
    if (this.#isCancelled) this.cancel();
    else if (result.done === true) this.#done(result.value);
    else return result.value ?? true;
    return false;
  }

  cancel(): void {
    this.#isCancelled = true;
    const steps: Steps<T | undefined> = this.#steps;
    if (!this.#isInStep) steps.return(undefined);
  }

  #next(): IteratorResult<Wait | undefined, T> | undefined {
    this.#isInStep = true;
    try {
      return this.#steps.next();
    } catch (error) {
      if (this.#onError === undefined) throw error;
      this.#onError(error);
      return undefined;
    } finally {
      this.#isInStep = false;
    }
  }
}
