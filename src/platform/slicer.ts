/**
 * Runs long work in slices, so that the length of an event-loop iteration depends neither on the size of a job nor on the
 * number of jobs. Each iteration has one budget for the first steps of new jobs and one for all waiting jobs together.
 *
 * Scheduling is round-robin between operations, then between the jobs of an operation: a thousand large ranges delay
 * an apply no more than one does.
 *
 * While clients contend, the jobs of each wait in its {@link Share} instead. A share gets one turn per iteration, which
 * keeps iterations short for a client with little work, and more turns while they alternate with the steps of other jobs.
 * The event loop never sleeps while a job waits. See docs/internals/isolation.md.
 */
import { asError } from "../base/errors.ts";
import { type Steps, WorkMeter } from "../base/steps.ts";
import type { Wait } from "../base/waits.ts";
import type { Clock } from "./clock.ts";
import { ReadTurns } from "./read-turns.ts";
import { RoundRobin } from "./round-robin.ts";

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

/** A job as the queues hold it. */
interface Task {
  readonly operation: string;
  readonly share: Share | undefined;
  /** Does one step. @returns whether another can follow now. */
  readonly advance: (task: Task) => boolean;
}

/** The operation that frees the memory of finished responses. */
export const sendingOperation = "response sending";
/** A share with responses to send gives one step in this many to its other jobs. */
const sendingWeight = 16;

/** The account of one client identity. Only the slicer uses `usedTurns`, `waiting` and `take`. */
export class Share {
  /** Whether other identities are active. If not, the slicer ignores the share. */
  isContended = false;
  /** Work that its turns have not covered yet. It may run while this is below 1. */
  usedTurns = 0;
  readonly waiting = new RoundRobin<string, Task>();
  #taken = 0;

  /** Prefers sending, because responses that wait for many turns are freed only by full garbage collections. */
  take(): Task | undefined {
    this.#taken = (this.#taken + 1) % sendingWeight;
    return (this.#taken === 0 ? undefined : this.waiting.takeFrom(sendingOperation)) ?? this.waiting.take();
  }
}

const budgetMs = 2;
const paceSliceMs = 1;
/** Both grow in proportion once jobs wait longer than this for their iteration, so load cannot reduce their share of the time. */
const stretchFromMs = 4;
const stretchMax = 10;
/** A turn is this long or one full step, whichever is less. */
const turnMs = 0.25;
/** Limits the turns that a share loses to one long step, which may have included a garbage collection. */
const usedTurnsMax = 4;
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
  /** Waiting jobs without a contended share, by operation. */
  readonly #waiting = new RoundRobin<string, Task>();
  /** The shares that have waiting jobs or used turns, in round-robin order. */
  readonly #shares = new Set<Share>();
  readonly #readTurns: ReadTurns<Share | string>;
  #isShareNext = false;
  #spentMs = 0;
  #spentSteps = 0;
  #isScheduled = false;
  #stretch = 1;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#readTurns = new ReadTurns(clock);
  }

  /**
   * Starts a job. If the budget allows, its first step runs immediately, so a callback may be called before this returns.
   *
   * @param operation - a constant name such as "range"; never user data.
   * @param onError - receives what a step throws. Without it the error is uncaught.
   * @param share - of the client for which the job runs.
   */
  start<T>(
    operation: string,
    steps: Steps<T>,
    done: (value: T) => void,
    onError?: (error: unknown) => void,
    share?: Share,
  ): Job {
    const job = new SteppedJob(steps, done, onError);
    const task = this.#taskOf(operation, job, share);
    this.#schedule();
    if (!this.#hasBudget() || !this.hasTurn(share) || task.advance(task)) this.#enqueue(task);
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
    const task = this.#taskOf(operation, job, undefined);
    if (wait === undefined) this.#enqueue(task);
    else this.#stepAfter(wait, task);
    return job;
  }

  /** Starts a wait. When it completes, `callback` runs as one step of `operation`. */
  after(operation: string, wait: Wait, callback: () => void, share?: Share): void {
    this.#stepAfter(
      wait,
      this.#taskOf(operation, new SteppedJob(oneStep(callback), () => undefined, undefined), share),
    );
  }

  /** As {@link start}, but no step runs before this returns. */
  defer<T>(
    operation: string,
    steps: Steps<T>,
    done: (value: T) => void,
    onError?: (error: unknown) => void,
    share?: Share,
  ): Job {
    const job = new SteppedJob(steps, done, onError);
    this.#enqueue(this.#taskOf(operation, job, share));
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

  /** Whether work for the share may run now. If not, it belongs in a job. */
  hasTurn(share: Share | undefined): boolean {
    return share === undefined || !share.isContended || share.usedTurns < 1;
  }

  /** Accounts for work that the meter does not count. @param turns - usually a fraction. */
  chargeShare(share: Share | undefined, turns: number): void {
    if (share?.isContended !== true || turns <= 0) return;
    share.usedTurns = Math.min(share.usedTurns + turns, usedTurnsMax);
    this.#shares.add(share);
    this.#schedule();
  }

  pace(operation: string): Pace {
    let startMs = this.#clock.monotonic();
    let sliceMs = paceSliceMs;
    const resume = (resolve: () => void): boolean => {
      // The slice runs in a microtask after the other jobs, so it is charged in advance and timed from then.
      sliceMs = paceSliceMs * this.#stretch;
      this.#spentMs += sliceMs;
      this.#spentSteps++;
      resolve();
      return false;
    };
    const due = (): boolean => this.#clock.monotonic() - startMs >= sliceMs;
    const nextSlice = async (): Promise<void> => {
      await new Promise<void>((resolve) =>
        this.#enqueue({ operation, share: undefined, advance: () => resume(resolve) }),
      );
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

  #taskOf<T>(operation: string, job: SteppedJob<T>, share: Share | undefined): Task {
    return { operation, share, advance: (task) => this.#step(task, job) };
  }

  #stepAfter(wait: Wait, task: Task): void {
    if (wait.turnFraction() === 0) return wait.begin(() => this.#enqueue(task));
    const { operation, share } = task;
    this.#readTurns.begin(share?.isContended === true ? share : operation, wait, (endTurn) => {
      const advance = (): boolean => {
        if (task.advance(task)) this.#enqueue(task);
        endTurn?.();
        return false;
      };
      this.#enqueue({ operation, share, advance });
    });
  }

  #step<T>(task: Task, job: SteppedJob<T>): boolean {
    const { meter } = this;
    const { operation, share } = task;
    const startTurns = share?.usedTurns ?? 0;
    const startMs = this.#clock.monotonic();
    const startUnits = meter.total;
    meter.beginStep();
    const next = job.step();
    const hasMore = next === true;
    const durationMs = this.#clock.monotonic() - startMs;
    const units = meter.total - startUnits;
    this.#spentMs += durationMs;
    // A job that yields without using the meter has steps of unknown size.
    const size = hasMore && units === 0 ? this.stepsPerIteration : Math.max(units, 1) / meter.unitsPerStep;
    this.#spentSteps += size;
    // What was charged during the step is part of it.
    if (share?.isContended === true)
      this.chargeShare(share, startTurns + Math.max(size, durationMs / turnMs) - share.usedTurns);
    this.onStep?.(operation, durationMs);
    if (typeof next === "object") this.#stepAfter(next, task);
    return hasMore;
  }

  #hasBudget(): boolean {
    return this.#spentMs < budgetMs * this.#stretch && this.#spentSteps < this.stepsPerIteration;
  }

  #resetBudget(): void {
    this.#spentMs = 0;
    this.#spentSteps = 0;
  }

  #enqueue(task: Task): void {
    const { operation, share } = task;
    if (share?.isContended === true) {
      share.waiting.add(operation, task);
      this.#shares.add(share);
    } else {
      this.#waiting.add(operation, task);
    }
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    const requestedMs = this.#clock.monotonic();
    this.requestIteration(() => this.#runWaiting(this.#clock.monotonic() - requestedMs));
  }

  #runWaiting(waitedMs: number): void {
    this.#stretch = Math.min(Math.max(waitedMs / stretchFromMs, 1), stretchMax);
    this.#resetBudget();
    try {
      this.#alternate();
    } finally {
      this.#resetBudget();
      this.#stretch = 1;
      this.#isScheduled = false;
      if (!this.#waiting.isEmpty || this.#shares.size > 0) this.#schedule();
    }
  }

  /** All shares together get as many turns as the other jobs get steps, so no number of clients starves an apply. */
  #alternate(): void {
    let turns = this.#shares.size;
    while (this.#hasBudget() && (turns > 0 || !this.#waiting.isEmpty)) {
      this.#isShareNext = this.#waiting.isEmpty || (!this.#isShareNext && this.#shares.size > 0);
      if (this.#isShareNext) {
        turns--;
        this.#runTurn();
      } else {
        this.#runNext(this.#waiting);
      }
    }
  }

  #runTurn(): void {
    const [share] = this.#shares;
    share.usedTurns = Math.max(0, share.usedTurns - 1);
    while (!share.waiting.isEmpty && this.hasTurn(share) && this.#hasBudget()) this.#runNext(share);
    this.#shares.delete(share);
    if (share.usedTurns > 0 || !share.waiting.isEmpty) this.#shares.add(share);
  }

  #runNext(queue: Pick<Share, "take">): void {
    const task = queue.take();
    if (task?.advance(task) === true) this.#enqueue(task);
  }
}

// oxlint-disable-next-line require-yield
function* oneStep(callback: () => void): Steps<void> {
  callback();
}

class SteppedJob<T> implements Job {
  /** Dropped at the end: a finished generator still references its arguments and variables, and a call keeps its job. */
  #steps: Steps<T> | undefined;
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
    const steps: Steps<T | undefined> | undefined = this.#steps;
    if (!this.#isInStep) steps?.return(undefined);
  }

  #next(): IteratorResult<Wait | undefined, T> | undefined {
    this.#isInStep = true;
    try {
      const result = this.#steps?.next();
      if (result?.done === true) this.#steps = undefined;
      return result;
    } catch (error) {
      if (this.#onError === undefined) throw error;
      this.#onError(error);
      return undefined;
    } finally {
      this.#isInStep = false;
    }
  }
}
