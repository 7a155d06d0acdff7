/**
 * The responses queued on one connection, and the reads that wait for that backlog to drain. A client that requests
 * more than its connection can carry thus delays only itself, instead of filling the client budget until its streams
 * are evicted.
 */
import type { Steps } from "../base/steps.ts";
import type { Slicer } from "../platform/slicer.ts";
import { pressureShare } from "./client-budget.ts";

const highWaterBytesMax = 16 * 1024 * 1024;

interface CountedStream {
  listedBytes: number;
  listedHeldBytes: number;
}

export class ConnectionBacklog {
  /** Queued in streams whose own window is open. A stream that the peer does not read adds nothing. */
  bytes = 0;
  /** Held by paced responses, whether their window is open or not. */
  #heldBytes = 0;
  /** Above this the client budget evicts stalled streams, so reads never wait for those indefinitely. */
  readonly #heldBytesMax: number;
  readonly #slicer: Slicer;
  readonly #highWaterBytes: number;
  readonly #waiters = new Map<CountedStream, () => void>();
  #isWaking = false;

  constructor(slicer: Slicer, budgetBytes = Infinity) {
    this.#slicer = slicer;
    this.#highWaterBytes = Math.min(highWaterBytesMax, budgetBytes / 4);
    this.#heldBytesMax = budgetBytes * pressureShare;
  }

  /** While true, unsynced watch streams wait. They stop earlier than reads, so that catching up does not delay reads. */
  get isAboveHighWater(): boolean {
    return this.bytes > this.#highWaterBytes;
  }

  get #isFull(): boolean {
    return this.bytes > 2 * this.#highWaterBytes || this.#heldBytes > this.#heldBytesMax;
  }

  /** Sets a stream's part of the backlog. */
  count(stream: CountedStream, bytes: number, heldBytes: number): void {
    this.#heldBytes += heldBytes - stream.listedHeldBytes;
    stream.listedHeldBytes = heldBytes;
    this.bytes += bytes - stream.listedBytes;
    stream.listedBytes = bytes;
  }

  /**
   * Retries the waiting reads if there is capacity. Call it only while the connection accepts data: otherwise the reads of
   * a frozen client would replace each response that is evicted.
   */
  wake(): void {
    if (this.#waiters.size === 0 || this.#isWaking || this.#isFull) return;
    this.#isWaking = true;
    this.#slicer.defer("response sending", this.#wake(), () => undefined);
  }

  /** @returns false if there is capacity now. Otherwise `retry` is called when there is, unless the stream closes first. */
  wait(stream: CountedStream, retry: () => void): boolean {
    if (this.#isFull) this.#waiters.set(stream, retry);
    return this.#isFull;
  }

  remove(stream: CountedStream): void {
    if (this.#waiters.size > 0) this.#waiters.delete(stream);
    this.count(stream, 0, 0);
  }

  /** Wakes one read per step, so that its response is counted before the next is woken. */
  *#wake(): Steps<void> {
    for (const [stream, retry] of this.#waiters) {
      if (this.#isFull) break;
      this.#waiters.delete(stream);
      retry();
      this.#slicer.meter.charge(1);
      yield;
    }
    this.#isWaking = false;
  }
}
