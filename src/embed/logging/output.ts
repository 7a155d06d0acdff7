/** The interface of all log outputs. */
import type { LogLevel } from "../../platform/logger.ts";

export interface Output {
  /** Never blocks and never throws. */
  write(line: string, level: LogLevel): void;
  /**
   * Writes the queued lines when the process exits, blocking for a limited time.
   *
   * @returns false when a write hangs in the thread pool.
   */
  finish(): boolean;
}

/** Blocks the thread, so it is only for {@link Output.finish}. @returns whether `isDone` returned true in time. */
export function pollUntil(isDone: () => boolean, timeoutMs: number): boolean {
  const neverNotified = new Int32Array(new SharedArrayBuffer(4));
  const deadline = performance.now() + timeoutMs;
  while (!isDone()) {
    if (performance.now() > deadline) return false;
    Atomics.wait(neverNotified, 0, 0, 1);
  }
  return true;
}
