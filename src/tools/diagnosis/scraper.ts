/** Derives rates from successive reads of `/metrics`, for members that provide no statistics of their own. */
import { countAbove, type Distribution, meanOf, observedSince, quantileOf } from "../../base/distribution.ts";
import { printableText } from "../../base/printable-text.ts";
import { slowFsyncSeconds } from "../../server/statistics/metric-history.ts";
import { operationKind } from "../../server/statistics/operations.ts";
import type { ClusterAccess } from "./connections.ts";
import type { MethodCount, Traffic } from "./own-requests.ts";
import { Metrics } from "../../base/metrics-reader.ts";
import { type RequestTimes, requestTimesOf, timesSince } from "./request-times.ts";
import { mayServeHttp, type SurveyedMember } from "./survey.ts";
import type { HistoryPoint } from "./types.ts";

const sampleIntervalMinMs = 1_000;
const retentionMs = 3_600_000;
/** `Date` is truncated to whole seconds, and Go's server may format it a moment early. */
const dateErrorMs = 500;
/** The size of a blob of a snapshot, with its header. */
const snapshotMessageBytes = { upstream: 32 * 1024 + 64, quorate: 128 * 1024 + 64 };

/** The member's clock minus the local clock. */
export interface ClockOffset {
  readonly ms: number;
  readonly errorMs: number;
}

export interface Scrape {
  readonly metrics: Metrics;
  readonly clockOffset: ClockOffset | undefined;
}

/** The increase of a member's counters. */
export interface Increase extends Traffic {
  readonly seconds: number;
}

/** What a member has timed during an {@link Increase}. */
export interface Timings {
  /** By method, including this process's requests. Undefined if the member does not time requests. */
  readonly requests: RequestTimes | undefined;
  readonly fsyncSeconds: Distribution;
  readonly commitSeconds: Distribution;
}

interface Counters extends Traffic, Timings {
  readonly monotonicMs: number;
  readonly startedAt: number | undefined;
  readonly cpuSeconds: number;
  readonly snapshotBytes: number;
  /** Covers the time since the sample before. */
  point?: HistoryPoint;
}

export class Scraper {
  readonly #access: ClusterAccess;
  readonly #ownTraffic: (memberId: string) => readonly Traffic[];
  /** By {@link sampleKey}, oldest first. */
  readonly #samples = new Map<string, Counters[]>();

  /** @param ownTraffic - this process's requests to a member, which do not count. */
  constructor(access: ClusterAccess, ownTraffic: (memberId: string) => readonly Traffic[] = () => []) {
    this.#ownTraffic = ownTraffic;
    this.#access = access;
  }

  /** Resolves to undefined if the member's client URL does not serve `/metrics`. */
  async scrape(member: SurveyedMember): Promise<Scrape | undefined> {
    if (!mayServeHttp(member)) return undefined;
    const { clock } = this.#access;
    const [sentAt, sentMs] = [clock.now(), clock.monotonic()];
    const response = await this.#access.httpGet(member.endpoint!, "/metrics").catch(() => undefined);
    if (response?.head.status !== 200) return undefined;
    const halfMs = (clock.monotonic() - sentMs) / 2;
    const metrics = new Metrics(Buffer.from(response.body).toString());
    if (metrics.value("etcd_server_has_leader") === undefined) return undefined;
    this.#record(sampleKey(member), metrics);
    const ms = Date.parse(response.head.fields.get("date") ?? "") + dateErrorMs - (sentAt + halfMs);
    return { metrics, clockOffset: Number.isNaN(ms) ? undefined : { ms, errorMs: halfMs + dateErrorMs } };
  }

  /** Oldest first. */
  points(member: SurveyedMember, seconds: number): HistoryPoint[] {
    return this.#covering(member, seconds)
      .slice(1)
      .flatMap(({ point }) => point ?? []);
  }

  /** Undefined before the second sample. */
  increase(member: SurveyedMember, seconds: number): (Increase & Timings) | undefined {
    const samples = this.#covering(member, seconds);
    if (samples.length < 2) return undefined;
    const [before, now] = [samples[0], samples[samples.length - 1]];
    return {
      ...increaseOf(now, before),
      requests: now.requests && timesSince(now.requests, before.requests),
      fsyncSeconds: observedSince(now.fsyncSeconds, before.fsyncSeconds),
      commitSeconds: observedSince(now.commitSeconds, before.commitSeconds),
    };
  }

  #covering(member: SurveyedMember, seconds: number): Counters[] {
    const samples = this.#samples.get(sampleKey(member)) ?? [];
    const startMs = (samples.at(-1)?.monotonicMs ?? 0) - seconds * 1000;
    return samples.slice(
      Math.max(
        0,
        samples.findLastIndex(({ monotonicMs }) => monotonicMs <= startMs),
      ),
    );
  }

  #record(key: string, metrics: Metrics): void {
    const { clock } = this.#access;
    const total = countersOf(metrics, clock.monotonic());
    const samples = (this.#samples.get(key) ?? []).filter(
      ({ startedAt, monotonicMs }) => startedAt === total.startedAt && total.monotonicMs - monotonicMs < retentionMs,
    );
    const last = samples.at(-1);
    const now: Counters = { ...total, ...foreignTraffic(total, this.#ownTraffic(key), last) };
    if (last !== undefined && now.monotonicMs - last.monotonicMs < sampleIntervalMinMs) return;
    if (last !== undefined) now.point = pointOf(now, last, metrics, clock.now());
    this.#samples.set(key, [...samples, now]);
  }
}

/** The endpoint alone would not do: each survey takes whichever of a member's URLs responds first. */
function sampleKey({ id, endpoint = "" }: SurveyedMember): string {
  return id || endpoint;
}

function countersOf(metrics: Metrics, monotonicMs: number): Counters {
  const methods = new Map<string, MethodCount>();
  for (const { labels, value } of metrics.samples("grpc_server_handled_total")) {
    if (value === 0 || labels["grpc_type"] === "bidi_stream") continue;
    const method = printableText(labels["grpc_method"] ?? "");
    const { requests, errors } = methods.get(method) ?? { requests: 0, errors: 0 };
    methods.set(method, { requests: requests + value, errors: errors + (labels["grpc_code"] === "OK" ? 0 : value) });
  }
  return {
    monotonicMs,
    startedAt: metrics.value("process_start_time_seconds"),
    methods,
    receivedBytes: metrics.value("etcd_network_client_grpc_received_bytes_total") ?? 0,
    sentBytes: metrics.value("etcd_network_client_grpc_sent_bytes_total") ?? 0,
    fsyncSeconds: metrics.distribution("etcd_disk_wal_fsync_duration_seconds"),
    commitSeconds: metrics.distribution("etcd_disk_backend_commit_duration_seconds"),
    requests: requestTimesOf(metrics),
    cpuSeconds: metrics.value("process_cpu_seconds_total") ?? 0,
    snapshotBytes: snapshotBytesOf(metrics),
  };
}

function snapshotBytesOf(metrics: Metrics): number {
  const runtime = metrics.samples("etcd_server_go_version").at(0)?.labels["server_go_version"] ?? "";
  const messages = metrics.value("grpc_server_msg_sent_total", { grpc_method: "Snapshot" }) ?? 0;
  return messages * snapshotMessageBytes[runtime.startsWith("node") ? "quorate" : "upstream"];
}

/** Never less than `last`: `own` includes requests that the member has not counted yet. */
function foreignTraffic(total: Traffic, own: readonly Traffic[], last: Traffic | undefined): Traffic {
  const rest = (figure: (traffic: Traffic) => number): number =>
    Math.max(
      own.reduce((left, traffic) => left - figure(traffic), figure(total)),
      last === undefined ? -Infinity : figure(last),
    );
  const names = new Set([total, ...own].flatMap(({ methods }) => [...methods.keys()]));
  const methods = [...names].map((name): [string, MethodCount] => [
    name,
    {
      requests: rest(({ methods: counts }) => counts.get(name)?.requests ?? 0),
      errors: rest(({ methods: counts }) => counts.get(name)?.errors ?? 0),
    },
  ]);
  return {
    methods: new Map(methods),
    receivedBytes: rest(({ receivedBytes }) => receivedBytes),
    sentBytes: rest(({ sentBytes }) => sentBytes),
  };
}

function increaseOf(now: Counters, before: Counters): Increase {
  const methods = [...now.methods].map(([method, { requests, errors }]): [string, MethodCount] => {
    const earlier = before.methods.get(method);
    return [method, { requests: requests - (earlier?.requests ?? 0), errors: errors - (earlier?.errors ?? 0) }];
  });
  return {
    seconds: (now.monotonicMs - before.monotonicMs) / 1000,
    methods: new Map(methods.filter(([, { requests }]) => requests > 0)),
    receivedBytes: now.receivedBytes - before.receivedBytes,
    sentBytes: now.sentBytes - before.sentBytes,
  };
}

function pointOf(now: Counters, before: Counters, metrics: Metrics, at: number): HistoryPoint {
  const { methods, ...increase } = increaseOf(now, before);
  const counts = { read: 0, write: 0, other: 0, errors: 0 };
  for (const [method, { requests, errors }] of methods) {
    counts[operationKind(method)] += requests;
    counts.errors += errors;
  }
  return {
    at,
    ...increase,
    snapshotBytes: now.snapshotBytes - before.snapshotBytes,
    reads: counts.read,
    writes: counts.write,
    errors: counts.errors,
    ...fsyncFigures(observedSince(now.fsyncSeconds, before.fsyncSeconds)),
    cpuMs: (now.cpuSeconds - before.cpuSeconds) * 1000,
    residentBytes: metrics.value("process_resident_memory_bytes"),
    dbBytes: metrics.value("etcd_mvcc_db_total_size_in_bytes") ?? 0,
    dbBytesInUse: metrics.value("etcd_mvcc_db_total_size_in_use_in_bytes") ?? 0,
    keys: metrics.value("etcd_debugging_mvcc_keys_total") ?? 0,
    watchers: metrics.value("etcd_debugging_mvcc_watcher_total") ?? 0,
  };
}

export type FsyncFigures = Pick<HistoryPoint, "fsyncs" | "slowFsyncs" | "fsyncMeanMs" | "fsyncP99Ms">;

export function fsyncFigures(seconds: Distribution): FsyncFigures {
  return {
    fsyncs: seconds.count,
    slowFsyncs: countAbove(seconds, slowFsyncSeconds),
    fsyncMeanMs: meanOf(seconds, 1000),
    fsyncP99Ms: quantileOf(seconds, 0.99, 1000),
  };
}
