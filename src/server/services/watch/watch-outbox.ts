/**
 * Sends the events of large revisions on one watch stream, in slices and no faster than the client reads. Later responses of
 * the stream wait here, because gRPC messages cannot interleave.
 */
import { assert } from "../../../base/assert.ts";
import type { Steps } from "../../../base/steps.ts";
import { Wait, type Waits } from "../../../base/waits.ts";
import type { StreamCall } from "../../../grpc/calls.ts";
import type { RetainedRevision } from "../../../mvcc/history-hold.ts";
import type { StoredEvents } from "../../../mvcc/watch/stored-events.ts";
import type { WatchContext, WatchJob } from "../../../mvcc/watch/watched-store.ts";
import type { PacedReader, PinnedViews } from "../pinned-views.ts";

const chunkBytes = 32 * 1024;
/** What {@link WatchOutbox.waitingBytes} counts for a retained revision, and for each watcher that waits for one. */
const revisionBytes = 8 * 1024;
const largeResponseBytes = 4;

export interface LargeResponse {
  /** The outbox takes over one reference to `events.revision`. */
  readonly events: StoredEvents;
  /** The size of the events in each message. */
  readonly sizes: readonly number[];
  readonly head: (isLast: boolean) => Uint8Array;
}

/** Sends one response. After each chunk it yields whether the call accepts more. */
type Sender = Generator<boolean | Wait, void, undefined>;

export class WatchOutbox implements PacedReader {
  waitingBytes = 0;
  readonly #call: StreamCall;
  readonly #context: WatchContext;
  readonly #pinnedViews: PinnedViews;
  readonly #onIdle: () => void;
  #waiting: (LargeResponse | readonly Uint8Array[])[] = [];
  /** The number of unsent responses for each revision. The outbox holds one reference to each. */
  readonly #revisions = new Map<RetainedRevision, number>();
  #sender: Sender | undefined;
  /** The events that are waiting for the disk. */
  #reading: Iterator<unknown, void> | undefined;
  #job: WatchJob | undefined;
  /** Set while the outbox is busy. */
  #endReading: (() => void) | undefined;
  #chargedBytes = 0;
  #hasMemory = false;
  #isClosed = false;

  constructor(call: StreamCall, context: WatchContext, pinnedViews: PinnedViews, onIdle: () => void) {
    this.#call = call;
    this.#context = context;
    this.#pinnedViews = pinnedViews;
    this.#onIdle = onIdle;
  }

  /** Whether responses must go through {@link enqueue}. */
  get isBusy(): boolean {
    return this.#sender !== undefined;
  }

  get isPinned(): boolean {
    for (const revision of this.#revisions.keys()) if (revision.isPinned) return true;
    return false;
  }

  /** Requires {@link isBusy}. @param parts - the parts of one message. */
  enqueue(parts: readonly Uint8Array[]): void {
    this.#waiting.push(parts);
    this.waitingBytes += sizeOf(parts);
    this.#charge();
  }

  sendLarge(response: LargeResponse): void {
    const { revision } = response.events;
    if (this.#isClosed) return revision.release();
    const earlier = this.#revisions.get(revision) ?? 0;
    if (earlier > 0) revision.release();
    this.#revisions.set(revision, earlier + 1);
    this.waitingBytes += earlier > 0 ? largeResponseBytes : revisionBytes;
    this.#waiting.push(response);
    if (this.isBusy) return;
    this.#sender = this.#sendWaiting();
    this.#endReading = this.#pinnedViews.add(this.#call, this);
    const start = (): void => {
      this.#hasMemory = true;
      this.resume();
    };
    // A chunk has whole events, and each stream encodes its own.
    const { encodedBytes, encoderBytes, length } = response.events;
    const eventBytes = Math.ceil(encodedBytes / Math.max(length, 1));
    if (this.#call.reserve(chunkBytes + eventBytes + encoderBytes * (this.#call.chunkPasses ?? 1), start)) start();
  }

  /** Call when the stream accepts more data. */
  resume(): void {
    if (this.isBusy && this.#hasMemory) this.#job ??= this.#context.defer("watch response", this.#run());
  }

  close(): void {
    this.#isClosed = true;
    this.#job?.cancel();
    this.#reading?.return?.();
    this.#endReading?.();
    this.#sender = undefined;
    this.#waiting = [];
    for (const revision of this.#revisions.keys()) revision.release();
    this.#revisions.clear();
  }

  *#run(): Steps<void> {
    for (;;) {
      const { done, value: acceptsMore } = this.#sender!.next();
      this.#charge();
      if (this.#isClosed) return;
      if (done === true) {
        this.#sender = this.#job = undefined;
        this.#hasMemory = false;
        this.#call.unreserve();
        this.#endReading?.();
        return this.#onIdle();
      }
      if (acceptsMore instanceof Wait) yield acceptsMore;
      else if (!acceptsMore) {
        this.#job = undefined;
        return;
      } else if (this.#context.meter.spend()) yield;
    }
  }

  *#sendWaiting(): Sender {
    while (this.#waiting.length > 0) {
      for (const response of this.#waiting.splice(0)) {
        if ("events" in response) {
          yield* this.#sendChunks(response);
          // Any change of its charge may evict the call, which releases the revisions.
          if (this.#isClosed) return;
          this.#sent(response.events.revision);
        } else {
          const size = sizeOf(response);
          this.waitingBytes -= size;
          this.#context.meter.charge(response.length);
          yield this.#call.sendParts(response, size);
        }
      }
    }
  }

  *#sendChunks({ events, sizes, head }: LargeResponse): Sender {
    const passes = Array.from({ length: this.#call.chunkPasses ?? 1 }, () => events.encode());
    const heldBytes = passes.length * events.encoderBytes;
    this.#call.hold(heldBytes);
    for (const [index, size] of sizes.entries()) {
      const first = head(index === sizes.length - 1);
      for (const encoded of passes) {
        this.#call.beginChunks(first.length + size);
        yield this.#call.sendChunk(first);
        for (let left = size; left > 0;) {
          const chunk = yield* this.#nextChunk(encoded, Math.min(left, chunkBytes));
          left -= chunk.length;
          yield this.#call.sendChunk(chunk);
        }
      }
    }
    this.#call.hold(-heldBytes);
  }

  /** Returns whole events, up to and including the event that reaches `targetBytes`. */
  *#nextChunk(encoded: Iterator<Uint8Array | Wait, void>, targetBytes: number): Waits<Uint8Array> {
    const { meter } = this.#context;
    const parts: Uint8Array[] = [];
    let size = 0;
    while (size < targetBytes && parts.length < meter.unitsPerStep) {
      const event = encoded.next();
      assert(event.done !== true, "stored events have the measured size");
      if (event.value instanceof Wait) {
        this.#reading = encoded;
        yield event.value;
        this.#reading = undefined;
        continue;
      }
      parts.push(event.value);
      size += event.value.length;
    }
    meter.charge(parts.length + (size >>> 10));
    return Buffer.concat(parts, size);
  }

  #sent(revision: RetainedRevision): void {
    const left = this.#revisions.get(revision)! - 1;
    this.waitingBytes -= left > 0 ? largeResponseBytes : revisionBytes;
    if (left > 0) return void this.#revisions.set(revision, left);
    this.#revisions.delete(revision);
    revision.release();
  }

  #charge(): void {
    const change = this.waitingBytes - this.#chargedBytes;
    this.#chargedBytes += change;
    this.#call.hold(change);
  }
}

function sizeOf(parts: readonly Uint8Array[]): number {
  return parts.reduce((size, part) => size + part.length, 0);
}
