/** The kernel's counters for a process, from proc(5). */
import { readFileSync } from "node:fs";

export interface Usage {
  /** User and system time. */
  readonly cpuSeconds: number;
  readonly residentBytes: number;
  readonly residentPeakBytes: number;
  /** Resident memory without file mappings. */
  readonly anonymousBytes: number;
}

export const noUsage: Usage = { cpuSeconds: 0, residentBytes: 0, residentPeakBytes: 0, anonymousBytes: 0 };
const clockTicksPerSecond = 100;
const sampleMs = 10;

export function usageOf(pid: number): Usage {
  const status = readFileSync(`/proc/${pid}/status`, "latin1");
  return {
    cpuSeconds: cpuSecondsIn(`/proc/${pid}/stat`),
    residentBytes: field(status, "VmRSS") * 1024,
    residentPeakBytes: field(status, "VmHWM") * 1024,
    anonymousBytes: field(status, "RssAnon") * 1024,
  };
}

/** User and system time of the first thread, which runs the event loop in Node.js. */
export function mainThreadSecondsOf(pid: number): number {
  return cpuSecondsIn(`/proc/${pid}/task/${pid}/stat`);
}

function cpuSecondsIn(path: string): number {
  const stat = readFileSync(path, "latin1").split(") ")[1].split(" ");
  return (Number(stat[11]) + Number(stat[12])) / clockTicksPerSecond;
}

/** Bytes read from the disk, as opposed to the kernel's page cache. */
export function diskReadBytesOf(pid: number): number {
  return field(readFileSync(`/proc/${pid}/io`, "latin1"), "read_bytes");
}

/** @returns the result of `work`, and how many bytes the process's resident memory rose meanwhile. */
export async function withMemoryGrowth<Result>(pid: number, work: () => Promise<Result>): Promise<[Result, number]> {
  const before = usageOf(pid).residentBytes;
  let peak = before;
  const sampler = setInterval(() => (peak = Math.max(peak, usageOf(pid).residentBytes)), sampleMs);
  const result = await work().finally(() => clearInterval(sampler));
  return [result, peak - before];
}

function field(text: string, name: string): number {
  return Number(new RegExp(`^${name}:\\s+(\\d+)`, "m").exec(text)?.[1] ?? 0);
}
