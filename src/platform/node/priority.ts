/**
 * Raises the scheduling priority of the event loop's thread. Every request depends on it, and a late heartbeat can
 * cause an election. Where permitted, it gets priority over other programs and over V8's garbage collection and
 * compiler threads, which can delay it by tens of milliseconds on two cores.
 */
import { readdirSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { filterMayKill, probeFilter } from "./system-call-filter.ts";

const EVENT_LOOP_PRIORITY = -10;
const OTHER_THREADS_PRIORITY = 0;

/** Call early: threads that start later inherit the event loop's priority. */
export function raiseEventLoopPriority(): void {
  // Only Linux has per-thread priorities.
  if (process.platform !== "linux") return;
  const current = getPriority();
  // Respect a priority that the operator lowered with `nice`.
  if (current > 0) return;
  // Other threads and the backup processes would inherit a raised priority.
  if (current < 0) probeFilter("setpriority");
  const others = otherThreads();
  if (current === 0 && !trySetPriority(0, EVENT_LOOP_PRIORITY)) return;
  for (const id of others) trySetPriority(id, OTHER_THREADS_PRIORITY);
}

/** Empty without /proc. */
function otherThreads(): number[] {
  try {
    return readdirSync("/proc/self/task")
      .map(Number)
      .filter((id) => id !== process.pid);
  } catch {
    return [];
  }
}

/** @returns false if that is not permitted or the thread has exited. */
export function trySetPriority(thread: number, priority: number): boolean {
  if (filterMayKill("setpriority")) return false;
  try {
    setPriority(thread, priority);
    return true;
  } catch {
    return false;
  }
}
