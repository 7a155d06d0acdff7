/** `quoratepb.Statistics`: the member's request statistics and recent history. It needs neither a leader nor a quorum. */
import type { Steps } from "../../base/steps.ts";
import { formatId } from "../../membership/member.ts";
import { describeUsage } from "../usage/summary.ts";
import { Code } from "../../wire/errors.ts";
import {
  HealthRequest,
  HealthResponse,
  HeatRequest,
  HeatResponse,
  LoadRequest,
  LoadResponse,
  type LoadRow,
  type SlowRequest,
} from "../../wire/gen/quoratepb/statistics.ts";
import { compareLoad, isLoadOrder, type loadOrders } from "../contract/load-order.ts";
import { identityOf } from "../statistics/clients.ts";
import { type Label, noLabel } from "../statistics/label.ts";
import type { Row } from "../statistics/load-table.ts";
import { minuteOf } from "../statistics/load-window.ts";
import { pointsCovering } from "../statistics/metric-history.ts";
import type { SlowCall } from "../statistics/request-statistics.ts";
import { limitsMessage } from "./limits-message.ts";
import type { ServiceContext } from "./service-context.ts";
import type { MethodRegistry } from "./token-gate.ts";

const defaultWindowSeconds = 60;
const defaultLimit = 20;
const limitMax = 300;
const metricPrefixesMax = 100;
const minuteMs = 60_000;
const hourMs = 3_600_000;
const operation = "statistics report";

export function registerStatisticsService(server: MethodRegistry, context: ServiceContext): void {
  server.unary(
    "/quoratepb.Statistics/Load",
    context.unary(LoadRequest, LoadResponse, (request, _reply, call) => {
      const order = request.order || "time";
      if (isLoadOrder(order)) context.respondInSlices(call, operation, load(context, request, order));
      else call.fail(Code.InvalidArgument, "order must be time, requests, bytes or errors");
    }),
  );
  server.unary(
    "/quoratepb.Statistics/Health",
    context.unary(HealthRequest, HealthResponse, async (request, reply, call) => {
      if (request.metrics.length <= metricPrefixesMax) reply(await health(context, request));
      else call.fail(Code.InvalidArgument, `at most ${metricPrefixesMax} metrics can be selected`);
    }),
  );
  server.unary(
    "/quoratepb.Statistics/Heat",
    context.unary(HeatRequest, HeatResponse, (request, _reply, call) =>
      context.respondInSlices(call, operation, heat(context, request)),
    ),
  );
}

function* load(context: ServiceContext, request: LoadRequest, order: keyof typeof loadOrders): Steps<Uint8Array> {
  const { requests, watchLag } = context.statistics;
  const limit = Math.min(request.limit || defaultLimit, limitMax);
  yield* requests.collectStreams();
  const bucket = yield* requests.window.since((request.windowSeconds || defaultWindowSeconds) * 1000);
  function* top(rows: readonly Row[]): Steps<LoadRow[]> {
    if (context.meter.spend(rows.length)) yield;
    const sorted = rows.toSorted((a, b) => compareLoad(order, a.load, b.load));
    return sorted.slice(0, limit).map(rowMessage);
  }
  const hourAgo = context.member.platform.clock.now() - hourMs;
  const slowCalls = requests.slowCalls.list().filter(({ at }) => at > hourAgo);
  return LoadResponse.encode({
    header: context.coldHeader(),
    seconds: bucket.durationMs / 1000,
    total: bucket.total,
    clients: yield* top(bucket.clients),
    methods: yield* top(bucket.methods),
    prefixes: yield* top(bucket.prefixes),
    requests: yield* top(bucket.requests),
    watchers: yield* watchLag.groups(limit),
    slowRequests: slowCalls.reverse().slice(0, limit).map(slowMessage),
    overdueRequests: requests.overdue.since(context.member.platform.clock.monotonic() - bucket.durationMs),
  }).finish();
}

async function health(context: ServiceContext, request: HealthRequest): Promise<HealthResponse> {
  const { member, statistics } = context;
  const certificates = (await statistics.process?.certificates()) ?? [];
  const { clock } = member.platform;
  const space = member.spaceUsage.summary();
  const peers = member.membership.members().filter(({ id }) => id !== member.memberId);
  return {
    header: context.coldHeader(),
    now: clock.now(),
    heartbeatIntervalMs: member.config.heartbeatIntervalMs,
    hasAutoCompaction: member.config.autoCompaction.mode !== "off",
    ...recentLists(context, request),
    links: peers.map(({ id }) => {
      const { active, recentRoundTripsMs } = member.peerMetrics.of(id);
      return { peer: formatId(id), isActive: active > 0, roundTripsMs: recentRoundTripsMs };
    }),
    certificates,
    walWaitMs: member.writeTimeline.walWaitMs(clock.monotonic()),
    spaceSummary: space === undefined ? "" : describeUsage(space),
    minutesUntilFull: space?.minutesLeft,
    shortage: member.spaceGate.shortage(),
    limits: limitsMessage(member.prefixQuotas, member.prefixQuotas.latest),
    metrics: statistics.process?.metricsText(request.metrics.length === 0 ? undefined : request.metrics) ?? "",
  };
}

function recentLists(
  { member: { events }, statistics: { run, history, leaderChanges, stalls } }: ServiceContext,
  request: HealthRequest,
): Pick<HealthResponse, "history" | "leaderChanges" | "stalls" | "events" | "cursor" | "isIncremental"> {
  const after = request.after?.run === run ? request.after : undefined;
  return {
    history: after ? history.points(after.points) : pointsCovering(history.points(), request.historySeconds),
    leaderChanges: leaderChanges.after(after?.leaderChanges ?? 0),
    stalls: stalls.after(after?.stalls ?? 0),
    events: events.after(after?.events ?? 0),
    cursor: {
      run,
      points: history.count,
      leaderChanges: leaderChanges.count,
      stalls: stalls.count,
      events: events.count,
    },
    isIncremental: after !== undefined,
  };
}

/** Encodes one minute per step: concatenated protobuf messages decode as one. */
function* heat(context: ServiceContext, request: HeatRequest): Steps<Uint8Array> {
  const parts = [HeatResponse.encode({ header: context.coldHeader(), minutes: [] }).finish()];
  const buckets = context.statistics.requests.window.minutes();
  const first = request.minutes === 0 ? -Infinity : minuteOf(buckets[buckets.length - 1]) - request.minutes * minuteMs;
  for (const bucket of buckets.filter((one) => minuteOf(one) >= first)) {
    const minute = { start: minuteOf(bucket), total: bucket.total, prefixes: bucket.prefixes.map(rowMessage) };
    parts.push(HeatResponse.encode({ header: undefined, minutes: [minute] }).finish());
    if (context.meter.spend(2 * minute.prefixes.length)) yield;
  }
  return Buffer.concat(parts);
}

function rowMessage({ client, method, prefix, load: totals }: Row): LoadRow {
  const identity = client === noLabel ? undefined : identityOf(client);
  return { client: identity, method: method.key, prefix: prefixBytes(prefix), totals };
}

function slowMessage({ client, method, prefix, phases, ...rest }: SlowCall): SlowRequest {
  return { ...rest, ...phases, client: identityOf(client), method: method.key, prefix: prefixBytes(prefix) };
}

function prefixBytes({ key }: Label): Uint8Array | undefined {
  return key === "" ? undefined : Buffer.from(key, "latin1");
}
