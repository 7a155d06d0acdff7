/**
 * The library behind `quorate doctor`, `quorate top` and the console. It reads `quoratepb.Statistics` where a member has it and
 * permits it, and `/metrics` elsewhere. Nothing here needs a quorum or writes to the cluster.
 */
import { probeKey } from "../../wire/diagnostic-header.ts";
import { defaultQuotaBytes, historyQuotaShareMax } from "./checks/history.ts";
import { slowProbeMs } from "./checks/symptoms.ts";
import type { ClusterAccess } from "./connections.ts";
import { compareData, type Consistency } from "./consistency.ts";
import { type CheckOptions, diagnose } from "./diagnose.ts";
import { DiagnosticConnections } from "./diagnostic-connections.ts";
import { mergeHeat } from "./heat-map.ts";
import { KubernetesDetector } from "./kubernetes-detector.ts";
import { type LoadSelection, type MemberLoad, mergeLoad } from "./load.ts";
import { loadRowsMax, withoutAgent } from "./load-difference.ts";
import { differingMemberLists } from "./member-lists.ts";
import { Metrics } from "../../base/metrics-reader.ts";
import {
  commitIndexOf,
  type EarlierState,
  type Observation,
  type ObservedMember,
  positionOf,
  summarize,
} from "./observation.ts";
import type { OwnRequests } from "./own-requests.ts";
import { probeQuorum } from "./quorum-probe.ts";
import { Scraper } from "./scraper.ts";
import { ServedCertificates } from "./served-certificates.ts";
import { plainShell } from "./shell.ts";
import { readMemberSpace, type MemberSpace } from "./space.ts";
import { type HealthOptions, StatisticsCache } from "./statistics-cache.ts";
import { accessLimitations, callStatistics, statisticsMethods } from "./statistics-methods.ts";
import { type SurveyedMember, Surveyor } from "./survey.ts";
import { counted, printableEndpoint } from "./text.ts";
import { Timeline } from "./timeline.ts";
import type {
  Diagnosis,
  History,
  LoadReport,
  MemberHistory,
  MetricsHistory,
  PrefixHeatMap,
  TimelineEvent,
} from "./types.ts";

export const defaultWindowSeconds = 300;
const loadWindowSeconds = 60;
const hourSeconds = 3600;
/** A row that is large in the cluster may be small on one member, so each member sends more rows than the report has. */
const rowsPerReportedRow = 3;
const earlierMinMs = 1_000;
const earlierMaxMs = 60_000;

export interface WindowOption {
  readonly windowSeconds?: number;
}

export class Inspector {
  readonly #access: ClusterAccess;
  readonly #connections: DiagnosticConnections;
  readonly #cache: StatisticsCache;
  readonly #timeline = new Timeline();
  readonly #surveyor: Surveyor;
  readonly #scraper: Scraper;
  readonly #served: ServedCertificates;
  readonly #kubernetes: KubernetesDetector;
  readonly #own: OwnRequests | undefined;
  /** Oldest first. */
  #states: (Omit<EarlierState, "ageMs"> & { readonly monotonicMs: number })[] = [];

  /** @param own - the caller's other requests, which {@link load} and {@link heatMap} leave out. */
  constructor(access: ClusterAccess, own?: OwnRequests) {
    this.#own = own;
    this.#access = access;
    this.#connections = new DiagnosticConnections(access);
    this.#cache = new StatisticsCache(this.#connections);
    this.#surveyor = new Surveyor(this.#connections);
    this.#scraper = new Scraper(access, (id) => [
      ...this.#connections.trafficTo(id),
      ...this.#connections.endpointsOf(id).flatMap((endpoint) => own?.trafficTo(endpoint) ?? []),
    ]);
    this.#served = new ServedCertificates(access);
    this.#kubernetes = new KubernetesDetector(this.#connections);
  }

  /** Lag and the rates of upstream members are measured against an earlier call. @throws only for wrong credentials. */
  async diagnose(options: WindowOption & CheckOptions = {}): Promise<Diagnosis> {
    return diagnose(await this.observe(options), options);
  }

  /** The input of {@link diagnose}. */
  async observe(options: WindowOption & Pick<HealthOptions, "hasAllMetrics"> = {}): Promise<Observation> {
    const { windowSeconds = defaultWindowSeconds, hasAllMetrics } = options;
    const { clock } = this.#access;
    const startedMs = clock.monotonic();
    const survey = await this.#surveyor.survey();
    this.#cache.retain(survey.members);
    const wanted = { historySeconds: windowSeconds, hasAllMetrics };
    const members = await Promise.all(survey.members.map((member) => this.#observeMember(member, wanted)));
    const selection = { limit: 100, order: "bytes" } as const;
    const seconds = Math.min(windowSeconds, loadWindowSeconds);
    const loads = await Promise.all(members.map((member) => this.#loadOf(member, seconds, selection, member)));
    const at = clock.now();
    const earlier = this.#remember(members, startedMs);
    const { loginError } = this.#connections;
    const isKubernetes = await this.#isKubernetes(members);
    const context = { earlier, loginError, isKubernetes, shell: this.#access.shell ?? plainShell };
    const observation = { ...survey, at, windowSeconds, members, load: mergeLoad(loads, at, selection), ...context };
    this.#timeline.note(observation);
    return observation;
  }

  /** Members read their whole database for this, so {@link diagnose} does not include it. */
  async compare({ members }: Observation, { scansUpstream = false } = {}): Promise<Consistency> {
    const [data, memberLists] = await Promise.all([
      compareData(this.#connections, members, scansUpstream),
      this.#surveyor.votersWithLeader().then((voters) => differingMemberLists(this.#connections, voters)),
    ]);
    return { ...data, memberLists };
  }

  async load(options: WindowOption & Partial<LoadSelection> = {}): Promise<LoadReport> {
    const { windowSeconds = loadWindowSeconds, limit = 20, order = "time" } = options;
    const { members } = await this.#surveyor.survey();
    const own = this.#own;
    const wanted = { limit: own === undefined ? limit : loadRowsMax / rowsPerReportedRow, order };
    const loads = await Promise.all(members.map((member) => this.#loadOf(member, windowSeconds, wanted)));
    const merge = (parts: readonly MemberLoad[]) => mergeLoad(parts, this.#access.clock.now(), { limit, order });
    if (own === undefined) return merge(loads);
    const report = merge(
      loads.map((load) => ({ ...load, response: load.response && withoutAgent(load.response, own.userAgent) })),
    );
    // Any client can claim the user agent, so the report states what it omits.
    const omitted = merge(loads).total.requests - report.total.requests;
    const note = `Not counted: ${counted(omitted, "request")} with the user agent ${own.userAgent}.`;
    return omitted < 1 ? report : { ...report, limitations: [...report.limitations, note] };
  }

  async history(): Promise<History> {
    const [metrics, heatMap] = await Promise.all([this.metrics(), this.heatMap()]);
    return { ...metrics, heatMap };
  }

  async metrics({ windowSeconds: historySeconds = hourSeconds }: WindowOption = {}): Promise<MetricsHistory> {
    const { members } = await this.#surveyor.survey();
    const results = await Promise.all(
      members.map(async (member) => {
        const { name } = member;
        const { access, response } = await this.#cache.health(member, { historySeconds });
        if (response === undefined) await this.#scraper.scrape(member);
        const history: MemberHistory = response
          ? { name, source: "member", points: response.history }
          : { name, source: "sampled", points: this.#scraper.points(member, historySeconds) };
        return { name, access, history };
      }),
    );
    return {
      members: results.map(({ history }) => history),
      limitations: accessLimitations(results, "history is sampled from now on, without latency or prefixes"),
    };
  }

  async heatMap(): Promise<PrefixHeatMap> {
    const { members } = await this.#surveyor.survey();
    this.#cache.retain(members);
    const reported = await Promise.all(members.map((member) => this.#cache.heat(member)));
    const endpoints = members.flatMap(({ id }, at) =>
      reported[at].length > 0 ? this.#connections.endpointsOf(id) : [],
    );
    const heatMap = mergeHeat(reported.flat());
    return this.#own?.subtractFrom(heatMap, endpoints) ?? heatMap;
  }

  /** The events that the observations so far have found, newest first. */
  timeline(): TimelineEvent[] {
    return this.#timeline.events();
  }

  /** Each member walks its key index for this. @throws the first member's error if none responds. */
  async space({ limit = 10 }: { readonly limit?: number } = {}): Promise<MemberSpace[]> {
    const { members } = await this.#surveyor.survey();
    const { timeoutMs } = this.#access;
    const results = await Promise.allSettled(
      members.map(async ({ endpoint, status, error }) => {
        if (endpoint === undefined || status === undefined)
          throw error instanceof Error ? error : new Error(String(error));
        const client = { call: this.#connections.call.bind(this.#connections, endpoint) } as Parameters<
          typeof readMemberSpace
        >[0];
        return readMemberSpace(client, { endpoint: printableEndpoint(endpoint), limit, timeoutMs });
      }),
    );
    const found = results.flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
    if (found.length === 0 && results[0]?.status === "rejected") throw results[0].reason;
    return found;
  }

  close(): void {
    this.#connections.close();
  }

  async #observeMember(member: SurveyedMember, wanted: HealthOptions): Promise<ObservedMember> {
    const { clock } = this.#access;
    const startedMs = clock.monotonic();
    const probe = this.#probeQuorum(member);
    const [figures, probeMs, { response: host }] = await Promise.all([
      this.#readFigures(member, wanted, probe),
      probe.then((isServed) => (isServed ? clock.monotonic() - startedMs : undefined)),
      callStatistics(this.#connections, member, statisticsMethods.host, {}),
    ]);
    return { ...figures, probeMs, host, servedCertificates: host === undefined ? await this.#served.of(member) : [] };
  }

  async #readFigures(
    member: SurveyedMember,
    wanted: HealthOptions,
    probe: Promise<boolean>,
  ): Promise<Omit<ObservedMember, "probeMs" | "host" | "servedCertificates">> {
    const { clock } = this.#access;
    const [sentAt, sentMs] = [clock.now(), clock.monotonic()];
    const result = await this.#cache.health(member, wanted);
    const { access, response: health } = result;
    if (health !== undefined) {
      const errorMs = (clock.monotonic() - sentMs) / 2;
      const clockOffset = { ms: health.now - sentAt - errorMs, errorMs };
      const known = { access, health, metrics: new Metrics(health.metrics), points: health.history, clockOffset };
      return { ...member, ...known, hasQuorum: await probe };
    }
    const scrape = await this.#scraper.scrape(member);
    const metrics = scrape?.metrics;
    return {
      ...member,
      id: member.id || (metrics?.samples("etcd_server_id")[0]?.labels["server_id"]?.replace(/[^\da-f]/g, "") ?? ""),
      isLearner: member.isLearner || metrics?.value("etcd_server_is_learner") === 1,
      access,
      health,
      metrics,
      points: this.#scraper.points(member, wanted.historySeconds),
      clockOffset: scrape?.clockOffset,
      hasQuorum: member.status === undefined ? metrics?.value("etcd_server_has_leader") === 1 : await probe,
    };
  }

  /** A learner serves no linearizable read. */
  async #probeQuorum({ endpoint, status }: SurveyedMember): Promise<boolean> {
    if (endpoint === undefined || status === undefined || status.leader === 0n) return false;
    if (status.isLearner) return true;
    return probeQuorum(this.#connections, endpoint, probeKey);
  }

  async #isKubernetes(members: readonly ObservedMember[]): Promise<boolean> {
    const large = members.find((member) => {
      const { dbBytesInUse = 0, quotaBytes = defaultQuotaBytes } = summarize(member, { members });
      return member.status !== undefined && dbBytesInUse >= quotaBytes * historyQuotaShareMax;
    });
    if (large?.endpoint !== undefined) await this.#kubernetes.check(large.endpoint);
    return this.#kubernetes.isDetected;
  }

  /** @param observed - saves a second scrape. */
  async #loadOf(
    member: SurveyedMember,
    windowSeconds: number,
    { limit, order }: LoadSelection,
    observed?: ObservedMember,
  ): Promise<MemberLoad> {
    const { name } = member;
    const request = { windowSeconds: Math.ceil(windowSeconds), limit: limit * rowsPerReportedRow, order };
    const result = await callStatistics(this.#connections, member, statisticsMethods.load, request);
    if (result.response !== undefined) return { name, ...result, increase: undefined, metrics: undefined };
    const metrics = (observed ?? (await this.#scraper.scrape(member)))?.metrics;
    return { name, ...result, increase: metrics && this.#scraper.increase(member, windowSeconds), metrics };
  }

  /** @returns the latest state that was complete a second before `startedMs`. */
  #remember(members: readonly ObservedMember[], startedMs: number): EarlierState | undefined {
    const slow = members.filter(({ metrics }) => (metrics?.value("etcd_debugging_mvcc_slow_watcher_total") ?? 0) > 0);
    const monotonicMs = this.#access.clock.monotonic();
    this.#states = this.#states.filter((state) => startedMs - state.monotonicMs <= earlierMaxMs);
    const earlier = this.#states.findLast((state) => startedMs - state.monotonicMs >= earlierMinMs);
    const withSlowWatchers = new Set(slow.map(({ name }) => name));
    const withSlowProbe = new Set(members.filter(({ probeMs = 0 }) => probeMs >= slowProbeMs).map(({ name }) => name));
    const positions = new Set(members.map(positionOf));
    this.#states.push({ monotonicMs, commitIndex: commitIndexOf(members), withSlowWatchers, withSlowProbe, positions });
    return earlier && { ...earlier, ageMs: startedMs - earlier.monotonicMs };
  }
}
