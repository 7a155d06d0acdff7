/**
 * Detects a slow-drip (Slowloris) sender: too slow ever to finish a message, but active enough to avoid the idle
 * timeout.
 */
import { dripBytesMin, dripTimeoutMs } from "./limits.ts";

export class DripDetector {
  #sinceMs = 0;
  #bytes = 0;

  /** The sender has completed a message, or is not expected to send now. */
  reset(nowMs: number): void {
    this.#sinceMs = nowMs;
    this.#bytes = 0;
  }

  received(bytes: number, nowMs: number): void {
    this.#bytes += bytes;
    if (this.#bytes >= dripBytesMin) this.reset(nowMs);
  }

  isDripping(nowMs: number): boolean {
    return nowMs - this.#sinceMs > dripTimeoutMs;
  }
}
