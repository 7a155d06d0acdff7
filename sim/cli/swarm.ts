/** Runs tasks on a pool of worker processes. */
import { fork, type ChildProcess } from "node:child_process";
import type { Summary, Task } from "./run-seed.ts";

/** A worker is replaced after this many tasks. */
const tasksPerWorker = 20;

export interface SwarmOptions {
  /** The path of the simulator's bundle, which the workers run. */
  readonly program: string;
  readonly workers: number;
  /** The next task; undefined if none is left. */
  readonly next: () => Task | undefined;
  readonly onSummary: (summary: Summary) => void;
  /** Called if a worker exits during a task. */
  readonly onLost: (task: Task) => void;
}

/** Resolves when all tasks are done. */
export async function runSwarm(options: SwarmOptions): Promise<void> {
  await Promise.all(Array.from({ length: options.workers }, () => runWorker(options)));
}

async function runWorker(options: SwarmOptions): Promise<void> {
  for (let task = options.next(); task !== undefined; task = options.next()) {
    const worker = fork(options.program, ["--worker"], { execArgv: ["--enable-source-maps"] });
    let current: Task | undefined = task;
    for (let count = 1; current !== undefined; count++) {
      const summary = await runOnWorker(worker, current);
      if (summary === undefined) {
        options.onLost(current);
        break;
      }
      options.onSummary(summary);
      current = count < tasksPerWorker ? options.next() : undefined;
    }
    worker.kill();
  }
}

/** @returns undefined if the worker exits without a result. */
function runOnWorker(worker: ChildProcess, task: Task): Promise<Summary | undefined> {
  return new Promise((resolve) => {
    const lost = (): void => resolve(undefined);
    worker.once("exit", lost);
    worker.once("message", (summary) => {
      worker.off("exit", lost);
      resolve(summary as Summary);
    });
    worker.send(task);
  });
}
