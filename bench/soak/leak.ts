/** Decides whether a part of a process's live memory grows with the operations that the cluster serves. */
import { median } from "../quantiles.ts";
import type { ProbeResult } from "./probe.ts";
import { trendOf } from "./trend.ts";

interface MemorySample {
  /** Since the start of the run. */
  readonly operations: number;
  readonly bytes: number;
}

export type LiveSample = Pick<ProbeResult, "heap" | "buffers" | "native" | "arrays"> & Pick<MemorySample, "operations">;

/** The figures are in bytes per operation. */
export interface Growth {
  readonly growth: number;
  readonly noise: number;
  readonly limit: number;
  readonly isLeak: boolean;
}

export const periods = 8;
/** With eight periods, random noise exceeds this once in 800 fits. */
const standardErrors = 5;
/** V8's compiler still allocates this much after a short warm-up. From about a million operations on, it has no effect. */
const allowedBytes = 2 ** 20;
/**
 * How far the native memory of a member with peers moves without a leak. It changes in steps of about 1 MiB when a peer is killed
 * or catches up, because a TLS socket keeps its largest send buffer until it closes. A level lasts for many samples, so the error
 * of the fit misses this noise. Measured on Node.js 26: 19 to 24 MiB in two hours with 35 kills, and 21 to 27 MiB in 22 minutes
 * with 52 kills on a saturated machine.
 */
const peerNoiseBytes = 6 * 2 ** 20;
/** The same without the large arrays, which hold those buffers: the range of the periods' minima in `overloaded-run.json`. */
const peerNoiseWithoutArraysBytes = 1.5 * 2 ** 20;
/** A line that is fitted to values within a range rises by at most this multiple of the range. */
const risePerRange = 1.5;

/** @param samples - after the warm-up; at least one for each period. */
export function growthByPart(samples: readonly LiveSample[], hasPeers: boolean): Record<string, Growth> {
  const of = (bytesOf: (sample: LiveSample) => number, knownNoiseBytes = 0): Growth =>
    growthOf(
      samples.map((sample) => ({ operations: sample.operations, bytes: bytesOf(sample) })),
      knownNoiseBytes,
    );
  const managed = { heap: of(({ heap }) => heap), buffers: of(({ buffers }) => buffers) };
  if (!hasPeers) return { ...managed, native: of(({ native }) => native) };
  return {
    ...managed,
    native: of(({ native }) => native, peerNoiseBytes),
    "native without arrays": of(({ native, arrays }) => native - arrays, peerNoiseWithoutArraysBytes),
  };
}

/**
 * Fits a line to the lowest sample of each period, because work in flight only adds memory, and because neighbouring samples
 * are correlated, which would understate the noise.
 *
 * @param knownNoiseBytes - how far the level is known to move without a leak.
 */
function growthOf(samples: readonly MemorySample[], knownNoiseBytes: number): Growth {
  const startOf = (period: number): number => Math.floor((period * samples.length) / periods);
  const lowest = Array.from({ length: periods }, (_, period) =>
    samples.slice(startOf(period), startOf(period + 1)).reduce((one, other) => (other.bytes < one.bytes ? other : one)),
  );
  const { slope, error } = trendOf(lowest.map(({ operations, bytes }) => ({ at: operations, value: bytes })));
  const span = samples[samples.length - 1].operations - samples[0].operations;
  // Growth in steps inflates the error of the fit, but not the usual change between two samples.
  const change = median(samples.slice(1).map(({ bytes }, at) => Math.abs(bytes - samples[at].bytes)));
  const noise = Math.max(standardErrors * Math.min(error, change / span), (risePerRange * knownNoiseBytes) / span);
  const limit = Math.max(1, allowedBytes / span);
  return { growth: slope, noise, limit, isLeak: slope >= Math.max(limit, noise) };
}
