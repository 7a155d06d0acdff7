/** Preloaded into each process of a soak run. Makes the process old, and responds to each IPC message with a {@link ProbeResult}. */
import { createRequire } from "node:module";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { getHeapSpaceStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { isMainThread } from "node:worker_threads";
import { OldCounters } from "../../sim/age/old-counters.ts";
import { age, oldCountersMax } from "./age.ts";

/** In bytes and milliseconds. `heap`, `buffers` and `native` are the parts of the live memory. */
export interface ProbeResult {
  /** JavaScript objects, without compiled code. */
  readonly heap: number;
  readonly buffers: number;
  /** What Node.js, OpenSSL and V8 have allocated with malloc, without the buffers. */
  readonly native: number;
  /** The part of `native` in C++ arrays of 16 KiB or more, which are mostly the buffers of TLS sockets. */
  readonly arrays: number;
  readonly delayP99: number;
  readonly delayMax: number;
  readonly requestSequence: number;
  readonly streamId: number;
  readonly monotonicMs: number;
}

function advanceMonotonicClock(byMs: number): void {
  const now = performance.now.bind(performance);
  Object.defineProperties(performance, {
    now: { value: () => now() + byMs },
    timeOrigin: { value: performance.timeOrigin - byMs },
  });
}

function install(addonPath: string): void {
  const counters = new OldCounters();
  counters.install(age, oldCountersMax);
  advanceMonotonicClock(age.monotonicMs);
  const malloc = createRequire(import.meta.url)(addonPath) as Record<"inUse" | "inLargeArrays", () => number>;
  setFlagsFromString("--expose-gc");
  const collect = runInNewContext("gc") as () => void;
  const delay = monitorEventLoopDelay({ resolution: 10 });
  delay.enable();
  process.on("message", () => {
    const delays = { delayP99: delay.percentile(99) / 1e6, delayMax: delay.max / 1e6 };
    collect();
    // Another thread frees the dead buffers. The second collection waits for it.
    collect();
    const buffers = process.memoryUsage().arrayBuffers;
    const native = malloc.inUse() - buffers;
    const arrays = malloc.inLargeArrays();
    const heap = getHeapSpaceStatistics()
      .filter((space) => !/code|trusted/.test(space.space_name))
      .reduce((sum, space) => sum + space.space_used_size, 0);
    delay.reset();
    const result: ProbeResult = {
      heap,
      buffers,
      native,
      arrays,
      ...delays,
      ...counters.reached,
      monotonicMs: performance.now(),
    };
    process.send?.(result);
  });
  process.channel?.unref();
}

const addon = process.env["QUORATE_SOAK_ADDON"];
if (isMainThread && addon !== undefined) install(addon);
