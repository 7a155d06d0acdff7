/** Prints the samples of a soak run and evaluates their growth. */
import { growthByPart, periods } from "./leak.ts";
import type { Measured } from "./load.ts";
import type { ProcessSample, SoakProcess } from "./process.ts";
import { growsBeyond, trendOf, type GrowthLimit } from "./trend.ts";

const MiB = 2 ** 20;
/** The share of operations that may fail or be skipped: a leadership transfer or a kill drops some. */
const failureShareMax = 0.01;
/** The page cache and the allocator take minutes to settle, so a shorter run does not check anonymous memory. */
const settledAfterMinutes = 10;

export interface Limits {
  readonly anonymousMiBPerHour: number;
  readonly descriptorsPerHour: number;
  readonly latencyRatio: number;
}

export interface Row {
  readonly hours: number;
  readonly load: Measured;
  /** The members, then the proxy. */
  readonly processes: readonly ProcessSample[];
  readonly cpuMicros: number;
}

const mebibytes = (bytes: number): string => (bytes / MiB).toFixed(1);

export function printRow(row: Row, processes: readonly SoakProcess[]): void {
  const { load } = row;
  for (const [number, sample] of row.processes.entries()) {
    const cells = [
      number === 0 ? (row.hours * 60).toFixed(2) : "",
      processes[number].name,
      ...[sample.anonymous, sample.heap, sample.buffers, sample.native, sample.arrays].map(mebibytes),
      String(sample.descriptors),
      ...[sample.delayP99, sample.delayMax].map((ms) => ms.toFixed(0)),
      mebibytes(sample.databaseBytes),
      String(sample.segments),
      ...(number > 0
        ? []
        : [
            String(load.operations),
            String(load.failed + load.skipped),
            ...[load.putP50, load.putP99, load.rangeP50, load.rangeP99].map((ms) => ms.toFixed(1)),
            row.cpuMicros.toFixed(0),
          ]),
    ];
    console.log(cells.map((cell) => cell.padStart(9)).join(""));
  }
}

const columns = [
  "minute",
  "process",
  "anon",
  "heap",
  "buffers",
  "native",
  "arrays",
  "fds",
  "lag p99",
  "lag max",
  "db",
  "WALs",
  "ops",
  "failed",
];
const latencyColumns = ["put p50", "p99", "get p50", "p99", "CPU µs"];

export function printHeader(): void {
  console.log([...columns, ...latencyColumns].map((name) => name.padStart(9)).join(""));
}

function afterWarmUp(rows: readonly Row[]): readonly Row[] {
  return rows.slice(Math.floor(rows.length / 3));
}

/** A restarted process warms up again, so its memory shows no trend. */
function wasRestarted(rows: readonly Row[], number: number): boolean {
  return rows.some(({ processes }) => processes[number].pid !== rows[0].processes[number].pid);
}

/** Prints the growth of each part of the live memory. @returns the parts that leak. */
export function checkLiveMemory(rows: readonly Row[], processes: readonly SoakProcess[]): string[] {
  const evaluated = afterWarmUp(rows);
  if (evaluated.length < periods) return ["too few samples"];
  let total = 0;
  const counts = evaluated.map(({ load }) => (total += load.operations));
  const leaks: string[] = [];
  console.log(
    `\n${"live bytes per operation".padEnd(26)}${["growth", "noise", "limit"].map((text) => text.padStart(12)).join("")}`,
  );
  // The first member and the proxy. The page caches of the others refill for minutes after each defragmentation.
  for (const number of [0, processes.length - 1]) {
    const { name } = processes[number];
    const samples = evaluated.map((row, index) => ({ operations: counts[index], ...row.processes[number] }));
    const hasPeers = number === 0 && processes.length > 2;
    for (const [part, { growth, noise, limit, isLeak }] of Object.entries(growthByPart(samples, hasPeers))) {
      const cells = [growth, noise, limit].map((figure) => figure.toFixed(2).padStart(12));
      console.log(`${`${name} ${part}`.padEnd(26)}${cells.join("")}${isLeak ? "  GROWS" : ""}`);
      if (isLeak) leaks.push(`${name} ${part} memory`);
    }
  }
  return leaks;
}

/** Prints the growth of the other figures. @returns the names of the figures that exceed their limit. */
export function checkGrowth(rows: readonly Row[], processes: readonly SoakProcess[], limits: Limits): string[] {
  const evaluated = afterWarmUp(rows);
  const violations: string[] = [];
  console.log(`\n${"figure".padEnd(26)}${["mean", "per hour", "± (1σ)"].map((text) => text.padStart(12)).join("")}`);
  const check = (name: string, limit: GrowthLimit | undefined, unit: number, value: (row: Row) => number): void => {
    const trend = trendOf(evaluated.map((row) => ({ at: row.hours, value: value(row) })));
    const exceedsLimit = limit !== undefined && growsBeyond(trend, limit);
    const cells = [trend.mean, trend.slope, trend.error].map((figure) => (figure / unit).toFixed(2).padStart(12));
    console.log(`${name.padEnd(26)}${cells.join("")}${exceedsLimit ? "  GROWS" : ""}`);
    if (exceedsLimit) violations.push(name);
  };
  for (const [number, { name }] of processes.entries()) {
    const of = (figure: keyof ProcessSample) => (row: Row) => row.processes[number][figure];
    const anonymousLimit = { perHour: limits.anonymousMiBPerHour * MiB, atLeast: 16 * MiB };
    const isSettled = !wasRestarted(rows, number) && rows[rows.length - 1].hours * 60 >= settledAfterMinutes;
    check(`${name} anonymous, MB`, isSettled ? anonymousLimit : undefined, MiB, of("anonymous"));
    const descriptorLimit = limits.descriptorsPerHour;
    check(`${name} descriptors`, { perHour: descriptorLimit, atLeast: descriptorLimit }, 1, of("descriptors"));
    check(`${name} loop delay p99, ms`, undefined, 1, of("delayP99"));
    check(`${name} database, MB`, undefined, MiB, of("databaseBytes"));
  }
  for (const [name, figure] of [
    ["put p50, ms", "putP50"],
    ["put p99, ms", "putP99"],
  ] as const) {
    const early = evaluated.slice(0, Math.ceil(evaluated.length / 4)).map(({ load }) => load[figure]);
    const limit = ((limits.latencyRatio - 1) * early.reduce((sum, ms) => sum + ms, 0)) / early.length;
    check(name, { perHour: limit, atLeast: limit }, 1, ({ load }) => load[figure]);
  }
  check("range p50, ms", undefined, 1, ({ load }) => load.rangeP50);
  check("CPU per operation, µs", undefined, 1, ({ cpuMicros }) => cpuMicros);
  const total = rows.reduce((sum, { load }) => sum + load.operations, 0);
  const failed = rows.reduce((sum, { load }) => sum + load.failed, 0);
  const skipped = rows.reduce((sum, { load }) => sum + load.skipped, 0);
  console.log(`${total} operations, ${failed} failed, ${skipped} skipped because too many were in flight`);
  if (failed + skipped > total * failureShareMax) violations.push("failures");
  return violations;
}
