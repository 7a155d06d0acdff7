/**
 * Keeps proposals queued for a few event loop iterations after the process was paused. Its sockets may then hold requests whose
 * clients have long since closed the connection. Node.js reports that end some iterations after the request.
 */

/** A cycle runs at least once per heartbeat interval. This much more is a pause. */
const PAUSE_MS_MIN = 200;
const HELD_CYCLES = 8;

export class PauseGuard {
  readonly #gapMsMax: number;
  #cycleMs = Infinity;
  #cyclesLeft = 0;

  constructor(heartbeatIntervalMs: number) {
    this.#gapMsMax = heartbeatIntervalMs + PAUSE_MS_MIN;
  }

  /** Call once per cycle. If it returns true, the caller schedules another. */
  holds(nowMs: number): boolean {
    // Not while it holds, or a member whose iterations all take that long would never propose.
    if (this.#cyclesLeft > 0) this.#cyclesLeft--;
    else if (nowMs - this.#cycleMs > this.#gapMsMax) this.#cyclesLeft = HELD_CYCLES;
    this.#cycleMs = nowMs;
    return this.#cyclesLeft > 0;
  }
}
