/**
 * Encodes WatchResponse messages as a header followed by the encoded events.
 *
 * Watchers of one range get the same events. API servers open one stream per watch, so most watchers also have the same
 * watch ID, and their responses are byte-identical. The last response is cached, and is framed for sharing when a
 * second watcher needs it.
 */
import { joinBytes } from "../../../base/bytes.ts";
import type { StreamCall } from "../../../grpc/calls.ts";
import { SharedMessage, sharedMessageMax } from "../../../grpc/shared-message.ts";
import { sharedChunkBytesMin } from "../../../client-budget/client-budget.ts";
import { sizeOfEvents } from "../../../mvcc/watch/watch-stream.ts";
import { encodeWatchResponseHead } from "../../../wire/hot/watch.ts";
import type { ServiceContext } from "../service-context.ts";

const noEvents: readonly Uint8Array[] = [];

export class WatchResponses {
  readonly #context: ServiceContext;
  #events = noEvents;
  #watchId = -1n;
  /** The encoded header, followed by the events. */
  #parts = noEvents;
  #size = 0;
  #shared: SharedMessage | undefined;
  /** Caches long lists of small events as one buffer. */
  readonly #joined = new WeakMap<readonly Uint8Array[], Uint8Array>();

  constructor(context: ServiceContext) {
    this.#context = context;
  }

  /** @param events - the encoded events of `revision`. The caller must not modify them afterwards. */
  send(call: StreamCall, watchId: bigint, revision: number, events: readonly Uint8Array[]): void {
    if (events !== this.#events || watchId !== this.#watchId) {
      this.#encode(watchId, revision, events);
    } else if (this.#size <= sharedMessageMax) {
      this.#shared ??= new SharedMessage(this.#parts, this.#size);
      call.sendShared(this.#shared);
      return;
    }
    const hasSmallEvents = this.#size > sharedMessageMax && this.#size < events.length * sharedChunkBytesMin;
    call.sendParts(hasSmallEvents ? [this.#parts[0], this.#join(events)] : this.#parts, this.#size);
  }

  /** Joins the events into one buffer. Small buffers have an object each, and the client budget charges them once per watcher. */
  #join(events: readonly Uint8Array[]): Uint8Array {
    const joined = this.#joined.get(events) ?? joinBytes(events, sizeOfEvents(events));
    this.#joined.set(events, joined);
    return joined;
  }

  #encode(watchId: bigint, revision: number, events: readonly Uint8Array[]): void {
    const head = encodeWatchResponseHead(
      { watchId, created: false, canceled: false, compactRevision: 0, cancelReason: "", fragment: false, events },
      this.#context.header(revision),
    );
    this.#events = events;
    this.#watchId = watchId;
    this.#parts = [head, ...events];
    this.#shared = undefined;
    this.#size = head.length + sizeOfEvents(events);
  }
}
