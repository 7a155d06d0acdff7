/**
 * After a pause of the process, its sockets may hold requests whose clients have long since closed the connection. Node.js reports
 * that end some event loop iterations after the request, and accepts one connection per iteration. For a while, each proposal
 * therefore stays queued for a few cycles.
 */

/** A cycle runs at least once per heartbeat interval. This much more is a pause. */
const PAUSE_MS_MIN = 200;
const GUARDED_MS = 2_000;
const HELD_CYCLES = 5;

export class PauseGuard {
  readonly #gapMsMax: number;
  #cycleMs = Infinity;
  #guardedUntilMs = -Infinity;
  /** The start times of the last guarded cycles, oldest first. */
  readonly #cyclesMs: number[] = [];

  constructor(heartbeatIntervalMs: number) {
    this.#gapMsMax = heartbeatIntervalMs + PAUSE_MS_MIN;
  }

  /** Call once per cycle. @returns the time after which a proposal is too recent to be submitted; usually Infinity. */
  beginCycle(nowMs: number): number {
    const cyclesMs = this.#cyclesMs;
    if (nowMs - this.#cycleMs > this.#gapMsMax) this.#guardedUntilMs = nowMs + GUARDED_MS;
    this.#cycleMs = nowMs;
    if (nowMs >= this.#guardedUntilMs) return Infinity;
    if (cyclesMs.push(nowMs) > HELD_CYCLES + 1) cyclesMs.shift();
    return cyclesMs.length > HELD_CYCLES ? cyclesMs[0] : -Infinity;
  }
}
