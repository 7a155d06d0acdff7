/** A load report as tables. */
import { counted, describeClient, duration, percent, size, utcTime } from "../../../tools/diagnosis/text.ts";
import type { LoadReport, LoadRow, SlowRequest, WatcherGroup } from "../../../tools/diagnosis/types.ts";
import { columns } from "../columns.ts";

export const views = ["clients", "methods", "prefixes", "requests", "watchers", "slow"] as const;
export type View = (typeof views)[number];

export interface Table {
  /** The first row is the header. */
  readonly rows: readonly (readonly string[])[];
  /** How many columns, from the left, hold text. */
  readonly textColumns: number;
}

const none = "-";
const loadHeader = ["REQ/S", "ERR/S", "IN/S", "OUT/S", "TIME", "MEAN", "MAX"];

export function reportText(report: LoadReport, shown: readonly View[]): string {
  const tables = shown.map((view) => tableOf(report, view)).map(({ rows, textColumns }) => columns(rows, textColumns));
  const notes = report.limitations.map((line) => `${line}\n`).join("");
  return [`${headline(report)}\n`, ...tables, notes].filter((part) => part !== "").join("\n");
}

export function headline({ total, seconds, members }: LoadReport): string {
  const responding = members.filter(({ statistics }) => statistics !== "unreachable").length;
  const who = `${responding === members.length ? "" : `${responding} of `}${counted(members.length, "member")}`;
  if (seconds === 0) return `${who}: no figures`;
  const traffic = `${size(total.receivedBytes / seconds)}/s in, ${size(total.sentBytes / seconds)}/s out`;
  const requests = `${rate(total.requests, seconds)} requests/s, ${rate(total.errors, seconds)} errors/s`;
  return `${who}, last ${duration(seconds * 1000)}: ${requests}, ${traffic}`;
}

export function tableOf(report: LoadReport, view: View): Table {
  const load = (rows: readonly LoadRow[], header: readonly string[], names: (row: LoadRow) => string[]): Table => {
    const other = header.map((_, column) => (column === 0 ? "(other)" : ""));
    const body = rows.map((row) => [...(row.isOther === true ? other : names(row)), ...loadCells(row, report)]);
    return { rows: [[...header, ...loadHeader], ...body], textColumns: header.length };
  };
  switch (view) {
    case "clients":
      return load(report.clients, ["CLIENT"], (row) => [clientCell(row)]);
    case "methods":
      return load(report.methods, ["METHOD"], ({ method = none }) => [method]);
    case "prefixes":
      return load(report.prefixes, ["PREFIX"], ({ prefix }) => [prefix?.text ?? "(no key)"]);
    case "requests":
      return load(report.requests, ["CLIENT", "METHOD", "PREFIX"], requestCells);
    case "watchers": {
      const header = ["WATCHING CLIENT", "MEMBER", "PREFIX", "STREAMS", "WATCHERS", "SLOW", "LAG", "FOR", "UNSENT"];
      return { rows: [header, ...report.watchers.map(watcherCells)], textColumns: 3 };
    }
    case "slow": {
      const names = ["SLOW (UTC)", "MEMBER", "CLIENT", "METHOD", "PREFIX", "STATUS"];
      const header = [...names, "TOTAL", "QUEUE", "FSYNC", "REPLICATION", "APPLY", "SEND"];
      return { rows: [header, ...report.slowRequests.map(slowCells)], textColumns: names.length };
    }
  }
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
  const { queueMs, fsyncMs, replicationMs, applyMs, sendMs } = slow.phases;
  const times = [slow.totalMs, queueMs, fsyncMs, replicationMs, applyMs, sendMs].map((ms) =>
    ms < 0.5 ? none : duration(ms),
  );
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
