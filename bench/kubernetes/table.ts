/** The Markdown tables of the kubernetes scenario. */
import { median } from "../quantiles.ts";
import { format, markdownTable } from "../report.ts";
import { type Sample, summary, valuesOf } from "../samples.ts";

const rows: readonly (readonly [title: string, load: string, figure: string])[] = [
  ["Creates per second, 100 clients", "create-100", "requests/s"],
  ["Gets per second, 100 clients", "get-100", "requests/s"],
  ["Gets per second, one client", "get-1", "requests/s"],
  ["Updates per second, 100 clients", "update-100", "requests/s"],
  ["500 requests/s: p50, ms", "mixed-500/s", "p50 ms"],
  ["500 requests/s: p99, ms", "mixed-500/s", "p99 ms"],
  ["500 requests/s: CPU per request, µs", "mixed-500/s", "CPU µs/request"],
  ["50 random arrivals/s: p50, ms", "poisson-50/s", "p50 ms"],
  ["50 random arrivals/s: p99, ms", "poisson-50/s", "p99 ms"],
  ["List of all pods, ms", "list", "p50 ms"],
  ["Watch replay, ms", "replay", "p50 ms"],
  ["Compaction, ms", "compact", "p50 ms"],
  ["Compaction: CPU, s", "compact", "CPU s"],
  ["Resident memory at the end, MiB", "compact", "resident MiB"],
  ["Anonymous memory at the end, MiB", "compact", "anonymous MiB"],
];

/** Has a column for each server and, if etcd was measured, one for each other server's ratio to it. */
export function comparisonTable(samples: readonly Sample[]): string {
  const servers = [...new Set(samples.map(({ server }) => server))];
  const compared = servers.includes("etcd") ? servers.filter((server) => server !== "etcd") : [];
  const lines = rows.map(([title, load, figure]) => {
    const values = (server: string): number[] => valuesOf(samples, server, load, figure);
    const ratios = compared.map((server) => {
      const ratio = format(median(values(server)) / median(values("etcd")));
      const isBetter = figure === "requests/s" ? Number(ratio) > 1 : Number(ratio) < 1;
      return isBetter ? `**${ratio}**` : ratio;
    });
    return [title, ...servers.map((server) => summary(values(server))), ...ratios];
  });
  return markdownTable([["", ...servers, ...compared.map((server) => `${server} / etcd`)], ...lines]);
}

/** The rate at which quorate's busiest event loop would fill a core, and the cores that etcd's busiest member would fill at that rate. */
export function ceilingTable(samples: readonly Sample[]): string {
  const loads = { Create: "create-100", Get: "get-100", Update: "update-100" };
  const lines = Object.entries(loads).map(([title, load]) => {
    const loop = median(valuesOf(samples, "quorate", load, "event loop µs/request"));
    const [quorate, etcd] = ["quorate", "etcd"].map((server) =>
      median(valuesOf(samples, server, load, "member µs/request")),
    );
    return [title, ...[loop, quorate, etcd, Number((1e6 / loop).toPrecision(2)), etcd / loop].map(format)];
  });
  const measured = ["quorate's event loop, µs", "quorate's threads together, µs", "etcd's threads together, µs"];
  return markdownTable([
    ["100 clients", ...measured, "Estimated ceiling per second", "Estimated cores for etcd to match it"],
    ...lines,
  ]);
}
