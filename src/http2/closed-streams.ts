/**
 * Recently closed streams. A frame for a closed stream is a protocol violation, unless this endpoint reset the stream:
 * frames that were already in flight are then ignored (RFC 9113 section 5.1).
 */

/** Number of closed streams that are tracked. */
const capacity = 128;

export class ClosedStreams {
  /** Ring buffer of stream identifiers, negated if this endpoint reset the stream. */
  readonly #ring = new Int32Array(capacity);
  #next = 0;

  add(id: number, wasResetLocally: boolean): void {
    this.#ring[this.#next] = wasResetLocally ? -id : id;
    this.#next = (this.#next + 1) % capacity;
  }

  wasResetLocally(id: number): boolean {
    return this.#ring.includes(-id);
  }

  /** The stream closed without a reset by this endpoint. */
  wasClosed(id: number): boolean {
    return this.#ring.includes(id);
  }
}
