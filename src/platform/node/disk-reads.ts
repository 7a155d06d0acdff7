/**
 * Asynchronous reads. They have their own share of libuv's pool, so hung reads cannot delay writes, fsyncs or name lookups.
 *
 *     the reads of one tick ─┬─ many small ones ──► read-thread.ts ── slow, short or failed ─┐
 *                            └─ others ──────────────────────────────────────────────────────┴─► the pool, in parallel
 */
import { read } from "node:fs";
import type { ReadUrgency } from "../disk.ts";
import { diskError } from "./disk-calls.ts";
import { batchBytesMax, batchReadsMax, readThread } from "./read-thread.ts";
import { poolShares } from "./thread-pool.ts";

/** Fewer reads, or larger ones, are as fast in the pool. */
const batchReadsMin = 4;
const batchedBytesMax = 32 << 10;
/** The thread takes memory and time to start, so it is only for a process that keeps reading. */
const startsAfterReads = 2048;

export interface ReadSource {
  readonly path: string;
  /** @throws once the file is closed. */
  descriptor(): number;
}

interface Read {
  readonly source: ReadSource;
  readonly target: Uint8Array;
  readonly position: number;
  readonly urgency: ReadUrgency;
  readonly resolve: (count: number) => void;
  readonly reject: (error: Error) => void;
  /** Set when a batch begins. */
  descriptor: number;
}

/** Small reads that wait for the end of the tick or for the thread. */
const small: Read[] = [];
const queued: Record<ReadUrgency, Read[]> = { needed: [], ahead: [] };
let inPool = 0;
let batchableReads = 0;

/** As `DiskFile.read`. */
export function readAsync(
  source: ReadSource,
  target: Uint8Array,
  position: number,
  urgency: ReadUrgency,
): Promise<number> {
  return new Promise((resolve, reject) => {
    const request = { source, target, position, urgency, resolve, reject, descriptor: -1 };
    if (target.length > batchedBytesMax) sendToPool([request]);
    else if (small.push(request) === 1) queueMicrotask(dispatchSmall);
  });
}

function dispatchSmall(): void {
  if (small.length < batchReadsMin) return sendToPool(small.splice(0));
  if (readThread.state === "busy") return;
  if (readThread.state === "unavailable") {
    if ((batchableReads += small.length) >= startsAfterReads) readThread.start();
    return sendToPool(small.splice(0));
  }
  let count = 0;
  for (let bytes = 0; count < Math.min(small.length, batchReadsMax); count++) {
    if ((bytes += small[count].target.length) > batchBytesMax) break;
  }
  const batch = small.splice(0, count).filter(takeDescriptor);
  readThread.read(batch, (done) => {
    for (let at = 0; at < done; at++) batch[at].resolve(batch[at].target.length);
    // Reads queued after a slow batch are probably slow too.
    if (done < batch.length) sendToPool([...batch.slice(done), ...small.splice(0)]);
    dispatchSmall();
  });
}

/** @returns false, having rejected the read, if its file is closed. */
function takeDescriptor(request: Read): boolean {
  try {
    request.descriptor = request.source.descriptor();
    return true;
  } catch (error) {
    request.reject(diskError(request.source.path, error));
    return false;
  }
}

/** Read-ahead leaves a quarter of the threads to reads that are needed now. */
function sendToPool(reads: readonly Read[]): void {
  for (const request of reads) queued[request.urgency].push(request);
  const threads = poolShares().reads;
  while (inPool < threads) {
    const next = queued.needed.shift() ?? (inPool < Math.ceil(threads * 0.75) ? queued.ahead.shift() : undefined);
    if (next === undefined) return;
    readRest(next, 0);
  }
}

function readRest(request: Read, count: number): void {
  if (!takeDescriptor(request)) return;
  const { descriptor, target, position } = request;
  inPool++;
  read(descriptor, target, count, target.length - count, position + count, (error, added) => {
    inPool--;
    if (error !== null) request.reject(diskError(request.source.path, error));
    else if (added === 0 || count + added === target.length) request.resolve(count + added);
    else readRest(request, count + added);
    sendToPool([]);
  });
}
