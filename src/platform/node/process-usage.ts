/** CPU time and memory of this process. */
import { readFileSync } from "node:fs";

export function processUsage(): { cpuMs: number; cpuWaitMs: number | undefined; residentBytes: number } {
  const { user, system } = process.cpuUsage();
  return { cpuMs: (user + system) / 1000, cpuWaitMs: runQueueWaitMs(), residentBytes: process.memoryUsage.rss() };
}

/** How long the main thread has been runnable without a CPU. See Documentation/scheduler/sched-stats.rst in Linux. */
function runQueueWaitMs(): number | undefined {
  try {
    const nanoseconds = Number(readFileSync("/proc/self/schedstat", "latin1").split(" ")[1]);
    return Number.isFinite(nanoseconds) ? nanoseconds / 1e6 : undefined;
  } catch {
    return undefined; // Not Linux, or a kernel without scheduler statistics.
  }
}
