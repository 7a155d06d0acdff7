/**
 * Growth rates of the data and its largest prefixes, by linear regression over recent samples.
 *
 * Live data uses the last five minutes, so that new growth shows quickly. History drops at every compaction and forms a
 * sawtooth, so it uses 15 minutes, over which the fitted line is nearly level.
 *
 * A fitted line keeps rising after a burst has ended or has been cleaned up, so a rate never exceeds the most recent one.
 */
import { asBuffer } from "../../base/bytes.ts";
import type { PrefixUsage, Usage, UsageReport } from "../../mvcc/usage/usage.ts";

const liveWindowMs = 300_000;
/** Samples retained per prefix: 15 minutes at one sample every ten seconds. */
const samplesMax = 90;
/** Minimum time span; over a shorter one, a single large write would appear as growth. */
const spanMinMs = 30_000;
const recentMs = 60_000;
/** A drop by this fraction between two samples is a cleanup. */
const cleanupShare = 0.1;
/** Maximum number of tracked prefixes, 1.5 KiB each. */
const seriesMax = 256;

/** Indexed by sample number modulo {@link samplesMax}; NaN where the prefix was not among the largest. */
class Series {
  readonly live = new Float64Array(samplesMax).fill(NaN);
  readonly history = new Float64Array(samplesMax).fill(NaN);
  lastSample = 0;

  set(at: number, { liveBytes, historyBytes }: Pick<Usage, "liveBytes" | "historyBytes">): void {
    this.live[at] = liveBytes;
    this.history[at] = historyBytes;
  }
}

const absent = { liveBytes: NaN, historyBytes: NaN };

export class Growth {
  readonly #times = new Float64Array(samplesMax);
  readonly #total = new Series();
  readonly #prefixes = new Map<string, Series>();
  #samples = 0;
  #nowMs = 0;

  /** Records a sample taken at the monotonic time `nowMs`. */
  record(nowMs: number, { total, prefixes, main }: UsageReport): void {
    const sample = this.#samples++;
    const at = sample % samplesMax;
    this.#nowMs = nowMs;
    this.#times[at] = nowMs;
    this.#total.set(at, total);
    for (const [name, series] of this.#prefixes) {
      series.set(at, absent);
      if (sample - series.lastSample >= samplesMax) this.#prefixes.delete(name);
    }
    const named = (main === undefined ? prefixes : [...prefixes, main]).map((usage) => ({
      name: nameOf(usage),
      usage,
    }));
    // Process tracked prefixes first, so that new ones evict only prefixes that are no longer reported.
    named.sort((a, b) => Number(this.#prefixes.has(b.name)) - Number(this.#prefixes.has(a.name)));
    for (const { name, usage } of named) {
      const series = this.#track(name);
      series.set(at, usage);
      series.lastSample = sample;
    }
  }

  /** Number of tracked prefixes. */
  get trackedCount(): number {
    return this.#prefixes.size;
  }

  /** Total growth in bytes per minute; undefined for the first 30 seconds. */
  totalRate(): number | undefined {
    return this.#slopeOf(this.#total);
  }

  /** Growth of one prefix in bytes per minute; undefined until it has been tracked for 30 seconds. */
  prefixRate(usage: Pick<PrefixUsage, "prefix" | "isKey">): number | undefined {
    const series = this.#prefixes.get(nameOf(usage));
    return series === undefined ? undefined : this.#slopeOf(series);
  }

  #track(name: string): Series {
    const existing = this.#prefixes.get(name);
    if (existing !== undefined) return existing;
    if (this.#prefixes.size >= seriesMax) this.#dropOldest();
    const series = new Series();
    this.#prefixes.set(name, series);
    return series;
  }

  #dropOldest(): void {
    let oldest: string | undefined;
    let lastSample = Infinity;
    for (const [name, series] of this.#prefixes) {
      if (series.lastSample >= lastSample) continue;
      oldest = name;
      lastSample = series.lastSample;
    }
    if (oldest !== undefined) this.#prefixes.delete(oldest);
  }

  #slopeOf({ live, history }: Series): number | undefined {
    const liveSlope = this.#slope(live, this.#nowMs - liveWindowMs);
    const historySlope = this.#slope(history, -Infinity);
    if (liveSlope === undefined || historySlope === undefined) return undefined;
    return Math.min(liveSlope + historySlope, this.#recentRate(live, history));
  }

  /** Growth per minute over the last minute, or since a cleanup within it. Not negative. */
  #recentRate(live: Float64Array, history: Float64Array): number {
    const bytesAt = (sample: number): number => live[sample % samplesMax] + history[sample % samplesMax];
    const ageOf = (sample: number): number => this.#nowMs - this.#times[sample % samplesMax];
    const last = this.#samples - 1;
    const oldest = Math.max(0, this.#samples - samplesMax);
    // The comparison is false for NaN, where the prefix was not reported.
    const continues = (sample: number): boolean => bytesAt(sample) >= bytesAt(sample - 1) * (1 - cleanupShare);
    let first = last;
    while (first > oldest && ageOf(first) < recentMs && continues(first)) first--;
    return first === last ? 0 : Math.max(0, ((bytesAt(last) - bytesAt(first)) / ageOf(first)) * 60_000);
  }

  /** The least-squares slope, per minute. */
  #slope(bytes: Float64Array, sinceMs: number): number | undefined {
    const samples: number[] = [];
    for (let at = 0; at < samplesMax; at++) {
      if (!Number.isNaN(bytes[at]) && this.#times[at] >= sinceMs) samples.push(at);
    }
    const times = samples.map((at) => this.#times[at]);
    if (samples.length < 2 || Math.max(...times) - Math.min(...times) < spanMinMs) return undefined;
    const timeMean = meanOf(times);
    const byteMean = meanOf(samples.map((at) => bytes[at]));
    let products = 0;
    let squares = 0;
    for (const at of samples) {
      const time = this.#times[at] - timeMean;
      products += time * (bytes[at] - byteMean);
      squares += time * time;
    }
    return (products / squares) * 60_000;
  }
}

function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

function nameOf({ prefix, isKey }: Pick<PrefixUsage, "prefix" | "isKey">): string {
  return `${isKey ? "key" : "prefix"} ${asBuffer(prefix).toString("latin1")}`;
}
