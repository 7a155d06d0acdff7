/**
 * Data that could not be sent at once: a window is exhausted, the socket is full, or it is long. Streams with something
 * to send and an open window of their own stand in a line; each sends a slice and goes to the end of it. A connection
 * sends at most {@link turnBytes} of this kind per turn of the loop, so that one long answer delays nobody.
 */
import type { Steps } from "../base/steps.ts";
import type { Clock } from "../platform/clock.ts";
import { emptyBytes } from "../base/bytes.ts";
import { type Slicer, slicerOf } from "../platform/slicer.ts";
import type { ClientBudget } from "./client-budget.ts";
import { ConnectionBacklog } from "./connection-backlog.ts";
import { sliceBytes } from "./limits.ts";
import type { Http2Session } from "./session.ts";
import type { Http2Stream } from "./stream.ts";

/** Most queued bytes sent by one connection in one turn of the loop; more when nobody else has asked for anything lately. */
const turnBytes = 128 * 1024;
const latelyMs = 10;
/** A long response is produced while it is sent, which may take more time than its bytes suggest. */
const runMsMax = 2;
/** Served entries at the head of a list are cut off when there are this many. */
const compactAt = 1024;

/** What the sessions of one server share. */
export interface SharedSending {
  readonly budget: ClientBudget;
  /** When a request came last, on the monotonic clock. */
  askedMs: number;
}

export class SendScheduler {
  /** Bytes queued in all streams of the session. */
  queuedBytes = 0;
  readonly backlog: ConnectionBacklog;
  readonly #session: Http2Session;
  readonly #clock: Clock;
  readonly #slicer: Slicer;
  readonly #shared: SharedSending | undefined;
  /** The line; served from `#head` on. */
  #line: Http2Stream[] = [];
  #head = 0;
  #scheduled = false;
  /** A run has used the time of this iteration. */
  #isLate = false;
  #running = false;
  #isWaitingForSlice = false;
  /** In this turn of the loop. */
  #sentBytes = 0;

  constructor(session: Http2Session, clock: Clock, shared: SharedSending | undefined) {
    this.#session = session;
    this.#clock = clock;
    this.#slicer = slicerOf(clock);
    this.#shared = shared;
    this.backlog = new ConnectionBacklog(this.#slicer, shared?.budget.limitBytes);
  }

  /** Puts a piece behind what the stream has queued; the bytes belong to it from now on. */
  enqueue(stream: Http2Stream, piece: Uint8Array): void {
    if (stream.queue === undefined) stream.queue = [piece];
    else stream.queue.push(piece);
    stream.queuedBytes += piece.length;
    this.queuedBytes += piece.length;
    this.#shared?.budget.retain(piece);
  }

  /** Lets a stream stand in line if it has something to send and may. */
  line(stream: Http2Stream): void {
    // A piece stays in memory until all of it is sent, and a paced response holds the value from which it is cut.
    const heldBytes = stream.queuedBytes > 0 ? stream.heldBytes : 0;
    const bytes = stream.sendWindow > 0 ? stream.queuedBytes + stream.queueOffset + heldBytes : 0;
    this.backlog.count(stream, bytes, heldBytes);
    if (stream.listed || stream.listedBytes === 0) return;
    stream.listed = true;
    this.#line.push(stream);
  }

  /** Drops what a stream that closes has queued. */
  drop(stream: Http2Stream): void {
    this.backlog.remove(stream);
    this.#wakeReads();
    this.queuedBytes -= stream.queuedBytes;
    const { queue } = stream;
    if (queue === undefined) return;
    for (let index = stream.queueHead; index < queue.length; index++) this.#shared?.budget.release(queue[index]);
    stream.queuedBytes = stream.queueHead = stream.queueOffset = 0;
    stream.queue = undefined;
  }

  clear(): void {
    this.#line = [];
    this.#head = 0;
  }

  /** Serves the line until it is empty, or the connection's window, the socket or this turn's share is exhausted. */
  run(): void {
    this.#wakeReads();
    if (this.#running || this.#isWaitingForSlice || this.#line.length === this.#head) return;
    const session = this.#session;
    this.#running = true;
    // Each window that the client opens leads here.
    const startMs = this.#clock.monotonic();
    const isShared = this.#shared !== undefined && startMs - this.#shared.askedMs < latelyMs;
    const bytesMax = Math.min(turnBytes, this.#slicer.meter.bytesPerStep);
    const share = isShared ? bytesMax - this.#sentBytes : bytesMax;
    let budget = share;
    while (this.#head < this.#line.length && session.sendWindow > 0 && budget > 0 && this.#maySend) {
      const stream = this.#line[this.#head++];
      stream.listed = false;
      if (!stream.closed) {
        budget -= this.#sendSlice(stream, Math.min(budget, sliceBytes));
        this.line(stream);
      }
      if (this.#head > compactAt) {
        this.#line.splice(0, this.#head);
        this.#head = 0;
      }
      this.#isLate = this.#clock.monotonic() - startMs >= runMsMax;
    }
    if (this.#head > 0 && this.#head === this.#line.length) {
      this.#line.length = 0;
      this.#head = 0;
    }
    this.#sentBytes += share - budget;
    if (this.#sentBytes > 0 || this.#isLate) this.#runNextTurn();
    this.#running = false;
    this.#wakeReads();
  }

  #wakeReads(): void {
    if (this.#session.sendWindow > 0 && !this.#session.output.blocked) this.backlog.wake();
  }

  get #maySend(): boolean {
    return !this.#isLate && !this.#session.output.blocked;
  }

  #runNextTurn(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#clock.nextTurn(() => {
      this.#scheduled = false;
      this.#sentBytes = 0;
      this.#isLate = false;
      if (this.#line.length === this.#head) return;
      this.#isWaitingForSlice = true;
      this.#slicer.start("response sending", this.#runAsSlice(), () => undefined);
    });
  }

  /** Backlogged connections share the slicer's budget, however many there are. */
  *#runAsSlice(): Steps<void> {
    this.#isWaitingForSlice = false;
    this.run();
    if (this.#slicer.meter.spendBytes(this.#sentBytes)) yield;
  }

  /** Sends up to `most` bytes of a stream's queue; returns how many. */
  #sendSlice(stream: Http2Stream, most: number): number {
    const session = this.#session;
    let sent = 0;
    while (stream.queuedBytes > 0 && sent < most) {
      const windows = Math.min(session.sendWindow, stream.sendWindow);
      const size = Math.min(stream.queuedBytes, session.peer.maxFrameSize, windows, most - sent);
      if (size <= 0) break;
      session.beginData(stream, size, false);
      this.#takeQueued(stream, size);
      sent += size;
      // `onQueueEmpty` may queue the next piece of a long answer.
      if (stream.queuedBytes === 0) stream.onQueueEmpty();
    }
    return sent;
  }

  /** Moves `size` bytes from the head of a stream's queue to the output. */
  #takeQueued(stream: Http2Stream, size: number): void {
    const { output } = this.#session;
    const queue = stream.queue!;
    let left = size;
    while (left > 0) {
      const piece = queue[stream.queueHead];
      const take = Math.min(left, piece.length - stream.queueOffset);
      output.bytes.set(piece.subarray(stream.queueOffset, stream.queueOffset + take), output.position);
      output.position += take;
      stream.queueOffset += take;
      left -= take;
      if (stream.queueOffset === piece.length) {
        this.#shared?.budget.release(piece);
        queue[stream.queueHead++] = emptyBytes;
        stream.queueOffset = 0;
      }
    }
    stream.queuedBytes -= size;
    this.queuedBytes -= size;
    stream.progressBytes += size;
    if (stream.queueHead === queue.length) {
      stream.queue = undefined;
      stream.queueHead = 0;
    } else if (stream.queueHead > compactAt) {
      queue.splice(0, stream.queueHead);
      stream.queueHead = 0;
    }
  }
}
