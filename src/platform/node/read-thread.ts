/**
 * A thread that performs many small reads in one round trip. libuv's pool needs a round trip for each, which costs several times as
 * much as a read from the kernel's page cache.
 *
 * The thread reads one after the other, so it is only for cached pages. It ends a batch after a read that was slow, and a batch is
 * taken away from it if a read hangs. It reads into its own memory, so a late result changes nothing. Its source is a string for
 * the reason given in sync-thread.ts.
 */
import { Worker } from "node:worker_threads";

export const batchReadsMax = 512;
export const batchBytesMax = 1 << 20;
/** A read that takes longer went to the device. */
const slowReadMs = 0.5;
const timeoutMs = 20;

/** Shared memory: the words, three 64-bit floats per read, the bytes. The thread replaces a read's length with its result. */
const Word = { turn: 0, count: 1, done: 2 } as const;
const tableOffset = 16;
const bytesOffset = tableOffset + batchReadsMax * 24;

const program = `
const { parentPort, workerData: memory } = require("node:worker_threads");
const { readSync } = require("node:fs");
const words = new Int32Array(memory, 0, 4);
const table = new Float64Array(memory, ${tableOffset}, ${batchReadsMax * 3});
const bytes = new Uint8Array(memory, ${bytesOffset});
for (let turn = 0; ; ) {
  parentPort.postMessage(undefined);
  while (Atomics.load(words, ${Word.turn}) === turn) Atomics.wait(words, ${Word.turn}, turn);
  turn = Atomics.load(words, ${Word.turn});
  try {
    let before = performance.now();
    for (let at = 0, offset = 0; at < Atomics.load(words, ${Word.count}); at++) {
      const length = table[3 * at + 2];
      if (readSync(table[3 * at], bytes, offset, length, table[3 * at + 1]) !== length) break;
      offset += length;
      Atomics.store(words, ${Word.done}, at + 1);
      const now = performance.now();
      if (now - before > ${slowReadMs}) break;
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
    const resourceLimits = { maxYoungGenerationSizeMb: 1, maxOldGenerationSizeMb: 16, stackSizeMb: 1 };
    this.#worker = new Worker(program, { eval: true, workerData: memory, resourceLimits, execArgv: [] })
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
    // It also keeps the process alive.
    this.#timer = setTimeout(() => this.#enter("unavailable"), timeoutMs);
    Atomics.store(words, Word.done, 0);
    Atomics.store(words, Word.count, reads.length);
    Atomics.add(words, Word.turn, 1);
    Atomics.notify(words, Word.turn);
  }

  #enter(state: "idle" | "unavailable"): void {
    const finish = this.#finish;
    clearTimeout(this.#timer);
    this.#finish = undefined;
    this.state = state;
    finish?.();
  }
}

export const readThread = new ReadThread();
