/** The tables of the benchmark. Figures are medians over rounds; a ratio above 1 means that quorate is better. */
import type { Result } from "./load.ts";
import { median } from "./quantiles.ts";

export interface Row {
  readonly name: string;
  readonly streams: number;
  readonly runs: (Result & {
    readonly contender?: "quorate" | "etcd";
    readonly cpuMicros: number;
    readonly rss: number;
  })[];
}

const figures = {
  rate: (run: Row["runs"][number]) => run.count / run.seconds,
  p50: (run: Row["runs"][number]) => run.p50,
  p99: (run: Row["runs"][number]) => run.p99,
  cpu: (run: Row["runs"][number]) => run.cpuMicros,
  rss: (run: Row["runs"][number]) => run.rss / 2 ** 20,
};

function medianOf(row: Row, contender: "quorate" | "etcd", figure: (run: Row["runs"][number]) => number): number {
  return median(row.runs.filter((run) => run.contender === contender).map(figure));
}

export function printTable(rows: readonly Row[]): void {
  const header = [
    "operation",
    "streams",
    "quorate/s",
    "etcd/s",
    "ratio",
    "p50 ms",
    "etcd",
    "p99 ms",
    "etcd",
    "p99 ratio",
    "CPU µs",
    "etcd",
    "CPU ratio",
    "RSS MB",
    "etcd",
  ];
  const lines = rows.map((row) => {
    const quorate = (figure: keyof typeof figures) => medianOf(row, "quorate", figures[figure]);
    const etcd = (figure: keyof typeof figures) => medianOf(row, "etcd", figures[figure]);
    return [
      row.name,
      String(row.streams),
      String(Math.round(quorate("rate"))),
      String(Math.round(etcd("rate"))),
      ratio(quorate("rate"), etcd("rate")),
      quorate("p50").toFixed(2),
      etcd("p50").toFixed(2),
      quorate("p99").toFixed(2),
      etcd("p99").toFixed(2),
      ratio(etcd("p99"), quorate("p99")),
      quorate("cpu").toFixed(1),
      etcd("cpu").toFixed(1),
      ratio(etcd("cpu"), quorate("cpu")),
      String(Math.round(quorate("rss"))),
      String(Math.round(etcd("rss"))),
    ];
  });
  print([header, ...lines]);
  console.log("ratio: throughput quorate/etcd; p99 and CPU ratio: etcd/quorate. Above 1 is always better for quorate.");
}

export function mebibytes(bytes: number): string {
  return String(Math.round(bytes / 2 ** 20));
}

function ratio(a: number, b: number): string {
  return Number.isFinite(a / b) ? `${(a / b).toFixed(2)}x` : "-";
}

export function print(lines: readonly (readonly string[])[]): void {
  const widths = lines[0].map((_, column) => Math.max(...lines.map((line) => line[column].length)));
  for (const line of lines) {
    console.log(
      line
        .map((cell, column) => (column === 0 ? cell.padEnd(widths[column]) : cell.padStart(widths[column])))
        .join("  "),
    );
  }
}

/** @param lines - the header, then the rows. */
export function markdownTable(lines: readonly (readonly string[])[]): string {
  const [header, ...rows] = lines.map((cells) => `| ${cells.join(" | ")} |`);
  return [header, `|${"---|".repeat(lines[0].length)}`, ...rows].join("\n");
}

export function format(value: number): string {
  if (!Number.isFinite(value)) return "-";
  return value.toFixed(value < 10 ? 2 : value < 100 ? 1 : 0);
}
