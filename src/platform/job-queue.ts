/** Sliced jobs that must run in order, such as the requests of one client. */
import type { Steps } from "../base/steps.ts";
import type { Job, Slicer } from "./slicer.ts";

/** The producer of the jobs, which bounds the queue by pausing. */
export interface Pausable {
  pause(): unknown;
  resume(): unknown;
}

export class JobQueue {
  readonly #slicer: Slicer;
  readonly #operation: string;
  readonly #source: Pausable | undefined;
  #waiting: Steps<void>[] = [];
  #job: Job | undefined;
  #isBusy = false;
  #isClosed = false;

  constructor(slicer: Slicer, operation: string, source?: Pausable) {
    this.#slicer = slicer;
    this.#operation = operation;
    this.#source = source;
  }

  /** Runs `steps` after all earlier jobs, immediately if possible. The source is paused while a job waits. */
  add(steps: Steps<void>): void {
    if (this.#isClosed) return;
    this.#waiting.push(steps);
    if (this.#isBusy) return;
    this.#isBusy = true;
    const job = this.#slicer.start(this.#operation, this.#run(), () => this.#finished());
    if (this.#isClosed) return job.cancel();
    if (!this.#isBusy) return;
    this.#job = job;
    this.#source?.pause();
  }

  /** Drops all current and future jobs, and resumes the source. */
  close(): void {
    this.#isClosed = true;
    this.#waiting = [];
    this.#job?.cancel();
    this.#finished();
  }

  *#run(): Steps<void> {
    while (this.#waiting.length > 0) {
      for (const steps of this.#waiting.splice(0)) {
        if (this.#isClosed) return;
        yield* steps;
        if (this.#slicer.meter.spend()) yield;
      }
    }
  }

  #finished(): void {
    this.#isBusy = false;
    if (this.#job === undefined) return;
    this.#job = undefined;
    this.#source?.resume();
  }
}
