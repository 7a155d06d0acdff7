/**
 * The write buffer of one connection. Frames are encoded directly into a pooled buffer, and everything produced by one
 * event loop callback is sent in one write. A buffer is reused only after the socket has accepted it, and an idle
 * connection holds none.
 *
 *     reserve(n) → bytes/position: write up to n bytes, advance position → ... → flush (in a microtask, by FlushQueue)
 */
import type { Connection } from "../platform/network.ts";
import { emptyBytes } from "../base/bytes.ts";

/** Size of a large buffer: four full frames, about what the kernel accepts in one system call. */
export const outputBufferSize = 64 * 1024 + 512;
/**
 * Quiet connections get the smaller sizes. One iteration can write to a thousand connections, and with TLS each holds its
 * buffer until the iteration ends.
 */
const bufferSizes = [4096, 16 * 1024 + 512, outputBufferSize];
/** The client is charged as soon as this much waits in its socket, and for less at the next check. */
const chargedBytesMin = 32 * 1024;
/** This much output is flushed without waiting for the end of the callback, so that backpressure is detected. */
const flushAtBytes = 1024 * 1024;

/** Buffers shared by the connections of one server or client. */
export class BufferPool {
  readonly #idle = bufferSizes.map((): Uint8Array[] => []);
  readonly #idleBytesMax: number;

  /** @param idleBytesMax - limits the free buffers of each size. */
  constructor(idleBytesMax = 32 << 20) {
    this.#idleBytesMax = idleBytesMax;
  }

  /** The smallest buffer of at least this size, or else the largest. */
  take(size: number): Uint8Array {
    const index = sizeIndex(size);
    return this.#idle[index].pop() ?? Buffer.allocUnsafeSlow(bufferSizes[index]);
  }

  release(buffer: Uint8Array): void {
    const idle = this.#idle[sizeIndex(buffer.length)];
    if (idle.length * buffer.length < this.#idleBytesMax) idle.push(buffer);
  }
}

function sizeIndex(size: number): number {
  return size <= bufferSizes[0] ? 0 : size <= bufferSizes[1] ? 1 : 2;
}

/** Schedules a microtask. `queueMicrotask` costs ten times as much, because Node.js tracks an async context for it. */
const endOfCallback = Promise.resolve();

/** Flushes every output that was written to, at the end of the current callback. */
export class FlushQueue {
  #waiting: Output[] = [];
  #spare: Output[] = [];
  readonly #run = (): void => {
    const outputs = this.#waiting;
    this.#waiting = this.#spare;
    for (const output of outputs) output.flush();
    // There is usually one element, and popping it is cheaper than setting the length.
    while (outputs.length > 0) outputs.pop();
    this.#spare = outputs;
  };

  add(output: Output): void {
    if (this.#waiting.push(output) === 1) void endOfCallback.then(this.#run);
  }
}

export class Output {
  /** The buffer being filled; write at `position` after {@link reserve}. */
  bytes: Uint8Array = emptyBytes;
  position = 0;
  /** The socket holds more than its high-water mark: queue instead of writing. Cleared by {@link drained}. */
  blocked = false;
  readonly #connection: Connection;
  readonly #pool: BufferPool;
  readonly #queue: FlushQueue;
  readonly #charge: (() => void) | undefined;
  /** `bytes[#start, position)` is not flushed. */
  #start = 0;
  #queued = false;
  #closed = false;
  /** Contents of filled buffers, not yet written to the connection. */
  readonly #full: Uint8Array[] = [];
  #fullBytes = 0;
  /** Filled buffers whose contents are in `#full` or still waiting in the connection. */
  readonly #held: Uint8Array[] = [];
  /** The next buffer has room for a somewhat larger flush. */
  #lastFlushBytes = 0;
  #isCharged = false;
  #written = 0;

  constructor(connection: Connection, pool: BufferPool, queue: FlushQueue, charge?: () => void) {
    this.#charge = charge;
    this.#connection = connection;
    this.#pool = pool;
    this.#queue = queue;
  }

  /** Bytes that the kernel has not accepted yet. */
  get waitingBytes(): number {
    return this.unflushedBytes + this.#connection.waitingBytes;
  }

  get unflushedBytes(): number {
    return this.#fullBytes + this.position - this.#start;
  }

  /** Reserves `size` contiguous bytes (at most {@link outputBufferSize}) at `bytes[position]` and schedules a flush. */
  reserve(size: number): void {
    if (this.bytes.length - this.position < size) this.#nextBuffer(size);
    if (!this.#queued) {
      this.#queued = true;
      this.#queue.add(this);
    }
  }

  /** Appends a copy of `source`. */
  append(source: Uint8Array): void {
    for (let offset = 0; offset < source.length; offset += outputBufferSize) {
      const part = source.subarray(offset, offset + outputBufferSize);
      this.reserve(part.length);
      this.bytes.set(part, this.position);
      this.position += part.length;
    }
  }

  /** Writes everything to the connection now. */
  flush(): void {
    this.#queued = false;
    if (this.#closed) return;
    const connection = this.#connection;
    this.#lastFlushBytes = this.unflushedBytes;
    let isAccepted = true;
    if (this.#full.length > 0) {
      connection.cork();
      for (const part of this.#full) isAccepted = this.#write(part) && isAccepted;
      this.#full.length = 0;
      this.#fullBytes = 0;
      isAccepted = this.#writeTail() && isAccepted;
      connection.uncork();
    } else {
      isAccepted = this.#writeTail();
    }
    if (connection.waitingBytes === 0) return this.#release();
    if (isAccepted && connection.waitingBytes < chargedBytesMin) return;
    this.blocked ||= !isAccepted;
    this.#isCharged = true;
    this.#charge?.();
  }

  /** Total bytes that the kernel has accepted. If this stays constant while bytes are waiting, the peer is stalled. */
  get takenBytes(): number {
    return this.#written - this.#connection.waitingBytes;
  }

  /** The socket has drained after signalling backpressure. */
  drained(): void {
    this.blocked = false;
    this.emptied();
  }

  /** The socket's write buffer is empty. */
  emptied(): void {
    if (this.#full.length === 0 && this.#connection.waitingBytes === 0) this.#release();
  }

  /** The connection is closed: drops the buffers and ignores further writes. */
  close(): void {
    this.#closed = true;
    this.bytes = emptyBytes;
    this.position = 0;
    this.#start = 0;
    this.#full.length = 0;
    this.#fullBytes = 0;
    this.#held.length = 0;
  }

  #writeTail(): boolean {
    if (this.position === this.#start) return true;
    const tail = this.bytes.subarray(this.#start, this.position);
    this.#start = this.position;
    return this.#write(tail);
  }

  #write(bytes: Uint8Array): boolean {
    this.#written += bytes.length;
    return this.#connection.write(bytes);
  }

  #nextBuffer(size: number): void {
    const wantedBytes = Math.max(this.position + size, 1.25 * this.#lastFlushBytes);
    if (this.position > this.#start) {
      this.#full.push(this.bytes.subarray(this.#start, this.position));
      this.#fullBytes += this.position - this.#start;
    }
    if (this.bytes.length > 0) this.#held.push(this.bytes);
    this.bytes = emptyBytes;
    this.position = 0;
    this.#start = 0;
    // Flush before taking the new buffer, because a flush that completes immediately would release it as empty.
    if (this.#fullBytes >= flushAtBytes) this.flush();
    this.bytes = this.#pool.take(wantedBytes);
  }

  /** Returns the buffers to the pool. The socket's write buffer must be empty. */
  #release(): void {
    if (this.#isCharged) this.#charge?.();
    this.#isCharged = false;
    for (let buffer = this.#held.pop(); buffer !== undefined; buffer = this.#held.pop()) this.#pool.release(buffer);
    if (this.bytes.length > 0 && this.position === this.#start) {
      this.#pool.release(this.bytes);
      this.bytes = emptyBytes;
      this.position = 0;
      this.#start = 0;
    }
  }
}
