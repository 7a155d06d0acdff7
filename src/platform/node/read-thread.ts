/**
 * A thread that performs many small reads in one round trip. libuv's pool needs a round trip for each, which costs
 * several times as much as a read from the kernel's page cache.
 *
 * The thread reads sequentially, so it suits only cached pages. It ends a batch when reads are slow, and the main
 * thread abandons a batch if a read hangs. The thread reads into its own memory, so a late result is harmless. Its
 * source is a string for the reason given in sync-thread.ts.
 */
import { Worker } from "node:worker_threads";
import { ioThreadLimits } from "./thread-limits.ts";

export const batchReadsMax = 512;
export const batchBytesMax = 1 << 20;
/**
 * A read that takes longer has probably gone to the device. One such read proves nothing, because the thread may have been
 * preempted, so each counts for at most two thirds of what ends a batch.
 */
const slowReadMs = 0.1;
const slowMsMax = 3;
/** A batch is abandoned if one read lasts from one check to the next. */
const checkMs = 20;

/** Shared memory: these control words; the descriptor, position and length of each read as 64-bit floats; the data. */
const Word = { batch: 0, count: 1, done: 2, startedBatch: 3 } as const;
const tableOffset = 16;
const bytesOffset = tableOffset + batchReadsMax * 24;

const program = `
const { parentPort, workerData: memory } = require("node:worker_threads");
const { readSync } = require("node:fs");
const words = new Int32Array(memory, 0, 4);
const table = new Float64Array(memory, ${tableOffset}, ${batchReadsMax * 3});
const bytes = new Uint8Array(memory, ${bytesOffset});
for (let batch = 0; ; ) {
  parentPort.postMessage(undefined);
  while (Atomics.load(words, ${Word.batch}) === batch) Atomics.wait(words, ${Word.batch}, batch);
  batch = Atomics.load(words, ${Word.batch});
  try {
    Atomics.store(words, ${Word.startedBatch}, batch);
    let before = performance.now();
    for (let at = 0, offset = 0, slowMs = 0; slowMs < ${slowMsMax} && at < Atomics.load(words, ${Word.count}); at++) {
      const length = table[3 * at + 2];
      if (readSync(table[3 * at], bytes, offset, length, table[3 * at + 1]) !== length) break;
      offset += length;
      Atomics.store(words, ${Word.done}, at + 1);
      const now = performance.now();
      if (now - before > ${slowReadMs}) slowMs += Math.min(now - before, ${(slowMsMax * 2) / 3});
      before = now;
    }
  } catch {}
}
`;

export interface ThreadRead {
  readonly descriptor: number;
  readonly target: Uint8Array;
  readonly position: number;
}

class ReadThread {
  /** `unavailable`: not started yet, overdue, or exited. */
  state: "unavailable" | "idle" | "busy" = "unavailable";
  #worker: Worker | undefined;
  #timer: NodeJS.Timeout | undefined;
  #doneAtCheck = -1;
  #finish: (() => void) | undefined;
  #words: Int32Array = new Int32Array(0);
  #table: Float64Array = new Float64Array(0);
  #bytes: Uint8Array = new Uint8Array(0);

  /** Idempotent. */
  start(): void {
    if (this.#worker !== undefined) return;
    const memory = new SharedArrayBuffer(bytesOffset + batchBytesMax);
    this.#words = new Int32Array(memory, 0, 4);
    this.#table = new Float64Array(memory, tableOffset, batchReadsMax * 3);
    this.#bytes = new Uint8Array(memory, bytesOffset);
    this.#worker = new Worker(program, { eval: true, workerData: memory, resourceLimits: ioThreadLimits, execArgv: [] })
      .on("message", () => this.#enter("idle"))
      // The pool takes over.
      .on("error", () => undefined)
      .on("exit", () => this.#enter("unavailable"));
    this.#worker.unref();
  }

  /**
   * Requires the state `idle`.
   *
   * @param done - receives how many of the first reads are complete. The others were slow, short or failed.
   */
  read(reads: readonly ThreadRead[], done: (count: number) => void): void {
    const words = this.#words;
    for (const [at, { descriptor, position, target }] of reads.entries()) {
      this.#table[3 * at] = descriptor;
      this.#table[3 * at + 1] = position;
      this.#table[3 * at + 2] = target.length;
    }
    this.#finish = () => {
      Atomics.store(words, Word.count, 0);
      const count = Atomics.load(words, Word.done);
      for (let at = 0, offset = 0; at < count; at++) {
        const { target } = reads[at];
        target.set(this.#bytes.subarray(offset, (offset += target.length)));
      }
      done(count);
    };
    this.state = "busy";
    this.#doneAtCheck = -1;
    // The timer also keeps the process alive.
    this.#timer = setInterval(this.#check, checkMs);
    Atomics.store(words, Word.done, 0);
    Atomics.store(words, Word.count, reads.length);
    Atomics.add(words, Word.batch, 1);
    Atomics.notify(words, Word.batch);
  }

  readonly #check = (): void => {
    const words = this.#words;
    if (Atomics.load(words, Word.startedBatch) !== Atomics.load(words, Word.batch)) return;
    const done = Atomics.load(words, Word.done);
    if (done === this.#doneAtCheck) this.#enter("unavailable");
    this.#doneAtCheck = done;
  };

  #enter(state: "idle" | "unavailable"): void {
    const finish = this.#finish;
    clearInterval(this.#timer);
    this.#finish = undefined;
    this.state = state;
    finish?.();
  }
}

export const readThread = new ReadThread();
