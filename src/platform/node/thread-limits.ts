/** The heap limits of the I/O threads, which keep almost no objects. */
import type { ResourceLimits } from "node:worker_threads";

/**
 * In Node.js 26.15, a new heap can take a page of up to 32 MiB that another heap has freed, and all of it counts against
 * the limit. Exceeding the limit while the thread starts aborts the process.
 */
export const ioThreadLimits: ResourceLimits = {
  maxYoungGenerationSizeMb: 1,
  maxOldGenerationSizeMb: 64,
  stackSizeMb: 1,
};
