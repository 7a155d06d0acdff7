/** Reads a member's health and heat map incrementally: each request asks only for what is newer than the last response. */
import { leaderChangesMax, stallsMax } from "../../server/statistics/member-statistics.ts";
import { pointsCovering, pointsMax } from "../../server/statistics/metric-history.ts";
import { eventKinds, eventLevels, eventsMax } from "../../server/contract/event-log.ts";
import type { HealthResponse, HeatMinute, MemberEvent } from "../../wire/gen/quoratepb/statistics.ts";
import type { Connections } from "./connections.ts";
import { polledMetrics } from "./polled-metrics.ts";
import { callStatistics, statisticsMethods, type StatisticsResult } from "./statistics-methods.ts";
import type { SurveyedMember } from "./survey.ts";

const minuteMs = 60_000;
const minutesMax = 60;

export interface HealthOptions {
  readonly historySeconds: number;
  /** Default: only {@link polledMetrics}. */
  readonly hasAllMetrics?: boolean | undefined;
}

export class StatisticsCache {
  readonly #connections: Connections;
  /** By member ID. */
  readonly #health = new Map<string, { readonly historySeconds: number; readonly response: HealthResponse }>();
  readonly #heat = new Map<string, { readonly readMs: number; readonly minutes: readonly HeatMinute[] }>();

  constructor(connections: Connections) {
    this.#connections = connections;
  }

  /** Resolves to a complete response. */
  async health(member: SurveyedMember, options: HealthOptions): Promise<StatisticsResult<HealthResponse>> {
    const wantedSeconds = Math.max(1, Math.ceil(options.historySeconds));
    const cached = this.#health.get(member.id);
    const historySeconds = Math.max(wantedSeconds, cached?.historySeconds ?? 0);
    const base = cached?.historySeconds === historySeconds ? cached.response : undefined;
    const metrics = options.hasAllMetrics === true ? [] : [...polledMetrics];
    const request = { historySeconds, after: base?.cursor, metrics };
    const { access, response: part } = await callStatistics(
      this.#connections,
      member,
      statisticsMethods.health,
      request,
    );
    if (part === undefined) return { access, response: undefined };
    const response = base !== undefined && part.isIncremental ? appended(base, part) : part;
    // A concurrent request may have read a longer history.
    if (historySeconds >= (this.#health.get(member.id)?.historySeconds ?? 0)) {
      this.#health.set(member.id, { historySeconds, response });
    }
    return { access, response: { ...response, history: pointsCovering(response.history, wantedSeconds) } };
  }

  /** Oldest first. */
  async heat(member: SurveyedMember): Promise<readonly HeatMinute[]> {
    const readMs = this.#connections.access.clock.monotonic();
    const cached = this.#heat.get(member.id);
    // The minute of the last read has grown since, and so has the minute before it if its last interval was open.
    const request = { minutes: cached === undefined ? 0 : Math.ceil((readMs - cached.readMs) / minuteMs) + 1 };
    const { response } = await callStatistics(this.#connections, member, statisticsMethods.heat, request);
    if (response === undefined) return [];
    const first = response.minutes.at(0)?.start ?? Infinity;
    const older = cached?.minutes.filter(({ start }) => start < first).slice(-minutesMax) ?? [];
    const minutes = [...older, ...response.minutes];
    this.#heat.set(member.id, { readMs, minutes });
    return minutes;
  }

  /** Forgets removed members. */
  retain(members: readonly SurveyedMember[]): void {
    for (const cache of [this.#health, this.#heat]) {
      for (const id of cache.keys()) if (!members.some((member) => member.id === id)) cache.delete(id);
    }
  }
}

/** The last point of a response is the open interval, which the next response replaces. */
function appended(base: HealthResponse, part: HealthResponse): HealthResponse {
  return {
    ...part,
    isIncremental: false,
    history: [...base.history.slice(0, -1), ...part.history].slice(-pointsMax - 1),
    leaderChanges: [...base.leaderChanges, ...part.leaderChanges].slice(-leaderChangesMax),
    stalls: [...base.stalls, ...part.stalls].slice(-stallsMax),
    events: part.events.length === 0 ? base.events : newestEvents([...base.events, ...part.events]),
  };
}

function newestEvents(events: readonly MemberEvent[]): MemberEvent[] {
  const groups = eventKinds.flatMap((kind) =>
    eventLevels.flatMap((level) => events.filter((one) => one.kind === kind && one.level === level).slice(-eventsMax)),
  );
  return groups.sort((one, other) => one.sequence - other.sequence);
}
