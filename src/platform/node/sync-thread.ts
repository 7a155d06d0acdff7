/**
 * A thread that makes bytes durable in one round trip: `pwrite`, then `fdatasync`.
 *
 *     loop    copy ─► wake ─────────────────────────────► message: times, or the error
 *     thread          └─► pwrite ─► pwrite zeros ─► fdatasync ─┘
 *
 * On libuv's pool these are two round trips, and the second starts only when the event loop processes the first's
 * completion, which under load is after all other pending work. That took half of each WAL write cycle (100 streams of
 * puts: 0.30 ms until the write's completion was seen, 0.26 ms for the fsync). Writing on the event loop would start as
 * early, but a write can block on the disk (a journal commit, the dirty page limit). `O_DSYNC` would need one call, but
 * tools that measure or delay fsync must be able to see it.
 *
 * A server starts the thread before it has clients; other programs start it once they have written enough. It does not
 * keep the process alive while idle, and handles one write at a time; other writes use the pool. There is one per
 * process, because a thread lives until the process exits and a test run may start hundreds of members. Its source is
 * a string, so that it runs from the sources, the build and a bundle alike.
 */
import { Worker } from "node:worker_threads";
import type { DurableWrite, WriteTimes } from "../disk.ts";
import type { Logger } from "../logger.ts";
import { ioThreadLimits } from "./thread-limits.ts";

const STARTS_AFTER_WRITES = 64;
/** Maximum size of a write, and of the zeros after it. */
const BYTES_MAX = 1 << 20;
const ZEROS_MAX = 1 << 20;
/**
 * Linux makes a page cache folio as large as the write that creates it, and counts all of it as written by the process for
 * each later append. So the zeros after a small write are written in aligned pieces. Larger writes indicate load, under
 * which few appends share a folio and the additional calls would cost throughput.
 */
const ZEROS_PIECE_SIZE = 8 << 10;
const SMALL_WRITE_MAX = 16 << 10;

/**
 * Shared memory: these control words, two 64-bit floats, then the data. In a request the first float is the position;
 * in the response the floats are the two durations.
 */
const Word = { sequence: 0, descriptor: 1, length: 2, zeros: 3 } as const;
const NUMBERS_OFFSET = 32;
const BYTES_OFFSET = 64;

const program = `
const { parentPort, workerData } = require("node:worker_threads");
const { writeSync, fdatasyncSync } = require("node:fs");
const words = new Int32Array(workerData.memory, 0, 4);
const numbers = new Float64Array(workerData.memory, ${NUMBERS_OFFSET}, 2);
const bytes = new Uint8Array(workerData.memory, ${BYTES_OFFSET});
const zeros = new Uint8Array(${ZEROS_MAX});
function write(descriptor, source, length, position) {
  for (let count = 0; count < length; ) count += writeSync(descriptor, source, count, length - count, position + count);
}
function writeZeros(descriptor, length, position, dataLength) {
  const piece = dataLength <= ${SMALL_WRITE_MAX} ? ${ZEROS_PIECE_SIZE} : zeros.length;
  for (let at = position, end = position + length; at < end; ) {
    at += writeSync(descriptor, zeros, 0, Math.min(piece - (at % piece), end - at), at);
  }
}
parentPort.postMessage(undefined);
for (let sequence = 0; ; ) {
  // A loop, because on a busy machine the wake-up for a write can arrive after that write has completed.
  while (Atomics.load(words, ${Word.sequence}) === sequence) Atomics.wait(words, ${Word.sequence}, sequence);
  sequence = Atomics.load(words, ${Word.sequence});
  let failure;
  try {
    const descriptor = words[${Word.descriptor}];
    const length = words[${Word.length}];
    const started = performance.now();
    write(descriptor, bytes, length, numbers[0]);
    writeZeros(descriptor, words[${Word.zeros}], numbers[0] + length, length);
    const written = performance.now();
    fdatasyncSync(descriptor);
    numbers[0] = written - started;
    numbers[1] = performance.now() - written;
  } catch ({ code, errno, syscall, message }) {
    failure = { code, errno, syscall, message };
  }
  parentPort.postMessage(failure);
}
`;

/** The parts of a system error that can be passed between threads. */
export type SystemFailure = Pick<NodeJS.ErrnoException, "code" | "errno" | "syscall" | "message">;

interface PendingWrite {
  readonly resolve: (times: WriteTimes) => void;
  readonly reject: (error: Error) => void;
  readonly toError: (failure: SystemFailure) => Error;
}

interface WriteTarget {
  readonly descriptor: number;
  readonly toError: (failure: SystemFailure) => Error;
  /** Receives the warning if the thread exits and this was its last write. */
  readonly log: Logger;
}

class SyncThread {
  #log: Logger | undefined;
  #worker: Worker | undefined;
  #writes = 0;
  /** The thread is running and idle. */
  #isReady = false;
  #hasExited = false;
  #pending: PendingWrite | undefined;
  #words: Int32Array = new Int32Array(0);
  #numbers: Float64Array = new Float64Array(0);
  #bytes: Uint8Array = new Uint8Array(0);

  /**
   * Copies the bytes before returning.
   *
   * @returns undefined, having written nothing, if the thread cannot accept the write.
   */
  write(
    { descriptor, toError, log }: WriteTarget,
    { source, position, zeros }: DurableWrite,
  ): Promise<WriteTimes> | undefined {
    if (++this.#writes === STARTS_AFTER_WRITES) this.start(log);
    if (!this.#isReady || source.length > BYTES_MAX || zeros > ZEROS_MAX) return undefined;
    this.#isReady = false;
    this.#log = log;
    this.#bytes.set(source);
    const words = this.#words;
    words[Word.descriptor] = descriptor;
    words[Word.length] = source.length;
    words[Word.zeros] = zeros;
    this.#numbers[0] = position;
    this.#worker?.ref();
    return new Promise((resolve, reject) => {
      this.#pending = { resolve, reject, toError };
      Atomics.add(words, Word.sequence, 1);
      Atomics.notify(words, Word.sequence);
    });
  }

  /** Takes tens of milliseconds of CPU time, which would delay requests under load. Idempotent. */
  start(log: Logger): void {
    if (this.#worker !== undefined) return;
    this.#log = log;
    const memory = new SharedArrayBuffer(BYTES_OFFSET + BYTES_MAX);
    this.#words = new Int32Array(memory, 0, 4);
    this.#numbers = new Float64Array(memory, NUMBERS_OFFSET, 2);
    this.#bytes = new Uint8Array(memory, BYTES_OFFSET);
    const worker = new Worker(program, {
      eval: true,
      workerData: { memory },
      resourceLimits: ioThreadLimits,
      execArgv: [],
    });
    worker.on("message", (failure: SystemFailure | undefined) => this.#onResponse(failure));
    worker.unref();
    worker.on("error", (error: Error) => this.#onExit(error));
    worker.on("exit", () => this.#onExit(undefined));
    this.#worker = worker;
  }

  #onResponse(failure: SystemFailure | undefined): void {
    const pending = this.#pending;
    this.#pending = undefined;
    this.#isReady = true;
    this.#worker?.unref();
    if (failure !== undefined) pending?.reject(pending.toError(failure));
    else if (pending !== undefined) {
      const [writeMs, syncMs] = this.#numbers;
      pending.resolve({ writeMs, syncMs });
    }
  }

  /** The outcome of a write in flight is unknown. */
  #onExit(error: Error | undefined): void {
    this.#isReady = false;
    const pending = this.#pending;
    pending?.reject(pending.toError({ code: "EIO", message: "the WAL writer thread has exited" }));
    this.#pending = undefined;
    if (this.#hasExited) return;
    this.#hasExited = true;
    this.#log?.warn("the WAL writer thread has exited; continuing without it", { error });
  }
}

export const syncThread = new SyncThread();
