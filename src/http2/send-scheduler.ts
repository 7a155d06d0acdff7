/**
 * Sends the data that could not be sent immediately because a window was exhausted, the socket was full, or the message
 * was large. Streams with queued data and an open stream window are served round-robin, one slice each. A connection
 * sends at most {@link iterationBytes} of queued data per event loop iteration, so a large response does not delay
 * other clients. If all its queued streams belong to one identity, it sends only in the turns of that identity.
 */
import type { Steps } from "../base/steps.ts";
import type { Clock } from "../platform/clock.ts";
import { emptyBytes } from "../base/bytes.ts";
import { type Job, sendingOperation, type Share, type Slicer, slicerOf } from "../platform/slicer.ts";
import type { ClientBudget } from "../client-budget/client-budget.ts";
import { sliceBytes } from "./limits.ts";
import type { Http2Session } from "./session.ts";
import type { Http2Stream } from "./stream.ts";

/**
 * Maximum queued bytes that one connection sends per event loop iteration. It applies per run if no request has arrived
 * recently.
 */
const iterationBytes = 128 * 1024;
const recentRequestMs = 10;
/** A long response is produced while it is sent, which may take more time than its bytes suggest. */
const runMsMax = 2;
/** Output is charged only once it is flushed, and one callback may complete many responses. */
const unflushedBytesMax = 256 * 1024;
/** Above this part of the client budget, responses do not wait for turns: more of them could cause evictions. */
const waitingShareMax = 1 / 4;
const backlogBytesMax = 16 * 1024 * 1024;
/** A queue is compacted when it starts with this many served entries. */
const compactAt = 1024;

/** What the sessions of one server share. */
export interface SharedSending {
  readonly budget: ClientBudget;
  /** When the last request arrived, on the monotonic clock. */
  lastRequestMs: number;
}

export class SendScheduler {
  /** Bytes queued in all streams of the session. */
  queuedBytes = 0;
  /** The part in streams whose own window is open. A stream that the peer does not read adds nothing. */
  #backlogBytes = 0;
  readonly #session: Http2Session;
  readonly #clock: Clock;
  readonly #slicer: Slicer;
  readonly #shared: SharedSending | undefined;
  /** The round-robin queue of streams, served from `#head` on. */
  #ready: Http2Stream[] = [];
  #head = 0;
  #scheduled = false;
  /** A run has used up the time or the output allowed in this iteration. */
  #isExhausted = false;
  #running = false;
  #isWaitingForSlice = false;
  #slice: Job | undefined;
  /** The share that all streams in `#ready` have. */
  #commonShare: Share | undefined;
  /** Bytes sent in this event loop iteration. */
  #sentBytes = 0;

  constructor(session: Http2Session, clock: Clock, shared: SharedSending | undefined) {
    this.#session = session;
    this.#clock = clock;
    this.#slicer = slicerOf(clock);
    this.#shared = shared;
  }

  /** While true, a watch stream gets one response at a time. */
  get isBacklogged(): boolean {
    return this.#backlogBytes > Math.min(backlogBytesMax, (this.#shared?.budget.limitBytes ?? Infinity) / 4);
  }

  /** Appends a chunk to the stream's send queue, which takes ownership of it. */
  enqueue(stream: Http2Stream, chunk: Uint8Array): void {
    if (stream.queue === undefined) stream.queue = [chunk];
    else stream.queue.push(chunk);
    stream.queuedBytes += chunk.length;
    this.queuedBytes += chunk.length;
    this.#shared?.budget.retain(chunk);
  }

  /** Updates the backlog, and adds the stream to the round-robin queue if it has data and an open window. */
  schedule(stream: Http2Stream): void {
    // A chunk stays in memory until all of it is sent, and a paced response holds the value from which it is cut.
    const heldBytes = stream.queuedBytes > 0 ? stream.heldBytes : 0;
    const bytes = stream.sendWindow > 0 ? stream.queuedBytes + stream.queueOffset + heldBytes : 0;
    this.#countBacklog(stream, bytes);
    if (stream.listed || stream.listedBytes === 0) return;
    stream.listed = true;
    if (this.#ready.length === this.#head) this.#commonShare = stream.share;
    else if (stream.share !== this.#commonShare) this.#stopSharing();
    this.#ready.push(stream);
  }

  #countBacklog(stream: Http2Stream, bytes: number): void {
    this.#backlogBytes += bytes - stream.listedBytes;
    stream.listedBytes = bytes;
  }

  /** A watch or a keep-alive must not wait for the turn of the responses next to it. */
  #stopSharing(): void {
    if (this.#isWaitingForSlice && this.#commonShare?.isContended === true) {
      this.#slice?.cancel();
      this.#isWaitingForSlice = false;
      this.#runNextIteration();
    }
    this.#commonShare = undefined;
  }

  get #share(): Share | undefined {
    const budget = this.#shared?.budget;
    return budget !== undefined && budget.bytes > budget.limitBytes * waitingShareMax ? undefined : this.#commonShare;
  }

  /** Drops the send queue of a closing stream. */
  drop(stream: Http2Stream): void {
    this.#countBacklog(stream, 0);
    this.queuedBytes -= stream.queuedBytes;
    const { queue } = stream;
    if (queue === undefined) return;
    for (let index = stream.queueHead; index < queue.length; index++) this.#shared?.budget.release(queue[index]);
    stream.queuedBytes = stream.queueHead = stream.queueOffset = 0;
    stream.queue = undefined;
  }

  clear(): void {
    this.#ready = [];
    this.#head = 0;
  }

  /** Serves streams until none is ready, or the connection window, the socket or this iteration's allowance is exhausted. */
  run(): void {
    if (this.#running || this.#isWaitingForSlice || this.#ready.length === this.#head) return;
    if (!this.#slicer.hasTurn(this.#share)) return this.#requestSlice();
    const session = this.#session;
    this.#running = true;
    // Runs for every WINDOW_UPDATE, so the allowance must be tracked across runs.
    const startMs = this.#clock.monotonic();
    const isShared = this.#shared !== undefined && startMs - this.#shared.lastRequestMs < recentRequestMs;
    const bytesMax = Math.min(iterationBytes, this.#slicer.meter.bytesPerStep);
    const allowance = isShared ? bytesMax - this.#sentBytes : bytesMax;
    let budget = allowance;
    while (this.#head < this.#ready.length && session.sendWindow > 0 && budget > 0 && this.#maySend) {
      const stream = this.#ready[this.#head++];
      stream.listed = false;
      if (!stream.closed) {
        budget -= this.#sendSlice(stream, Math.min(budget, sliceBytes));
        this.schedule(stream);
      }
      if (this.#head > compactAt) {
        this.#ready.splice(0, this.#head);
        this.#head = 0;
      }
      this.#isExhausted =
        this.#clock.monotonic() - startMs >= runMsMax || session.output.unflushedBytes > unflushedBytesMax;
    }
    if (this.#head > 0 && this.#head === this.#ready.length) {
      this.#ready.length = 0;
      this.#head = 0;
    }
    this.#sentBytes += allowance - budget;
    this.#slicer.chargeShare(this.#commonShare, (allowance - budget) / bytesMax);
    if (this.#sentBytes > 0 || this.#isExhausted) this.#runNextIteration();
    this.#running = false;
  }

  get #maySend(): boolean {
    return !this.#isExhausted && !this.#session.output.blocked;
  }

  #runNextIteration(): void {
    if (this.#scheduled) return;
    this.#scheduled = true;
    this.#clock.nextIteration(() => {
      this.#scheduled = false;
      this.#sentBytes = 0;
      this.#isExhausted = false;
      if (this.#ready.length > this.#head && !this.#isWaitingForSlice) this.#requestSlice();
    });
  }

  #requestSlice(): void {
    this.#isWaitingForSlice = true;
    this.#slice = this.#slicer.start(sendingOperation, this.#runAsSlice(), () => undefined, undefined, this.#share);
  }

  /** Backlogged connections share the slicer's budget, however many there are. */
  *#runAsSlice(): Steps<void> {
    this.#isWaitingForSlice = false;
    this.run();
    if (this.#slicer.meter.spendBytes(this.#sentBytes)) yield;
  }

  /** Sends up to `maxBytes` of a stream's queue and returns the number of bytes sent. */
  #sendSlice(stream: Http2Stream, maxBytes: number): number {
    const session = this.#session;
    let sent = 0;
    while (stream.queuedBytes > 0 && sent < maxBytes) {
      const windows = Math.min(session.sendWindow, stream.sendWindow);
      const size = Math.min(stream.queuedBytes, session.peer.maxFrameSize, windows, maxBytes - sent);
      if (size <= 0) break;
      session.beginData(stream, size, false);
      this.#takeQueued(stream, size);
      sent += size;
      // `onQueueEmpty` may queue the next chunk of a large response.
      if (stream.queuedBytes === 0) stream.onQueueEmpty();
    }
    return sent;
  }

  /** Moves `size` bytes from the head of a stream's queue to the output. */
  #takeQueued(stream: Http2Stream, size: number): void {
    const { output } = this.#session;
    const queue = stream.queue!;
    let remaining = size;
    while (remaining > 0) {
      const chunk = queue[stream.queueHead];
      const take = Math.min(remaining, chunk.length - stream.queueOffset);
      output.bytes.set(chunk.subarray(stream.queueOffset, stream.queueOffset + take), output.position);
      output.position += take;
      stream.queueOffset += take;
      remaining -= take;
      if (stream.queueOffset === chunk.length) {
        this.#shared?.budget.release(chunk);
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
