/** Prints the samples of a soak run and evaluates their growth. */
import type { Measured } from "./load.ts";
import type { MemberSample, SoakMember } from "./member.ts";
import { growsBeyond, trendOf, type GrowthLimit } from "./trend.ts";

const MiB = 2 ** 20;
/** The share of operations that may fail: a leadership transfer or a kill drops some. */
const failureShareMax = 0.01;
/** The page cache and the allocator take minutes to settle, so a shorter run checks neither RSS nor off-heap memory. */
const settledAfterMinutes = 10;

export interface Limits {
  readonly heapMiBPerHour: number;
  readonly descriptorsPerHour: number;
  readonly latencyRatio: number;
}

export interface Row {
  readonly hours: number;
  readonly load: Measured;
  readonly members: readonly MemberSample[];
  readonly cpuMicros: number;
}

const mebibytes = (bytes: number): string => (bytes / MiB).toFixed(1);

export function printRow(row: Row, members: readonly SoakMember[]): void {
  const { load } = row;
  for (const [number, sample] of row.members.entries()) {
    const cells = [
      number === 0 ? (row.hours * 60).toFixed(2) : "",
      members[number].name,
      ...[sample.rss, sample.anonymous, sample.heapTotal, sample.heapUsed, sample.external].map(mebibytes),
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
  "member",
  "RSS",
  "anon",
  "V8",
  "heap",
  "external",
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

/** Prints the growth of every figure. @returns the names of the figures that exceed their limit. */
export function checkGrowth(rows: readonly Row[], members: readonly SoakMember[], limits: Limits): string[] {
  const evaluated = rows.slice(Math.floor(rows.length / 3));
  const heapLimit: GrowthLimit = { perHour: limits.heapMiBPerHour * MiB, atLeast: 4 * MiB };
  const violations: string[] = [];
  console.log(`\n${"figure".padEnd(26)}${["mean", "per hour", "± (1σ)"].map((text) => text.padStart(12)).join("")}`);
  const check = (name: string, limit: GrowthLimit | undefined, unit: number, value: (row: Row) => number): void => {
    const trend = trendOf(evaluated.map((row) => ({ hours: row.hours, value: value(row) })));
    const exceedsLimit = limit !== undefined && growsBeyond(trend, limit);
    const cells = [trend.mean, trend.slope, trend.error].map((figure) => (figure / unit).toFixed(2).padStart(12));
    console.log(`${name.padEnd(26)}${cells.join("")}${exceedsLimit ? "  GROWS" : ""}`);
    if (exceedsLimit) violations.push(name);
  };
  for (const [number, { name }] of members.entries()) {
    const of = (figure: keyof MemberSample) => (row: Row) => row.members[number][figure];
    check(`${name} heap used, MB`, heapLimit, MiB, of("heapUsed"));
    const offHeapLimit = { perHour: 4 * heapLimit.perHour, atLeast: 8 * heapLimit.atLeast };
    const settled = (rows.at(-1)?.hours ?? 0) * 60 < settledAfterMinutes ? undefined : offHeapLimit;
    check(`${name} heap total, MB`, undefined, MiB, of("heapTotal"));
    check(`${name} off-heap, MB`, settled, MiB, of("external"));
    check(`${name} RSS, MB`, settled, MiB, of("rss"));
    check(`${name} anonymous, MB`, settled, MiB, of("anonymous"));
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
  if (failed > total * failureShareMax) violations.push("failures");
  return violations;
}
