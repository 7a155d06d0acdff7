/**
 * Converts V8's profiles of this process for `go tool pprof`. As in Go, the heap is sampled from the start, and each
 * sampled allocation is kept with its stack until it is collected. The CPU is sampled on request.
 */
import type { HeapProfiler, Profiler as V8Profiler, Session } from "node:inspector";
import type { Clock, Timer } from "../../platform/clock.ts";
import { ProfileEncoder, type CallFrame } from "./profile-encoder.ts";

/** Bytes between two sampled allocations: Go's `MemProfileRate`. */
const heapSampleBytes = 512 * 1024;
/** The sampling interval of an allocation profile, which runs for only a few seconds. */
const allocationSampleBytes = 16 * 1024;
/** CPU sampling interval. Go samples every 10 ms; V8 handles 1 ms well. */
const cpuSampleMicros = 1000;

/** Another profile is in progress. */
export class ProfilerBusyError extends Error {
  override readonly name = "ProfilerBusyError";
}

export class Profiler {
  readonly #session: Session;
  readonly #clock: Clock;
  readonly #startedAt: number;
  #isSamplingCpu = false;
  /** The heap sampler is recording an allocation profile, so it has no data on live objects. */
  #isSamplingAllocations = false;

  private constructor(session: Session, clock: Clock) {
    this.#session = session;
    this.#clock = clock;
    this.#startedAt = clock.monotonic();
    session.connect();
    this.#sampleHeap();
    session.post("Profiler.enable");
    session.post("Profiler.setSamplingInterval", { interval: cpuSampleMicros });
  }

  /** Starts sampling the heap. */
  static async start(clock: Clock): Promise<Profiler> {
    // Imported lazily, because most members run without `--enable-pprof`.
    const inspector = await import("node:inspector");
    return new Profiler(new inspector.Session(), clock);
  }

  /**
   * Live heap objects by allocation site.
   *
   * @throws {ProfilerBusyError} during an allocation profile.
   */
  heap(): Uint8Array {
    if (this.#isSamplingAllocations) throw new ProfilerBusyError("allocations are being sampled");
    const durationMs = this.#clock.monotonic() - this.#startedAt;
    return this.#heapProfile("inuse_space", heapSampleBytes, durationMs);
  }

  /**
   * Samples all allocations for the given time or until `signal`, including collected ones. V8 has one sampler, so the
   * heap profile restarts afterward.
   *
   * @throws {ProfilerBusyError} while another one is in progress.
   */
  async allocations(durationMs: number, signal: AbortSignal): Promise<Uint8Array> {
    if (this.#isSamplingAllocations) throw new ProfilerBusyError("allocations are being sampled");
    this.#isSamplingAllocations = true;
    const startMs = this.#clock.monotonic();
    this.#session.post("HeapProfiler.stopSampling");
    this.#session.post("HeapProfiler.startSampling", { samplingInterval: allocationSampleBytes, ...withCollected });
    await this.#sleep(durationMs, signal);
    const profile = this.#heapProfile("alloc_space", allocationSampleBytes, this.#clock.monotonic() - startMs);
    this.#session.post("HeapProfiler.stopSampling");
    this.#sampleHeap();
    this.#isSamplingAllocations = false;
    return profile;
  }

  /**
   * Samples the CPU for the given time or until `signal` aborts.
   *
   * @throws {ProfilerBusyError} while another one is in progress.
   */
  async cpu(durationMs: number, signal: AbortSignal): Promise<Uint8Array> {
    if (this.#isSamplingCpu) throw new ProfilerBusyError("cpu profiling already in use");
    this.#isSamplingCpu = true;
    const startMs = this.#clock.monotonic();
    this.#session.post("Profiler.start");
    await this.#sleep(durationMs, signal);
    let profile: V8Profiler.Profile | undefined;
    this.#session.post("Profiler.stop", (error, result) => {
      if (error !== null) throw error;
      profile = result.profile;
    });
    this.#isSamplingCpu = false;
    const encoder = new ProfileEncoder({
      values: [
        { type: "samples", unit: "count" },
        { type: "cpu", unit: "nanoseconds" },
      ],
      period: { type: "cpu", unit: "nanoseconds", every: cpuSampleMicros * 1000 },
      takenAt: this.#clock.now(),
      durationMs: this.#clock.monotonic() - startMs,
    });
    if (profile !== undefined) addCpu(encoder, profile);
    return encoder.finish();
  }

  #sampleHeap(): void {
    this.#session.post("HeapProfiler.startSampling", { samplingInterval: heapSampleBytes });
  }

  #heapProfile(type: "inuse_space" | "alloc_space", every: number, durationMs: number): Uint8Array {
    let profile: HeapProfile | undefined;
    this.#session.post("HeapProfiler.getSamplingProfile", (error, result) => {
      if (error !== null) throw error;
      profile = result.profile as HeapProfiler.SamplingHeapProfile & HeapProfile;
    });
    const encoder = new ProfileEncoder({
      values: [
        { type: "samples", unit: "count" },
        { type, unit: "bytes" },
      ],
      period: { type: "space", unit: "bytes", every },
      takenAt: this.#clock.now(),
      durationMs,
    });
    if (profile !== undefined) addHeap(encoder, profile);
    return encoder.finish();
  }

  #sleep(durationMs: number, signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const timer: Timer = this.#clock.setTimer(resolve, durationMs);
      signal.addEventListener("abort", () => {
        timer.cancel();
        resolve();
      });
    });
  }
}

/** Includes objects that have already been collected. Node's types omit these options. */
const withCollected = { includeObjectsCollectedByMajorGC: true, includeObjectsCollectedByMinorGC: true };

/** The heap profile, including the fields that Node's types omit. */
interface HeapProfile {
  readonly head: HeapNode;
  readonly samples: readonly { readonly nodeId: number; readonly size: number }[];
}

interface HeapNode {
  readonly id: number;
  readonly callFrame: CallFrame;
  readonly children: readonly HeapNode[];
}

function addHeap(encoder: ProfileEncoder, { head, samples }: HeapProfile): void {
  const sizes = new Map<number, { count: number; bytes: number }>();
  for (const { nodeId, size } of samples) {
    const known = sizes.get(nodeId) ?? { count: 0, bytes: 0 };
    sizes.set(nodeId, { count: known.count + 1, bytes: known.bytes + size });
  }
  const visit = (node: HeapNode, callers: readonly CallFrame[]): void => {
    const stack = node === head ? [] : [node.callFrame, ...callers];
    const own = sizes.get(node.id);
    if (own !== undefined) encoder.sample(stack.length === 0 ? [node.callFrame] : stack, [own.count, own.bytes]);
    for (const child of node.children) visit(child, stack);
  };
  visit(head, []);
}

interface CpuNode {
  readonly frame: CallFrame;
  readonly parent: number | undefined;
  count: number;
  micros: number;
}

function addCpu(encoder: ProfileEncoder, { nodes, samples = [], timeDeltas = [] }: V8Profiler.Profile): void {
  const parents = new Map<number, number>();
  for (const { id, children = [] } of nodes) for (const child of children) parents.set(child, id);
  const byId = new Map<number, CpuNode>();
  for (const { id, callFrame } of nodes) {
    byId.set(id, { frame: callFrame, parent: parents.get(id), count: 0, micros: 0 });
  }
  for (const [index, id] of samples.entries()) {
    const node = byId.get(id);
    if (node === undefined) continue;
    node.count++;
    // The time until the next sample is attributed to this sample's node.
    node.micros += Math.max(0, timeDeltas[index + 1] ?? cpuSampleMicros);
  }
  for (const node of byId.values()) {
    // Idle time is not CPU time.
    if (node.count === 0 || node.frame.functionName === "(idle)") continue;
    const stack: CallFrame[] = [];
    for (
      let at: CpuNode | undefined = node;
      at !== undefined;
      at = at.parent === undefined ? undefined : byId.get(at.parent)
    ) {
      if (at.frame.functionName !== "(root)") stack.push(at.frame);
    }
    encoder.sample(stack.length === 0 ? [node.frame] : stack, [node.count, node.micros * 1000]);
  }
}
