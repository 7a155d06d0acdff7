/** Returns memory when load ends. V8 collects garbage only while it allocates, so an idle process would keep its peak heap. */
import type { Clock } from "../platform/clock.ts";

const checkIntervalMs = 5000;
/** A process is idle below this share of one core. */
const idleCpuShare = 0.1;
/** A collection is not worth its CPU time for less. */
const worthwhileBytes = 16 << 20;
/** While idle, a large heap is collected this often, because clients that leave slowly cause no load. */
const repeatMs = 120_000;

export interface IdleReleaseParts {
  readonly clock: Clock;
  readonly cpuMs: () => number;
  /** Memory that a collection could return: the heap and buffers. */
  readonly heldBytes: () => number;
  readonly release: () => Promise<void>;
}

export function releaseWhenIdle({ clock, cpuMs, heldBytes, release }: IdleReleaseParts): void {
  const initialBytes = heldBytes();
  let dueMs = 0;
  const schedule = (): void => {
    const startCpuMs = cpuMs();
    clock.setTimer(() => void check(cpuMs() - startCpuMs).then(schedule), checkIntervalMs);
  };
  const check = async (usedCpuMs: number): Promise<void> => {
    if (usedCpuMs > idleCpuShare * checkIntervalMs) dueMs = 0;
    else if (clock.monotonic() >= dueMs && heldBytes() - initialBytes > worthwhileBytes) {
      const before = heldBytes();
      await release();
      // Freeing objects leaves sparse pages, which the next collection compacts.
      if (before - heldBytes() < worthwhileBytes) dueMs = clock.monotonic() + repeatMs;
    }
  };
  schedule();
}
