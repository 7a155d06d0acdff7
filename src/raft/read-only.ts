/**
 * ReadIndex requests that wait for confirmation of leadership. A quorum of heartbeat responses with a request's context
 * confirms that request and all older ones. Mirrors etcd-io/raft read_only.go.
 */
import { assert, verify } from "../base/assert.ts";
import { emptyBytes, latin1Of } from "../base/bytes.ts";
import type { Message } from "../wire/raft/types.ts";

/** Maximum number of pending reads. Further requests are dropped and their senders retry. etcd sends one per member. */
export const PENDING_READS_MAX = 4096;

/** A confirmed read: once `index` is applied, the request `context` may be served from the state machine. */
export interface ReadState {
  readonly index: number;
  /** The unique context that the application passed with its request. */
  readonly context: Uint8Array;
}

export interface PendingRead {
  /** The `ReadIndex` message; its one entry holds the context. */
  readonly request: Message;
  /** The commit index when the request arrived. */
  readonly index: number;
  /** The members that have acknowledged. All values are true; the map has the shape of a vote tally. */
  readonly acks: Map<bigint, boolean>;
}

export class ReadOnly {
  /** In arrival order, keyed by the context's bytes. */
  readonly #pending = new Map<string, PendingRead>();

  /** Adds a request unless its context is already pending. Returns false if the queue is full. */
  add(index: number, request: Message): boolean {
    const key = latin1Of(contextOf(request));
    if (this.#pending.has(key)) return true;
    if (this.#pending.size >= PENDING_READS_MAX) return false;
    this.#pending.set(key, { request, index, acks: new Map() });
    verify(this.#checkOrder);
    return true;
  }

  readonly #checkOrder = (): void => {
    let last = 0;
    for (const { index } of this.#pending.values()) {
      assert(index >= last, "the indexes of pending reads must not decrease");
      last = index;
    }
  };

  /**
   * Records a heartbeat response from `id`. Returns the acknowledgements so far, or `undefined` for an unknown context.
   */
  acknowledge(id: bigint, context: Uint8Array): ReadonlyMap<bigint, boolean> | undefined {
    const acks = this.#pending.get(latin1Of(context))?.acks;
    acks?.set(id, true);
    return acks;
  }

  /** Removes and returns the request with this context and all older ones, oldest first. */
  advance(context: Uint8Array): PendingRead[] {
    const last = latin1Of(context);
    if (!this.#pending.has(last)) return [];
    const confirmed: PendingRead[] = [];
    for (const [key, read] of this.#pending) {
      confirmed.push(read);
      this.#pending.delete(key);
      if (key === last) break;
    }
    return confirmed;
  }

  /** The context of the newest request, or empty bytes: heartbeats carry it, in case the first ones were lost. */
  lastContext(): Uint8Array {
    let last: Uint8Array = emptyBytes;
    for (const read of this.#pending.values()) last = contextOf(read.request);
    return last;
  }
}

/** The context in a `ReadIndex` message. */
export function contextOf(request: Message): Uint8Array {
  return request.entries[0].data;
}
