/**
 * Measures event-loop delay as the lateness of a timer, and logs each stall with its cause. The slicer and the garbage collector
 * report how long they ran; CPU time distinguishes work from a process that was blocked or not scheduled.
 */
import { formatDuration } from "../base/duration.ts";
import type { Histogram } from "../base/histogram.ts";
import type { Clock } from "../platform/clock.ts";
import { slotMs } from "../platform/coalescing-clock.ts";
import type { Logger } from "../platform/logger.ts";

const sampleIntervalMs = 20;
/** After an interval without work. These samples share the wake-up of the Raft tick. */
const idleIntervalMs = slotMs;
const stallMs = 100;
const collection = "garbage collection";

interface Stall {
  readonly durationMs: number;
  readonly cpuMs: number;
  readonly operations: Map<string, number>;
  readonly slowCall: string | undefined;
}

export interface StallMonitorParts {
  readonly clock: Clock;
  readonly log: Logger;
  /** Receives every delay, in seconds. */
  readonly histogram: Histogram;
  /** CPU time of the process so far. */
  readonly cpuMs: () => number;
  /** Called after each interval with work, for periodic checks that should cost an idle process no timer. */
  readonly afterWork?: (() => void) | undefined;
}

export class StallMonitor {
  /** Called for every stall that is logged. */
  onStall: ((stall: { durationMs: number; cpuMs: number; cause: string }) => void) | undefined;
  readonly #parts: StallMonitorParts;
  /** Milliseconds by operation since the last sample. */
  readonly #operations = new Map<string, number>();
  /** A stall is logged one sample later, because Node.js reports garbage collections asynchronously. */
  #unreported: Stall | undefined;
  #isStarted = false;
  #slowCall: string | undefined;
  #longestStepMs = 0;
  #hasWorked = false;
  #intervalMs = sampleIntervalMs;
  #sampledMs = 0;
  #sampledCpuMs = 0;

  constructor(parts: StallMonitorParts) {
    this.#parts = parts;
  }

  /** Idempotent. */
  start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    this.#hasWorked = true;
    this.#beginInterval(this.#parts.cpuMs());
    this.#parts.clock.setTicker(() => {
      if (this.#intervalMs === idleIntervalMs) this.#sample();
    }, idleIntervalMs);
  }

  recordStep(operation: string, durationMs: number): void {
    this.#hasWorked = true;
    add(this.#operations, operation, durationMs);
    this.#longestStepMs = Math.max(this.#longestStepMs, durationMs);
  }

  /** A slow call that started after the last sample ran synchronously, or waited for synchronous work. */
  recordCall(method: string, tookMs: number): void {
    this.#hasWorked = true;
    if (tookMs >= stallMs / 2 && tookMs <= this.#parts.clock.monotonic() - this.#sampledMs) this.#slowCall ??= method;
  }

  /** @param startMs - monotonic. */
  recordCollection(startMs: number, durationMs: number): void {
    const operations = startMs < this.#sampledMs ? this.#unreported?.operations : this.#operations;
    if (operations !== undefined) add(operations, collection, durationMs);
  }

  #beginInterval(cpuMs: number): void {
    const { clock } = this.#parts;
    if (this.#operations.size > 0) this.#operations.clear();
    this.#longestStepMs = 0;
    this.#slowCall = undefined;
    this.#sampledMs = clock.monotonic();
    this.#sampledCpuMs = cpuMs;
    this.#intervalMs = this.#hasWorked || this.#unreported !== undefined ? sampleIntervalMs : idleIntervalMs;
    this.#hasWorked = false;
    if (this.#intervalMs === sampleIntervalMs) clock.setTimer(() => this.#sample(), sampleIntervalMs);
  }

  #sample(): void {
    const { clock, histogram } = this.#parts;
    const cpuMs = this.#parts.cpuMs();
    const delayMs = Math.max(clock.monotonic() - this.#sampledMs - this.#intervalMs, 0);
    histogram.observe(delayMs / 1000);
    if (this.#unreported !== undefined) this.#report(this.#unreported);
    this.#unreported = undefined;
    const durationMs = Math.max(delayMs, this.#longestStepMs);
    if (durationMs > stallMs) {
      const operations = new Map(this.#operations);
      this.#unreported = { durationMs, cpuMs: cpuMs - this.#sampledCpuMs, operations, slowCall: this.#slowCall };
    }
    const { afterWork } = this.#parts;
    const hasWorked = this.#hasWorked;
    this.#beginInterval(cpuMs);
    if (hasWorked) afterWork?.();
  }

  #report(stall: Stall): void {
    this.onStall?.({ durationMs: stall.durationMs, cpuMs: stall.cpuMs, cause: causeOf(stall) });
    this.#parts.log.warn("event loop stalled", {
      took: formatDuration(Math.round(stall.durationMs)),
      operation: causeOf(stall),
      "cpu-time": formatDuration(Math.round(stall.cpuMs)),
      "operations-in-interval": [...stall.operations.keys()],
    });
  }
}

function causeOf({ durationMs, cpuMs, operations, slowCall }: Stall): string {
  const major = [...operations].filter(([, ms]) => ms >= durationMs / 2).map(([name]) => name);
  // A collection also counts toward the step that it interrupted.
  if (major.includes(collection)) return collection;
  return major[0] ?? (cpuMs < durationMs / 2 ? "waiting for CPU or I/O" : (slowCall ?? "unknown"));
}

function add(operations: Map<string, number>, name: string, ms: number): void {
  operations.set(name, (operations.get(name) ?? 0) + ms);
}
