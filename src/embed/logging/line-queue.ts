/** Log lines that an output has not accepted yet. When the queue is full, new lines are dropped and counted, except fatal ones. */
import type { LogLevel } from "../../platform/logger.ts";
import { processMetrics } from "../../platform/node/process-metrics.ts";

const queuedBytesMax = 1 << 20;

export function isFatal(level: LogLevel): boolean {
  return level === "fatal" || level === "panic";
}

export class LineQueue {
  readonly #onDropped: (count: number) => void;
  #lines: { readonly text: string; readonly bytes: number; readonly level: LogLevel }[] = [];
  #bytes = 0;
  #unreported = 0;

  /** @param onDropped - called by {@link reportDropped}; it may log. */
  constructor(onDropped: (count: number) => void) {
    this.#onDropped = onDropped;
  }

  get isEmpty(): boolean {
    return this.#lines.length === 0;
  }

  /** Size of the oldest line; 0 when there is none. */
  get nextBytes(): number {
    return this.#lines[0]?.bytes ?? 0;
  }

  push(text: string, level: LogLevel): void {
    if (this.#bytes >= queuedBytesMax && !isFatal(level)) return this.countDropped(1);
    const bytes = Buffer.byteLength(text);
    this.#lines.push({ text, bytes, level });
    this.#bytes += bytes;
  }

  /** Removes the oldest line, and further lines while the total stays within `bytesMax`. */
  take(bytesMax: number): string[] {
    let count = 0;
    let taken = 0;
    for (const { bytes } of this.#lines) {
      if (count > 0 && taken + bytes > bytesMax) break;
      taken += bytes;
      count++;
    }
    this.#bytes -= taken;
    return this.#lines.splice(0, count).map(({ text }) => text);
  }

  dropAllButFatal(): void {
    const kept = this.#lines.filter(({ level }) => isFatal(level));
    this.countDropped(this.#lines.length - kept.length);
    this.#lines = kept;
    this.#bytes = kept.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  countDropped(count: number): void {
    this.#unreported += count;
    processMetrics.droppedLogLines += count;
  }

  /** Call when the output has caught up. */
  reportDropped(): void {
    const count = this.#unreported;
    this.#unreported = 0;
    if (count > 0) this.#onDropped(count);
  }
}
