/** Measures how long a call waits for the memory of its response. A call that never waits allocates nothing and reads no clock. */
import type { Clock } from "../platform/clock.ts";

/** A wait lasts until the call's next reservation or its end, because a handler reserves again or responds after a grant. */
export class MemoryWait {
  #endedMs = 0;
  /** When the current wait began, on the monotonic clock. */
  #sinceMs: number | undefined;

  /** Records the result of a reservation. @returns `isGranted`. */
  static note(
    call: { memoryWait: MemoryWait | undefined },
    isGranted: boolean,
    clock: Pick<Clock, "monotonic">,
  ): boolean {
    if (isGranted && call.memoryWait === undefined) return true;
    const wait = (call.memoryWait ??= new MemoryWait());
    const nowMs = clock.monotonic();
    wait.#endedMs = wait.totalMs(nowMs);
    wait.#sinceMs = isGranted ? undefined : nowMs;
    return isGranted;
  }

  totalMs(nowMs: number): number {
    return this.#endedMs + (nowMs - (this.#sinceMs ?? nowMs));
  }
}
