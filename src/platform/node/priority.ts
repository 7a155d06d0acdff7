/**
 * The loop's place among all that want a processor. Every request waits for this one thread, and a heartbeat that comes late costs
 * a cluster its leader. So it comes before other programs where the system allows that, and before the threads that collect
 * garbage and compile: on a machine of two cores these would hold it up for tens of milliseconds.
 */
import { readdirSync } from "node:fs";
import { getPriority, setPriority } from "node:os";

const FIRST = -10;
const OTHERS = 0;

/** To be called early: threads that are started later have the loop's priority. */
export function comeFirst(): void {
  // Elsewhere a priority is that of the whole process.
  if (process.platform !== "linux") return;
  const given = getPriority();
  // Respect a priority that the operator lowered with `nice`.
  if (given > 0) return;
  const others = otherThreads();
  if (given === 0 && !trySetPriority(0, FIRST)) return;
  for (const id of others) trySetPriority(id, OTHERS);
}

/** None where there is no /proc. */
function otherThreads(): number[] {
  try {
    return readdirSync("/proc/self/task")
      .map(Number)
      .filter((id) => id !== process.pid);
  } catch {
    return [];
  }
}

/** @returns false when that is not allowed, or the thread has ended. */
function trySetPriority(thread: number, priority: number): boolean {
  try {
    setPriority(thread, priority);
    return true;
  } catch {
    return false;
  }
}
