/** Preloaded into each member by `--tail`. Records what the process does and when, and writes the records to a file on SIGUSR2. */
import fs from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { join } from "node:path";
import { constants, PerformanceObserver } from "node:perf_hooks";
import { isMainThread, type Worker } from "node:worker_threads";
import type { Activity } from "./tail.ts";

/** Shorter callbacks cannot explain a slow request. */
const callbackMsMin = 0.5;
/** A WAL write that takes longer has waited for more than its own flush. */
const slowWalWriteMs = 2;

let activities: Activity[] = [];

function record(name: string, startMs: number, endMs = performance.now()): void {
  activities.push([name, performance.timeOrigin + startMs, performance.timeOrigin + endMs]);
}

function traceCollections(): void {
  new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const { kind } = Reflect.get(entry, "detail") as { kind: number };
      const name = kind === constants.NODE_PERFORMANCE_GC_MINOR ? "minor collection" : "full collection";
      record(name, entry.startTime, entry.startTime + entry.duration);
    }
  }).observe({ entryTypes: ["gc"] });
}

/** The Raft loop and all sliced work, such as the backend commit, run in these callbacks and their microtasks. */
function traceImmediates(): void {
  const original = setImmediate;
  const traced = (callback: (...args: unknown[]) => void, ...args: unknown[]): NodeJS.Immediate =>
    original(() => {
      const startMs = performance.now();
      callback(...args);
      queueMicrotask(() =>
        process.nextTick(() => {
          if (performance.now() - startMs >= callbackMsMin) record("Raft loop or sliced work", startMs);
        }),
      );
    });
  Reflect.set(globalThis, "setImmediate", traced);
}

/** The WAL has its own thread, so these calls come from the backend. */
function traceFileCalls(): void {
  for (const name of ["fdatasync", "fsync", "ftruncate"] as const) {
    const original = fs[name] as (...args: unknown[]) => void;
    Reflect.set(fs, name, (...args: unknown[]) => {
      const done = args.pop() as (error: unknown) => void;
      const startMs = performance.now();
      original(...args, (error: unknown) => {
        record("database fsync", startMs);
        done(error);
      });
    });
  }
  syncBuiltinESMExports();
}

/** The WAL thread is woken by `Atomics.notify`, and leaves its own timings in the shared memory before it responds. */
function traceWalWrites(): void {
  const notify = Atomics.notify.bind(Atomics);
  let write: { startMs: number; timings: Float64Array } | undefined;
  Reflect.set(Atomics, "notify", (words: Int32Array, index: number) => {
    write = { startMs: performance.now(), timings: new Float64Array(words.buffer, 32, 2) };
    return notify(words, index);
  });
  process.on("worker", (worker: Worker) =>
    worker.prependListener("message", () => {
      if (write === undefined) return;
      const { startMs, timings } = write;
      const diskMs = timings[0] + timings[1];
      if (diskMs > slowWalWriteMs) record("slow WAL fsync", startMs, startMs + diskMs);
      if (performance.now() - startMs - diskMs > slowWalWriteMs) record("late wake-up for the WAL", startMs + diskMs);
      write = undefined;
    }),
  );
}

if (isMainThread) {
  traceCollections();
  traceImmediates();
  traceFileCalls();
  traceWalWrites();
  process.on("SIGUSR2", () => {
    const path = join(process.env["QUORATE_BENCH_TRACE"] ?? ".", `${process.pid}.json`);
    fs.writeFileSync(`${path}.tmp`, JSON.stringify(activities));
    fs.renameSync(`${path}.tmp`, path);
    activities = [];
  });
}
