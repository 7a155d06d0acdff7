/** Merges the members' request statistics into one report for the cluster. */
import { meanOf, quantileOf } from "../../base/distribution.ts";
import { printableText } from "../../base/printable-text.ts";
import { compareLoad } from "../../server/contract/load-order.ts";
import { Load as LoadSum } from "../../server/statistics/load-table.ts";
import { codeName } from "../../wire/errors.ts";
import type * as pb from "../../wire/gen/quoratepb/statistics.ts";
import type { Metrics } from "../../base/metrics-reader.ts";
import type { Increase, Timings } from "./scraper.ts";
import { accessLimitations } from "./statistics-methods.ts";
import { keyPrefixOf, listNames, printableClient } from "./text.ts";
import type {
  DiskLoad,
  Load,
  LoadOrder,
  LoadReport,
  LoadRow,
  SlowRequest,
  StatisticsAccess,
  WatcherGroup,
} from "./types.ts";

export interface MemberLoad {
  readonly name: string;
  readonly access: StatisticsAccess;
  readonly response: pb.LoadResponse | undefined;
  /** `increase` and `metrics` are the fallback when there is no response. */
  /** Why there is no response. */
  readonly error?: unknown;
  readonly increase: (Increase & Timings) | undefined;
  readonly metrics: Metrics | undefined;
}

export interface LoadSelection {
  readonly limit: number;
  readonly order: LoadOrder;
}

type Table = "clients" | "methods" | "prefixes" | "requests";
type Part = Pick<LoadReport, Table | "seconds" | "total">;

const noClient = { user: "", address: "", userAgent: "" };

export function mergeLoad(members: readonly MemberLoad[], at: number, selection: LoadSelection): LoadReport {
  const byMember = members.map(partOf);
  const parts = byMember.filter((part) => part !== undefined);
  const seconds = Math.max(0, ...parts.map((part) => part.seconds));
  const total = new LoadSum();
  for (const part of parts) total.add(part.total);
  const table = (name: Table): LoadRow[] => {
    const rows = parts.flatMap((part) => part[name]);
    return rows.length === 0 ? [] : topRows(rows, total, selection);
  };
  const disks = members.flatMap(disksOf);
  return {
    at,
    seconds,
    members: members.map(({ name, access }, index) => ({
      name,
      statistics: access,
      ...(byMember[index] && { total: plain(byMember[index].total) }),
    })),
    total: plain(total),
    clients: table("clients"),
    methods: table("methods"),
    prefixes: table("prefixes"),
    requests: table("requests"),
    watchers: members
      .flatMap(watchersOf)
      .sort((a, b) => b.lagRevisions - a.lagRevisions || b.slowWatchers - a.slowWatchers || b.watchers - a.watchers)
      .slice(0, selection.limit),
    slowRequests: members
      .flatMap(({ name, response }) => response?.slowRequests.map((slow) => slowRequestOf(name, slow)) ?? [])
      .sort((a, b) => b.at - a.at)
      .slice(0, selection.limit),
    overdueRequests: members.reduce((count, { response }) => count + (response?.overdueRequests ?? 0), 0),
    ...(disks.length > 0 && { disks }),
    limitations: limitationsOf(members),
  };
}

function limitationsOf(members: readonly MemberLoad[]): string[] {
  const namesOf = (some: readonly MemberLoad[]): string => listNames(some.map(({ name }) => name));
  const upstream = members.filter(({ access }) => access === "unsupported");
  const others = members.filter((member) => !upstream.includes(member));
  const untimed = members.filter(({ increase }) => increase !== undefined && increase.requests === undefined);
  const where = others.every(({ access }) => access === "unreachable") ? "" : ` as on ${namesOf(upstream)}`;
  return [
    ...(upstream.length === 0
      ? []
      : [`Clients, prefixes and slow requests need a quorate member, not upstream etcd${where}.`]),
    ...accessLimitations(others, "only totals from /metrics, without clients, prefixes or slow requests"),
    ...(untimed.length === 0 ? [] : [`Latency by method needs --metrics=extensive on ${namesOf(untimed)}.`]),
  ];
}

function disksOf({ name: member, increase }: MemberLoad): DiskLoad[] {
  if (increase === undefined) return [];
  const { fsyncSeconds, commitSeconds } = increase;
  return [
    {
      member,
      fsyncs: fsyncSeconds.count,
      fsyncMeanMs: meanOf(fsyncSeconds, 1000),
      fsyncP99Ms: quantileOf(fsyncSeconds, 0.99, 1000),
      commitMeanMs: meanOf(commitSeconds, 1000),
      commitP99Ms: quantileOf(commitSeconds, 0.99, 1000),
    },
  ];
}

function partOf({ response, increase }: MemberLoad): Part | undefined {
  if (response !== undefined) {
    return {
      seconds: response.seconds,
      total: response.total ?? new LoadSum(),
      clients: response.clients.map(rowOf),
      methods: response.methods.map(rowOf),
      prefixes: response.prefixes.map(rowOf),
      requests: response.requests.map(rowOf),
    };
  }
  if (increase === undefined) return undefined;
  const methods = [...increase.methods].map(([method, counts]) => {
    const { count = 0, seconds = 0 } = increase.requests?.get(method) ?? {};
    // Only the counts exclude this process's requests, so the time is scaled to them.
    const timeMs = count === 0 ? 0 : (1000 * seconds * counts.requests) / count;
    return { method, ...plain(new LoadSum()), ...counts, timeMs };
  });
  const total = new LoadSum();
  for (const row of methods) total.add(row);
  total.receivedBytes = increase.receivedBytes;
  total.sentBytes = increase.sentBytes;
  return { seconds: increase.seconds, total, methods, clients: [], prefixes: [], requests: [] };
}

function rowOf({ client, method, prefix, totals = new LoadSum() }: pb.LoadRow): LoadRow {
  return {
    client: client && printableClient(client),
    method: method === "" ? undefined : printableText(method),
    prefix: keyPrefixOf(prefix),
    ...plain(totals),
  };
}

function topRows(rows: readonly LoadRow[], total: Load, { limit, order }: LoadSelection): LoadRow[] {
  const merged = new Map<string, { row: LoadRow; sum: LoadSum }>();
  for (const row of rows) {
    const key = JSON.stringify([row.client, row.method, row.prefix?.base64]);
    if (!merged.has(key)) merged.set(key, { row, sum: new LoadSum() });
    merged.get(key)!.sum.add(row);
  }
  const top = [...merged.values()]
    .map(({ row, sum }) => ({ ...row, ...plain(sum) }))
    .sort((one, other) => compareLoad(order, one, other) || other.requests - one.requests)
    .slice(0, limit);
  const rest = (figure: keyof Load): number =>
    Math.max(
      0,
      top.reduce((left, row) => left - row[figure], total[figure]),
    );
  const other = {
    isOther: true,
    requests: rest("requests"),
    errors: rest("errors"),
    receivedBytes: rest("receivedBytes"),
    sentBytes: rest("sentBytes"),
    timeMs: rest("timeMs"),
    maxMs: 0,
  };
  return other.requests + other.sentBytes >= 1 ? [...top, other] : top;
}

function watchersOf({ name: member, response, metrics }: MemberLoad): WatcherGroup[] {
  if (response !== undefined) {
    return response.watchers.map(({ client = noClient, prefix, ...figures }) => ({
      member,
      client: printableClient(client),
      prefix: keyPrefixOf(prefix),
      ...figures,
    }));
  }
  const gauge = (name: string): number => metrics?.value(`etcd_debugging_mvcc_${name}_total`) ?? 0;
  const totals = { streams: gauge("watch_stream"), watchers: gauge("watcher"), slowWatchers: gauge("slow_watcher") };
  const unknown = { client: undefined, prefix: undefined, lagRevisions: 0, lagSeconds: 0, bufferedBytes: 0 };
  return totals.watchers === 0 ? [] : [{ member, ...totals, ...unknown }];
}

function slowRequestOf(member: string, slow: pb.SlowRequest): SlowRequest {
  const { at, receivedBytes, sentBytes, queueMs, fsyncMs, replicationMs, applyMs, sendMs } = slow;
  return {
    member,
    at,
    client: printableClient(slow.client ?? noClient),
    method: printableText(slow.method),
    prefix: keyPrefixOf(slow.prefix),
    code: codeName(slow.code),
    receivedBytes,
    sentBytes,
    totalMs: queueMs + fsyncMs + replicationMs + applyMs + sendMs,
    phases: { queueMs, fsyncMs, replicationMs, applyMs, sendMs },
  };
}

function plain({ requests, errors, receivedBytes, sentBytes, timeMs, maxMs }: Load): Load {
  return { requests, errors, receivedBytes, sentBytes, timeMs, maxMs };
}
