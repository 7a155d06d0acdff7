/**
 * Limits the number of open accepted connections. Files and sockets share the process's descriptor limit, so without a
 * reserve, idle clients could prevent the member from opening its next WAL segment.
 *
 * @see etcd server/embed/etcd.go, `reservedInternalFDNum` and `LimitListener`. Go's listener leaves the client in the
 *   kernel's queue; here it is closed immediately, so that a client library tries its next endpoint.
 */
import { assert } from "../base/assert.ts";

/** Rejections are reported again once usage has fallen below this fraction of the limit. */
const rearmShare = 0.9;

export class ConnectionLimiter {
  readonly #max: number;
  readonly #onFull: () => void;
  /** Invariant: 0 <= taken <= max. */
  #taken = 0;
  #isReported = false;

  /** @param onFull - called for the first connection that is rejected, and again only after usage has fallen. */
  constructor(max: number, onFull: () => void) {
    assert(max > 0, "the connection limit is positive");
    this.#max = max;
    this.#onFull = onFull;
  }

  get taken(): number {
    return this.#taken;
  }

  /** Returns false at the limit. Otherwise the caller must call {@link free} once. */
  take(): boolean {
    if (this.#taken < this.#max) {
      this.#taken++;
      return true;
    }
    if (!this.#isReported) {
      this.#isReported = true;
      this.#onFull();
    }
    return false;
  }

  free(): void {
    assert(this.#taken > 0, "a connection is released once");
    this.#taken--;
    if (this.#taken < this.#max * rearmShare) this.#isReported = false;
  }
}
