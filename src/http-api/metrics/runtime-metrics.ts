/**
 * Process and runtime metrics. `process_*` have their standard meaning. `go_*` exist because dashboards and tools expect
 * them, and hold the closest Node.js equivalent.
 */
import { constants, PerformanceObserver } from "node:perf_hooks";
import { availableParallelism } from "node:os";
import { getHeapStatistics } from "node:v8";
import type { Disk } from "../../platform/disk.ts";
import { processMetrics } from "../../platform/node/process-metrics.ts";
import type { MetricsRegistry } from "./registry.ts";

/** Number of recent pauses to keep, as in Go. */
const pausesMax = 256;

/** Durations of garbage collections since the start. */
class CollectionTimes {
  count = 0;
  seconds = 0;
  readonly #lastPauses: number[] = [];
  lastAt = 0;
  readonly #observer: PerformanceObserver;

  constructor() {
    this.#observer = new PerformanceObserver((list) => {
      for (const { duration, startTime, detail } of list.getEntries() as PerformanceEntryWithKind[]) {
        this.#lastPauses[this.count++ % pausesMax] = duration / 1000;
        this.seconds += duration / 1000;
        if (detail?.kind === constants.NODE_PERFORMANCE_GC_MAJOR) this.lastAt = startTime / 1000;
      }
    });
    this.#observer.observe({ entryTypes: ["gc"] });
  }

  /** Quantiles of the recent pauses, in seconds. */
  quantiles(): Map<string, number> {
    const sorted = [...this.#lastPauses].sort((one, other) => one - other);
    const at = (quantile: number): number => sorted[Math.floor((sorted.length - 1) * quantile)] ?? 0;
    return new Map([0, 0.25, 0.5, 0.75, 1].map((quantile) => [String(quantile), at(quantile)]));
  }
}

interface PerformanceEntryWithKind {
  readonly duration: number;
  readonly startTime: number;
  readonly detail?: { readonly kind?: number };
}

/** @param startedAt - process start time, in Unix milliseconds. */
export function registerRuntimeMetrics(registry: MetricsRegistry, disk: Disk, startedAt: number): void {
  registerProcessMetrics(registry, disk, startedAt);
  registerHeapMetrics(registry, startedAt);
  registry.histogram(
    "quorate_event_loop_delay_seconds",
    "Event loop delay, sampled every 20 ms, or every 100 ms while idle.",
    () => processMetrics.eventLoopDelay,
  );
  registry.counter(
    "quorate_log_lines_dropped_total",
    "Log lines dropped because an output was too slow or failed.",
    () => processMetrics.droppedLogLines,
  );
  registry.gauge(
    "quorate_memory_limit_bytes",
    "The limit from which the memory budget is derived; 0 without a limit.",
    () => processMetrics.memoryLimitBytes,
  );
  registry.gauge(
    "quorate_memory_anonymous_bytes",
    "Resident memory without the file pages, which the kernel can reclaim. Only on Linux.",
    () => {
      const kibibytes = /^RssAnon:\s+(\d+) kB$/m.exec(readProc(disk, "/proc/self/status"))?.[1];
      return kibibytes === undefined ? [] : [{ value: Number(kibibytes) * 1024 }];
    },
  );
}

function registerProcessMetrics(registry: MetricsRegistry, disk: Disk, startedAt: number): void {
  const limits = readLimits(disk);
  registry.counter("process_cpu_seconds_total", "Total user and system CPU time spent in seconds.", () => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1e6;
  });
  registry.gauge("process_resident_memory_bytes", "Resident memory size in bytes.", () => process.memoryUsage.rss());
  registry.gauge("process_virtual_memory_bytes", "Virtual memory size in bytes.", () => virtualMemory(disk));
  registry.gauge(
    "process_virtual_memory_max_bytes",
    "Maximum amount of virtual memory available in bytes.",
    () => limits.addressSpace,
  );
  registry.gauge(
    "process_start_time_seconds",
    "Start time of the process since unix epoch in seconds.",
    () => startedAt / 1000,
  );
  registry.gauge("process_open_fds", "Number of open file descriptors.", () => openDescriptors(disk));
  registry.gauge("process_max_fds", "Maximum number of open file descriptors.", () => limits.openFiles);
  registry.counter(
    "process_network_receive_bytes_total",
    "Number of bytes received by the process over the network.",
    () => networkBytes(disk, receivedColumn),
  );
  registry.counter(
    "process_network_transmit_bytes_total",
    "Number of bytes sent by the process over the network.",
    () => networkBytes(disk, sentColumn),
  );
  registry.gauge("os_fd_used", "The number of used file descriptors.", () => openDescriptors(disk));
  registry.gauge("os_fd_limit", "The file descriptor limit.", () => limits.openFiles);
}

function registerHeapMetrics(registry: MetricsRegistry, startedAt: number): void {
  const collections = new CollectionTimes();
  registry.summary("go_gc_duration_seconds", "Duration of garbage collector pauses.", () => ({
    quantiles: collections.quantiles(),
    sum: collections.seconds,
    count: collections.count,
  }));
  const gauges: Readonly<Record<string, readonly [help: string, read: () => number]>> = {
    go_goroutines: ["Approximation: Node.js has one event loop and no goroutines.", () => 1],
    go_threads: ["Number of OS threads in the process.", () => threadCount],
    go_sched_gomaxprocs_threads: ["Number of CPUs available to the process.", () => availableParallelism()],
    go_gc_gogc_percent: ["Always -1 (off): Node.js has no GOGC setting.", () => -1],
    go_gc_gomemlimit_bytes: ["Heap size limit.", () => getHeapStatistics().heap_size_limit],
    go_memstats_alloc_bytes: ["Bytes of heap objects.", () => getHeapStatistics().used_heap_size],
    go_memstats_heap_alloc_bytes: ["Bytes of heap objects.", () => getHeapStatistics().used_heap_size],
    go_memstats_heap_inuse_bytes: ["Bytes of heap in use.", () => getHeapStatistics().total_physical_size],
    go_memstats_heap_sys_bytes: ["Bytes of heap obtained from the system.", () => getHeapStatistics().total_heap_size],
    go_memstats_heap_idle_bytes: [
      "Bytes of heap that are allocated but unused.",
      () => getHeapStatistics().total_available_size,
    ],
    go_memstats_sys_bytes: ["Bytes obtained from the system.", () => process.memoryUsage.rss()],
    go_memstats_next_gc_bytes: ["Heap size limit.", () => getHeapStatistics().heap_size_limit],
    go_memstats_other_sys_bytes: [
      "Bytes outside the JavaScript heap, such as buffers.",
      () => process.memoryUsage().external,
    ],
    go_memstats_last_gc_time_seconds: [
      "Unix time of the last full garbage collection.",
      () => (collections.lastAt === 0 ? 0 : startedAt / 1000 + collections.lastAt),
    ],
  };
  for (const [name, [help, read]] of Object.entries(gauges)) registry.gauge(name, help, read);
  registry.gauge("go_info", "The runtime.", () => [{ labels: { version: `node${process.versions.node}` }, value: 1 }]);
  let allocated = 0;
  registry.counter(
    "go_memstats_alloc_bytes_total",
    "Approximation: the largest heap size observed, because V8 does not count total allocations.",
    () => {
      allocated = Math.max(allocated, getHeapStatistics().used_heap_size);
      return allocated;
    },
  );
  for (const name of unmeasuredGauges) registry.gauge(name, "Not measured in Node.js.", () => 0);
  for (const name of unmeasuredCounters) registry.counter(name, "Not measured in Node.js.", () => 0);
}

/** Specific to Go's allocator. Exported as zero because tools query these names. */
const unmeasuredGauges = [
  "go_memstats_buck_hash_sys_bytes",
  "go_memstats_gc_sys_bytes",
  "go_memstats_heap_objects",
  "go_memstats_heap_released_bytes",
  "go_memstats_mcache_inuse_bytes",
  "go_memstats_mcache_sys_bytes",
  "go_memstats_mspan_inuse_bytes",
  "go_memstats_mspan_sys_bytes",
  "go_memstats_stack_inuse_bytes",
  "go_memstats_stack_sys_bytes",
];
const unmeasuredCounters = ["go_memstats_frees_total", "go_memstats_mallocs_total"];

/** The event loop and the four threads of libuv's pool. */
const threadCount = 5;

/** Number of open file descriptors; 0 without /proc. */
export function openDescriptors(disk: Disk): number {
  try {
    return disk.list("/proc/self/fd").length;
  } catch {
    return 0; // Only Linux has /proc.
  }
}

export function openFileLimit(disk: Disk): number {
  return readLimits(disk).openFiles;
}

function readLimits(disk: Disk): { openFiles: number; addressSpace: number } {
  const text = readProc(disk, "/proc/self/limits");
  const soft = (name: string): number => {
    const found = new RegExp(`^${name}\\s+(\\S+)`, "m").exec(text)?.[1];
    return found === undefined || found === "unlimited" ? -1 : Number(found);
  };
  return { openFiles: soft("Max open files"), addressSpace: soft("Max address space") };
}

/** Columns of /proc/net/dev after the name of the interface. */
const receivedColumn = 0;
const sentColumn = 8;

function networkBytes(disk: Disk, column: number): number {
  let total = 0;
  for (const match of readProc(disk, "/proc/self/net/dev").matchAll(/^\s*\S+:\s*(.*)$/gm)) {
    total += Number(match[1].trim().split(/\s+/)[column]);
  }
  return total;
}

function virtualMemory(disk: Disk): number {
  return Number(readProc(disk, "/proc/self/stat").split(") ")[1]?.split(" ")[20] ?? 0);
}

function readProc(disk: Disk, path: string): string {
  try {
    const file = disk.open(path, "read");
    try {
      const target = Buffer.alloc(8192);
      return target.toString("latin1", 0, file.readSync(target, 0));
    } finally {
      file.close();
    }
  } catch {
    return ""; // Only Linux has /proc.
  }
}
