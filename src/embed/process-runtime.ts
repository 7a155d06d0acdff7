/** Per-process setup for a server or proxy: the heap budget and the stall monitor. */
import { totalmem } from "node:os";
import { bufferPool } from "../base/buffer-pool.ts";
import type { Logger } from "../platform/logger.ts";
import { NodeClock } from "../platform/node/clock.ts";
import {
  bufferCollector,
  heapCeilingBytes,
  heldBytes,
  limitHeap,
  onCollection,
  releaseGarbage,
} from "../platform/node/heap.ts";
import { processMetrics } from "../platform/node/process-metrics.ts";
import { limitTlsBuffers } from "../platform/node/tls-buffers.ts";
import type { Platform } from "../platform/platform.ts";
import { slicerOf } from "../platform/slicer.ts";
import { memoryBudget } from "../server/contract/memory-budget.ts";
import { releaseWhenIdle } from "./idle-release.ts";
import type { MemoryLimit } from "./settings/memory-limit.ts";
import { StallMonitor } from "./stall-monitor.ts";

const bufferCheckMs = 20;
/** With a smaller allowance for garbage, buffers are also checked during work that the stall monitor does not see. */
const bufferCheckBelowBytes = 32 << 20;
/**
 * A small buffer keeps its whole pool alive, and the client budget charges only the buffer. With the 64 KiB pools of
 * Node.js 26, each event in the queue of a stalled watcher could hold that much.
 */
const bufferPoolBytes = 8 << 10;
const backgroundClock = new NodeClock(true);

function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

export function applyMemoryLimit(limit: MemoryLimit, log: Logger): void {
  const budget = memoryBudget(limit.bytes);
  for (const warning of limit.warnings) log.warn(warning);
  processMetrics.memoryLimitBytes = limit.bytes ?? 0;
  limitHeap(budget);
  limitTlsBuffers(limit.bytes);
  bufferPool.idleBytesMax = budget.pooledBytes;
  Buffer.poolSize = bufferPoolBytes;
  if (budget.garbageBytes < bufferCheckBelowBytes) {
    backgroundClock.setTicker(bufferCollector(budget.garbageBytes / 2), bufferCheckMs);
  }
  releaseWhenIdle({ clock: backgroundClock, cpuMs, heldBytes, release: releaseGarbage });
}

export function logMemoryBudget({ bytes, source }: MemoryLimit, log: Logger): void {
  const budget = memoryBudget(bytes, totalmem());
  const parts = Object.entries({ ...budget, heapCeilingBytes: heapCeilingBytes() });
  const fields = parts.map(([name, size]) => [name.replace(/[A-Z]/g, "-$&").toLowerCase(), size] as const);
  log.info("memory budget", { source, "limit-bytes": bytes, ...Object.fromEntries(fields) });
}

/** The caller starts it once the synchronous part of startup is over. */
export function createStallMonitor(platform: Platform, limit: MemoryLimit): StallMonitor {
  const log = platform.log.withCaller("embed/stall-monitor.ts");
  const histogram = processMetrics.eventLoopDelay;
  const afterWork = bufferCollector(memoryBudget(limit.bytes).garbageBytes / 4);
  const monitor = new StallMonitor({ clock: platform.clock, log, histogram, cpuMs, afterWork });
  slicerOf(platform.clock).onStep = (operation, durationMs) => monitor.recordStep(operation, durationMs);
  onCollection(({ startTime, duration }) => monitor.recordCollection(startTime, duration));
  return monitor;
}
