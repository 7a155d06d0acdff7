/**
 * Log output to a pipe, socket or terminal, with non-blocking writes. While the reader keeps up, a line is in the kernel before
 * `write` returns. The thread pool is not used: a thread blocked on a full pipe would prevent the process from exiting.
 */
import { emptyBytes } from "../../base/bytes.ts";
import type { LogLevel } from "../../platform/logger.ts";
import type { NonBlockingWrite } from "../../platform/node/non-blocking-write.ts";
import type { LineQueue } from "./line-queue.ts";
import { type Output, pollUntil } from "./output.ts";

/** PIPE_BUF: writes up to this size are not interleaved with those of other processes. */
const batchBytes = 4096;
const retryMs = { full: 10, failed: 1000 } as const;
/** At exit, the reader gets this long for the queue, and then this long again for a fatal line. */
const finishTimeoutMs = 1000;

export class StreamOutput implements Output {
  readonly #write: NonBlockingWrite;
  readonly #queue: LineQueue;
  /** The rest of the current batch. */
  #unwritten: Uint8Array = emptyBytes;
  #retry: NodeJS.Timeout | undefined;

  constructor(write: NonBlockingWrite, queue: LineQueue) {
    this.#write = write;
    this.#queue = queue;
  }

  write(line: string, level: LogLevel): void {
    this.#queue.push(line, level);
    if (this.#retry === undefined) this.#flush();
  }

  finish(): boolean {
    const isDone = (): boolean => this.#drain() !== "full";
    if (pollUntil(isDone, finishTimeoutMs)) return true;
    this.#queue.dropAllButFatal();
    pollUntil(isDone, finishTimeoutMs);
    return true;
  }

  #flush(): void {
    const state = this.#drain();
    this.#retry = state === "drained" ? undefined : setTimeout(() => this.#flush(), retryMs[state]).unref();
    if (state === "drained") this.#queue.reportDropped();
  }

  #drain(): "drained" | "full" | "failed" {
    while (this.#unwritten.length > 0 || !this.#queue.isEmpty) {
      if (this.#unwritten.length === 0) this.#unwritten = Buffer.from(this.#queue.take(batchBytes).join(""));
      try {
        this.#unwritten = this.#unwritten.subarray(this.#write(this.#unwritten));
      } catch (error) {
        return (error as NodeJS.ErrnoException).code === "EAGAIN" ? "full" : "failed";
      }
    }
    return "drained";
  }
}
