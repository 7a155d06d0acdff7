/** A load report as tables. */
import { counted, describeClient, duration, percent, size, utcTime } from "../../../tools/diagnosis/text.ts";
import type { LoadOrder, LoadReport, LoadRow, SlowRequest, WatcherGroup } from "../../../tools/diagnosis/types.ts";
import { wrap } from "../text-width.ts";
import { type Table, wrappedLines } from "./layout.ts";

export const views = ["clients", "methods", "prefixes", "requests", "watchers", "slow", "disks"] as const;
export type View = (typeof views)[number];

const none = "-";
const loadHeader = ["REQ/S", "ERR/S", "IN/S", "OUT/S", "TIME", "MEAN", "MAX"];
/** Least important first. The columns by which the rows are ranked always stay. */
const optionalLoadColumns = ["IN/S", "MAX", "MEAN", "ERR/S", "OUT/S", "TIME"];
const rankColumns: Readonly<Record<LoadOrder, readonly string[]>> = {
  time: ["TIME"],
  requests: ["REQ/S"],
  bytes: ["IN/S", "OUT/S"],
  errors: ["ERR/S"],
};
const phaseHeader = ["QUEUE", "FSYNC", "REPLICATION", "APPLY", "SEND"];

/** What to show of a report. */
export interface Selection {
  readonly views: readonly View[];
  readonly order: LoadOrder;
}

export function reportText(report: LoadReport, selection: Selection, width: number): string {
  const tables = tablesOf(report, selection).map((table) => wrappedLines(table, width));
  const notes = report.limitations.flatMap((line) => wrap(line, width));
  const parts = [wrap(headline(report), width), ...tables, notes].filter((lines) => lines.length > 0);
  return parts.map((lines) => `${lines.join("\n")}\n`).join("\n");
}

/** Without the empty ones. */
export function tablesOf(report: LoadReport, { views: shown, order }: Selection): Table[] {
  return shown.map((view) => tableOf(report, view, order)).filter(({ rows }) => rows.length > 1);
}

export function headline({ total, seconds, members }: LoadReport): string {
  const responding = members.filter(({ statistics }) => statistics !== "unreachable").length;
  const who = `${responding === members.length ? "" : `${responding} of `}${counted(members.length, "member")}`;
  if (seconds === 0) return `${who}: no figures`;
  const traffic = `${size(total.receivedBytes / seconds)}/s in, ${size(total.sentBytes / seconds)}/s out`;
  const requests = `${rate(total.requests, seconds)} requests/s, ${rate(total.errors, seconds)} errors/s`;
  return `${who}, last ${duration(seconds * 1000)}: ${requests}, ${traffic}`;
}

function tableOf(report: LoadReport, view: View, order: LoadOrder): Table {
  const load = (rows: readonly LoadRow[], header: readonly string[], names: (row: LoadRow) => string[]): Table => {
    const other = header.map((_, column) => (column === 0 ? "(other)" : ""));
    const body = rows.map((row) => [...(row.isOther === true ? other : names(row)), ...loadCells(row, report)]);
    const optional = optionalLoadColumns.filter((name) => !rankColumns[order].includes(name));
    return { rows: [[...header, ...loadHeader], ...body], textColumns: header.length, optional };
  };
  switch (view) {
    case "clients":
      return load(report.clients, ["CLIENT"], (row) => [clientCell(row)]);
    case "methods": {
      // Upstream does not report the traffic of a method, so a remainder without requests repeats the headline.
      const rows = report.methods.filter(({ isOther, requests }) => isOther !== true || requests > 0 || !report.disks);
      return load(rows, ["METHOD"], ({ method = none }) => [method]);
    }
    case "prefixes":
      return load(report.prefixes, ["PREFIX"], ({ prefix }) => [prefix?.text ?? "(no key)"]);
    case "requests":
      return load(report.requests, ["CLIENT", "METHOD", "PREFIX"], requestCells);
    case "watchers": {
      const header = ["WATCHING CLIENT", "MEMBER", "PREFIX", "STREAMS", "WATCHERS", "SLOW", "LAG", "FOR", "UNSENT"];
      const optional = ["STREAMS", "FOR", "UNSENT", "LAG", "MEMBER"];
      return { rows: [header, ...report.watchers.map(watcherCells)], textColumns: 3, optional };
    }
    case "slow":
      return slowTable(report.slowRequests);
    case "disks":
      return diskTable(report);
  }
}

function diskTable({ disks = [], seconds }: LoadReport): Table {
  const header = ["DISK OF", "FSYNCS/S", "WAL MEAN", "WAL P99", "COMMIT MEAN", "COMMIT P99"];
  const rows = disks.map(({ member, fsyncs, fsyncMeanMs, fsyncP99Ms, commitMeanMs, commitP99Ms }) => [
    member,
    rate(fsyncs, seconds),
    ...[fsyncMeanMs, fsyncP99Ms, commitMeanMs, commitP99Ms].map((ms) => (ms === undefined ? none : duration(ms))),
  ]);
  return { rows: [header, ...rows], textColumns: 1, optional: ["COMMIT MEAN", "FSYNCS/S", "WAL MEAN"] };
}

function slowTable(requests: readonly SlowRequest[]): Table {
  const names = ["SLOW (UTC)", "MEMBER", "CLIENT", "METHOD", "PREFIX", "STATUS"];
  const textColumns = names.length;
  const rows = requests.map(slowCells);
  const compactRows = requests.map((slow, index) => {
    const times = phaseTimes(slow);
    return [...rows[index].slice(0, textColumns + 1), phaseHeader[times.indexOf(Math.max(...times))].toLowerCase()];
  });
  return {
    rows: [[...names, "TOTAL", ...phaseHeader], ...rows],
    textColumns,
    optional: ["SEND", "QUEUE", "APPLY", "REPLICATION", "FSYNC"],
    compact: { rows: [[...names, "TOTAL", "MOSTLY"], ...compactRows], textColumns, optional: ["STATUS", "MEMBER"] },
  };
}

function phaseTimes({ phases }: SlowRequest): number[] {
  return [phases.queueMs, phases.fsyncMs, phases.replicationMs, phases.applyMs, phases.sendMs];
}

function loadCells(row: LoadRow, { seconds, total }: LoadReport): string[] {
  const { requests, errors, receivedBytes, sentBytes, timeMs, maxMs } = row;
  const bytes = [receivedBytes, sentBytes].map((value) => (value === 0 ? none : size(value / seconds)));
  const latency = [
    percent(timeMs / total.timeMs),
    duration(timeMs / Math.max(requests, 1)),
    maxMs > 0 ? duration(maxMs) : none,
  ];
  return [rate(requests, seconds), rate(errors, seconds), ...bytes, ...(timeMs < 1e-6 ? [none, none, none] : latency)];
}

function watcherCells(group: WatcherGroup): string[] {
  const { member, client, prefix, streams, watchers, slowWatchers, lagRevisions, lagSeconds, bufferedBytes } = group;
  const lag =
    client === undefined
      ? [none, none, none]
      : [`${lagRevisions}`, slowWatchers > 0 ? duration(lagSeconds * 1000) : none, size(bufferedBytes)];
  const who = client === undefined ? "(all)" : describeClient(client);
  return [who, member, prefix?.text ?? none, `${streams}`, `${watchers}`, `${slowWatchers}`, ...lag];
}

function slowCells(slow: SlowRequest): string[] {
  const times = [slow.totalMs, ...phaseTimes(slow)].map((ms) => (ms < 0.5 ? none : duration(ms)));
  return [utcTime(slow.at).slice(11, 19), slow.member, ...requestCells(slow), slow.code, ...times];
}

function requestCells(row: Pick<LoadRow, "client" | "method" | "prefix">): string[] {
  return [clientCell(row), row.method ?? none, row.prefix?.text ?? none];
}

function clientCell({ client }: Pick<LoadRow, "client">): string {
  return client === undefined ? none : describeClient(client);
}

function rate(count: number, seconds: number): string {
  const value = count / seconds;
  return count === 0 ? "0" : value < 0.095 ? value.toPrecision(1) : value.toFixed(value < 9.95 ? 1 : 0);
}
