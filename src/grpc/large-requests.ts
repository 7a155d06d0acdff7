/**
 * Flow control for the requests of one connection that exceed a stream's window. A client interleaves its streams, so a
 * burst of them would fill the client budget before the first is complete. They get the rest of their window a few at a
 * time, in order. Smaller requests and other connections never wait for them.
 */
import type { Http2Stream } from "../http2/stream.ts";

const KiB = 1024;

/** At least 512 incomplete requests fit in a member's client budget. */
export function streamWindowFor(budgetBytes: number): number {
  return Math.min(Math.max(Math.floor(budgetBytes / 2048), 64 * KiB), 256 * KiB);
}

export class LargeRequests {
  readonly #streamWindow: number;
  readonly #bytesMax: number;
  /** With their sizes. */
  readonly #waiting = new Map<Http2Stream, number>();
  readonly #receiving = new Map<Http2Stream, number>();
  #receivingBytes = 0;

  constructor(streamWindow: number, budgetBytes: number) {
    this.#streamWindow = streamWindow;
    this.#bytesMax = budgetBytes / 16;
  }

  /** Call whenever a request is incomplete. @param size - including its prefix. */
  add(stream: Http2Stream, size: number): void {
    if (size <= this.#streamWindow || this.#receiving.has(stream) || this.#waiting.has(stream)) return;
    stream.session.withhold(stream, size);
    this.#waiting.set(stream, size);
    this.#grant();
  }

  /** Call when a request is complete, or its call has ended. */
  remove(stream: Http2Stream): void {
    if (this.#receiving.size === 0) return;
    this.#waiting.delete(stream);
    this.#receivingBytes -= this.#receiving.get(stream) ?? 0;
    if (this.#receiving.delete(stream)) this.#grant();
  }

  #grant(): void {
    for (const [stream, size] of this.#waiting) {
      if (this.#receivingBytes >= this.#bytesMax) return;
      this.#waiting.delete(stream);
      this.#receiving.set(stream, size);
      this.#receivingBytes += size;
      stream.session.grant(stream, size);
    }
  }
}
