/**
 * Writes the response messages of one exchange as JSON: in order, in slices, and no faster than the client reads.
 *
 * Some clients parse each HTTP chunk of a stream, or each WebSocket frame, as one message, and both start with their length. So that
 * the text of a large message is never held whole, the message is converted twice: the first pass only measures it.
 */
import type { Steps } from "../../base/steps.ts";
import type { Slicer } from "../../platform/slicer.ts";
import type { MessageType } from "../../wire/message-type.ts";
import { JsonEncoder } from "./json-encode.ts";

/** Protobuf bytes converted without a pause. */
export const jsonSliceBytes = 16 * 1024;
const bytesPerUnit = 32;

export interface ResponseSink {
  /** @returns false to stop the writer until {@link ResponseWriter.drained}. */
  write(text: string): boolean;
  /** The next writes, of this many bytes in total, are one message. */
  measured(bytes: number): void;
  /** Everything is written and the client accepts more, after {@link ResponseWriter.push} returned false. */
  ready(): void;
}

/** The text around a message. */
export type Envelope = readonly [before: string, after: string];

export class ResponseWriter {
  readonly #slicer: Slicer;
  readonly #sink: ResponseSink;
  /** Chunks of messages, and actions between them; consumed from `#head`. */
  #queue: (Uint8Array | (() => void))[] = [];
  #head = 0;
  #queuedBytes = 0;
  /** The part of the first chunk that is written. */
  #takenBytes = 0;
  #encoder: JsonEncoder | undefined;
  #before = "";
  #after = "";
  /** The length of the text so far, during a measuring pass. */
  #measuredBytes: number | undefined;
  /** The chunks being pushed belong to a measuring pass, and so do not count as queued. */
  #queuesMeasuring = false;
  #isBlocked = false;
  #isRunning = false;
  #isClosed = false;

  constructor(slicer: Slicer, sink: ResponseSink) {
    this.#slicer = slicer;
    this.#sink = sink;
  }

  get queuedBytes(): number {
    return this.#queuedBytes;
  }

  /** A chunk stays in memory until all of it is written. */
  get heldBytes(): number {
    return this.#queuedBytes + this.#takenBytes;
  }

  /** Whether the text written so far ends inside a message. */
  get isInMessage(): boolean {
    return this.#measuredBytes === undefined && this.#encoder?.isComplete === false;
  }

  /**
   * Starts a message whose `size` bytes follow through {@link push}.
   *
   * @param isMeasuring - nothing is written, and the same message follows again.
   */
  begin(type: MessageType, size: number, envelope: Envelope, isMeasuring: boolean): void {
    this.#queuesMeasuring = isMeasuring;
    this.afterWrites(() => {
      if (this.#measuredBytes !== undefined) this.#sink.measured(this.#measuredBytes);
      this.#measuredBytes = isMeasuring ? 0 : undefined;
      this.#encoder = new JsonEncoder(type, size);
      [this.#before, this.#after] = envelope;
    });
  }

  /** @param chunk - owned by the writer until written. @returns false if the producer must wait for `ready`. */
  push(chunk: Uint8Array): boolean {
    if (this.#isClosed) return false;
    if (!this.#isRunning && !this.#isBlocked && chunk.length <= jsonSliceBytes) {
      this.#slicer.meter.charge(chunk.length / bytesPerUnit);
      this.#write(chunk);
      return !this.#isBlocked;
    }
    this.#queue.push(chunk);
    if (!this.#queuesMeasuring) this.#queuedBytes += chunk.length;
    this.#schedule();
    return false;
  }

  afterWrites(action: () => void): void {
    if (this.#head < this.#queue.length) this.#queue.push(action);
    else if (!this.#isClosed) action();
  }

  /** The client accepts more. */
  drained(): void {
    this.#isBlocked = false;
    this.#schedule();
  }

  /** Discards the queue. */
  close(): void {
    this.#isClosed = true;
    this.#queue = [];
    this.#head = this.#queuedBytes = this.#takenBytes = 0;
  }

  #schedule(): void {
    if (this.#isRunning || this.#isBlocked) return;
    this.#isRunning = true;
    this.#slicer.defer("JSON encoding", this.#run(), () => (this.#isRunning = false));
  }

  *#run(): Steps<void> {
    while (!this.#isBlocked && !this.#isClosed) {
      if (this.#head === this.#queue.length) this.#sink.ready();
      if (this.#head === this.#queue.length) return;
      const next = this.#take();
      if (typeof next === "function") next();
      else this.#write(next);
      if (this.#slicer.meter.spend(1 + next.length / bytesPerUnit)) yield;
    }
  }

  #take(): Uint8Array | (() => void) {
    let next = this.#queue[this.#head];
    const takenBytes = this.#takenBytes;
    this.#takenBytes = 0;
    if (typeof next !== "function" && next.length > jsonSliceBytes) {
      if (this.#measuredBytes === undefined) this.#takenBytes = takenBytes + jsonSliceBytes;
      this.#queue[this.#head] = next.subarray(jsonSliceBytes);
      next = next.subarray(0, jsonSliceBytes);
    } else if (++this.#head * 2 >= this.#queue.length) {
      this.#queue = this.#queue.slice(this.#head);
      this.#head = 0;
    }
    if (typeof next !== "function" && this.#measuredBytes === undefined) this.#queuedBytes -= next.length;
    return next;
  }

  #write(chunk: Uint8Array): void {
    const encoder = this.#encoder!;
    const text = this.#before + encoder.push(chunk) + (encoder.isComplete ? this.#after : "");
    this.#before = "";
    if (this.#measuredBytes !== undefined) this.#measuredBytes += Buffer.byteLength(text);
    else if (text !== "") this.#isBlocked = !this.#sink.write(text);
  }
}
