/** The Load screen: traffic by client, prefix, method and member, slow requests and watchers. */
import { useState } from "preact/hooks";
import { counted } from "../../../../base/counted.ts";
import type { DiskLoad, LoadOrder, LoadReport, LoadRow, SlowRequest, WatcherGroup } from "../../../diagnosis/types.ts";
import { call } from "../client.ts";
import { Badge, Bar, Card, Choice, Figures, Legend } from "../components/controls.tsx";
import { Limitations, Loaded, State } from "../components/states.tsx";
import { type Column, Table } from "../components/table.tsx";
import { clockTime, count, duration, latency, percent, rate, size, unknown } from "../format.ts";
import { useQuery } from "../query.ts";
import { ClientName, PrefixName } from "./cells.tsx";
import { HeatMap } from "./heat-map.tsx";

const refreshMs = 3_000;
const slowRequestsShown = 20;
/** A smaller remainder is a rounding error. */
const timeMinMs = 1e-6;
const windows = [
  [60, "1 min"],
  [300, "5 min"],
  [900, "15 min"],
  [3_600, "1 hour"],
] as const;
const orders = [
  ["time", "Time"],
  ["requests", "Requests"],
  ["bytes", "Bytes"],
  ["errors", "Errors"],
] as const;
const weights: Readonly<Record<LoadOrder, (row: LoadRow) => number>> = {
  time: (row) => row.timeMs,
  requests: (row) => row.requests,
  bytes: (row) => row.sentBytes + row.receivedBytes,
  errors: (row) => row.errors,
};
const phases = [
  ["queueMs", "series-5", "Queueing"],
  ["fsyncMs", "series-2", "fsync"],
  ["replicationMs", "series-3", "Replication"],
  ["applyMs", "series-1", "Apply"],
  ["sendMs", "series-4", "Sending"],
] as const;

export function LoadScreen() {
  const [windowSeconds, setWindowSeconds] = useState(60);
  const [order, setOrder] = useState<LoadOrder>("time");
  const query = useQuery(
    "load",
    async (signal) => ({ ...(await call("load", { windowSeconds, order }, signal)), order }),
    {
      refresh: refreshMs,
      generation: `${windowSeconds} ${order}`,
    },
  );
  const lacksTimes = query.data !== undefined && !hasTimes(query.data);
  const shownOrder = lacksTimes && order === "time" ? "requests" : order;
  return (
    <>
      <div class="controls">
        <span class="muted">Last</span>
        <Choice label="Period" options={windows} value={windowSeconds} onChange={setWindowSeconds} />
        <span class="muted">Rank by</span>
        <Choice
          label="Rank by"
          options={orders}
          value={shownOrder}
          onChange={setOrder}
          obstacleOf={(each) => (lacksTimes && each === "time" ? "The members have not timed any request." : undefined)}
        />
      </div>
      <Loaded query={query}>{(report) => <Report {...report} />}</Loaded>
    </>
  );
}

function hasDetails({ members }: LoadReport): boolean {
  return members.some(({ statistics }) => statistics === "available");
}

function hasTimes(report: LoadReport): boolean {
  return hasDetails(report) || report.total.timeMs >= timeMinMs;
}

function Report(report: LoadReport & { order: LoadOrder }) {
  const { members, seconds, watchers, limitations } = report;
  const order = report.order === "time" && !hasTimes(report) ? "requests" : report.order;
  const has = (access: string): boolean => members.some(({ statistics }) => statistics === access);
  if (!has("available") && !has("unsupported")) {
    return has("not-permitted") ? (
      <State icon="lock" title="Not permitted">
        Request statistics name clients and keys, so they require the root role.
      </State>
    ) : (
      <State icon="offline" title="The cluster is unreachable">
        {limitations.join(" ")} Retrying.
      </State>
    );
  }
  const empty = seconds > 0 ? "No requests in this period." : "Waiting for the next sample.";
  const top = (title: string, rows: readonly LoadRow[], name: Column<LoadRow>) => {
    // Upstream members report bytes only in total.
    const lacksOrder = order === "bytes" && !hasDetails(report);
    const columns = loadColumns(report, lacksOrder ? "requests" : order, hasDetails(report), name);
    return (
      <Card title={title} hint={lacksOrder ? "By requests: upstream etcd reports bytes only by member" : undefined}>
        <Table label={title} rows={rows} columns={columns} empty={empty} />
      </Card>
    );
  };
  const memberRows = members
    .flatMap(({ name, total }) => (total === undefined ? [] : { name, ...total }))
    .sort((one, other) => weights[order](other) - weights[order](one));
  const slowWatchers = watchers.reduce((sum, group) => sum + group.slowWatchers, 0);
  return (
    <>
      <Limitations sentences={limitations} />
      <Figures
        items={[
          ...totalFigures(report),
          [
            "Slow watchers",
            count(slowWatchers),
            slowWatchers === 0 ? "all have caught up" : "behind the current revision",
          ],
        ]}
      />
      {has("available") && (
        <>
          {top("Top clients", report.clients, { title: "Client", cell: (row) => <ClientName client={row.client} /> })}
          <HeatMap />
          {top("Top prefixes", report.prefixes, {
            title: "Prefix",
            cell: (row) => <PrefixName prefix={row.prefix} absent="No key" />,
          })}
          <Card
            title="Slow requests"
            hint="Newest first, from the last hour"
            actions={<Legend items={phases.map(([, colour, label]) => [colour, label])} />}
          >
            <Table
              label="Slow requests"
              rows={report.slowRequests.slice(0, slowRequestsShown)}
              columns={slowColumns}
              empty="No slow requests in the last hour."
            />
          </Card>
        </>
      )}
      {top(
        "Methods",
        report.methods.filter(({ requests, isOther }) => requests > 0 || !isOther),
        { title: "Method", cell: (row) => row.method },
      )}
      <Card title="Members">
        <Table
          label="Members"
          rows={seconds > 0 ? memberRows : []}
          columns={loadColumns<(typeof memberRows)[number]>(report, order, true, {
            title: "Member",
            cell: ({ name }) => name,
          })}
          empty={empty}
        />
      </Card>
      {report.disks && (
        <Card title="Disks">
          <Table label="Disks" rows={report.disks} columns={diskColumns} empty={empty} />
        </Card>
      )}
      <Card title="Watchers" hint="Most lag first">
        <Table label="Watchers" rows={watchers} columns={watcherColumns} empty="No watchers." />
      </Card>
    </>
  );
}

function totalFigures({ total, seconds }: LoadReport): (readonly [string, string, string])[] {
  const figures = [
    ["Requests", `${rate(total.requests / seconds)}/s`, `${count(total.requests)} in ${duration(seconds)}`],
    ["Errors", count(total.errors), `${percent(total.errors / Math.max(total.requests, total.errors, 1))} of requests`],
    ["Sent", `${size(total.sentBytes / (seconds || 1))}/s`, `${size(total.sentBytes)} in total`],
    ["Received", `${size(total.receivedBytes / (seconds || 1))}/s`, `${size(total.receivedBytes)} in total`],
  ] as const;
  return figures.map((figure) => (seconds > 0 ? figure : [figure[0], unknown, "waiting for the next sample"]));
}

/** Upstream members may report no times, and streams have no latency. Such a total is 0, and unknown. */
function loadColumns<Row extends LoadRow>(
  { seconds, total }: LoadReport,
  order: LoadOrder,
  hasBytes: boolean,
  name: Column<Row>,
): Column<Row>[] {
  const bytes = (value: number): string => size(hasBytes ? value / seconds : undefined);
  const share = (row: LoadRow): number => weights[order](row) / (weights[order](total) || 1);
  return [
    { ...name, kind: "wide", cell: (row) => (row.isOther ? <span class="muted">Other</span> : name.cell(row)) },
    {
      title: `Share of ${order}`,
      kind: "number",
      cell: (row) => (
        <span class="with-bar">
          {percent(share(row))}
          <Bar parts={[[share(row), "series-1"]]} />
        </span>
      ),
    },
    { title: "Requests/s", kind: "number", cell: (row) => rate(row.requests / seconds) },
    { title: "Total time", kind: "number", cell: (row) => latency(row.timeMs < timeMinMs ? undefined : row.timeMs) },
    { title: "Slowest", kind: "number", cell: (row) => latency(row.maxMs || undefined) },
    { title: "Sent/s", kind: "number", cell: (row) => bytes(row.sentBytes) },
    { title: "Received/s", kind: "number", cell: (row) => bytes(row.receivedBytes) },
    { title: "Errors", kind: "number", cell: (row) => count(row.errors) },
  ];
}

const diskColumns: readonly Column<DiskLoad>[] = [
  { title: "Member", kind: "wide", cell: ({ member }) => member },
  { title: "WAL fsyncs", kind: "number", cell: ({ fsyncs }) => count(fsyncs) },
  { title: "fsync, mean", kind: "number", cell: ({ fsyncMeanMs }) => latency(fsyncMeanMs) },
  { title: "fsync, p99", kind: "number", cell: ({ fsyncP99Ms }) => latency(fsyncP99Ms) },
  { title: "Commit, mean", kind: "number", cell: ({ commitMeanMs }) => latency(commitMeanMs) },
  { title: "Commit, p99", kind: "number", cell: ({ commitP99Ms }) => latency(commitP99Ms) },
];

const slowColumns: readonly Column<SlowRequest>[] = [
  { title: "Time", cell: ({ at }) => clockTime(at) },
  { title: "Member", cell: ({ member }) => member },
  {
    title: "Method",
    cell: ({ method, code }) => (
      <>
        {method} {code !== "OK" && <Badge tone="critical">{code}</Badge>}
      </>
    ),
  },
  { title: "Client", kind: "wide", cell: ({ client }) => <ClientName client={client} /> },
  { title: "Prefix", kind: "wide", cell: ({ prefix }) => <PrefixName prefix={prefix} absent="No key" /> },
  { title: "Sent", kind: "number", cell: ({ sentBytes }) => size(sentBytes) },
  { title: "Duration", kind: "number", cell: ({ totalMs }) => latency(totalMs) },
  { title: "Longest phase", kind: "number", cell: Phases },
];

function Phases({ phases: times, totalMs }: SlowRequest) {
  const [[, , longest]] = phases.toSorted(([a], [b]) => times[b] - times[a]);
  return (
    <span class="with-bar">
      {longest}
      <Bar
        parts={phases.map(([phase, colour, label]) => [
          times[phase] / totalMs,
          colour,
          `${label}: ${latency(times[phase])}`,
        ])}
      />
    </span>
  );
}

const watcherColumns: readonly Column<WatcherGroup>[] = [
  { title: "Client", kind: "wide", cell: ({ client }) => <ClientName client={client} /> },
  { title: "Prefix", kind: "wide", cell: ({ prefix }) => <PrefixName prefix={prefix} absent="Any prefix" /> },
  { title: "Member", cell: ({ member }) => member },
  { title: "Watchers", kind: "number", cell: ({ watchers }) => count(watchers) },
  { title: "Slow", kind: "number", cell: ({ slowWatchers }) => count(slowWatchers) },
  {
    title: "Lag",
    kind: "number",
    cell: ({ client, lagRevisions }) => (client ? counted(lagRevisions, "revision") : "–"),
  },
  { title: "Buffered", kind: "number", cell: ({ client, bufferedBytes }) => size(client && bufferedBytes) },
];
