/** What clients experience, whatever the cause: latency, errors, and the total traffic of reads. */
import { operationKind } from "../../../server/statistics/operations.ts";
import { overdueMs } from "../../../server/statistics/overdue-requests.ts";
import type { Observation, ObservedMember } from "../observation.ts";
import { connected } from "../shell.ts";
import { counted, describeClient, duration, listNames, percent, size } from "../text.ts";
import type { LoadRow, Step } from "../types.ts";
import { checkHeavyClients, describeRow, pagingStep } from "./clients.ts";
import { type Draft, inspect, logStep, thisMachine } from "./remedies.ts";

const requestsMin = 10;
const meanMaxMs = 100;
/** Also the limit for the mean of lists, which take longer by nature. */
const slowRequestMs = overdueMs;
const slowRequestsMin = 3;
const slowShareMax = 0.01;
/** For the inspector's own linearizable read, in two observations. */
export const slowProbeMs = 500;
const errorsMin = 10;
const errorShareMax = 0.05;
/** Twice the limit of one client. */
const readBytesPerMinuteMax = 128_000_000;
/** For members without statistics, whose short sample includes watch events. */
const sampledBytesPerSecondMax = 10_000_000;
const listedRowsMax = 3;

export function checkLatency(observation: Observation): Draft[] {
  const { load, members, earlier } = observation;
  const period = duration(load.seconds * 1000);
  const rows = load.methods.filter(isData);
  const slowMethods = rows.filter(
    ({ method = "", requests, timeMs }) =>
      requests >= requestsMin && timeMs / requests >= (/list|Stream/.test(method) ? slowRequestMs : meanMaxMs),
  );
  const slowCount = load.overdueRequests ?? 0;
  const isFrequent = slowCount >= Math.max(slowRequestsMin, slowShareMax * sum(rows, "requests"));
  const sampled = members.filter(({ health }) => health === undefined);
  const probed = sampled.filter(({ name, probeMs = 0 }) => probeMs >= slowProbeMs && earlier?.withSlowProbe.has(name));
  const evidence = [
    ...slowMethods.map(
      ({ method, requests, timeMs, maxMs }) =>
        `${method}: ${counted(requests, "request")} in ${period} took ${duration(timeMs / requests)} on average` +
        (maxMs > 0 ? `, at most ${duration(maxMs)}` : ""),
    ),
    ...(isFrequent ? [`${counted(slowCount, "request")} took over ${duration(slowRequestMs)} in ${period}`] : []),
    ...probed.map(({ name, probeMs = 0 }) => `a linearizable read on ${name} took ${duration(probeMs)}`),
  ];
  if (evidence.length === 0) return [];
  return [
    {
      check: "high-latency",
      severity: "warning",
      summary: "Requests are slow",
      members: [],
      evidence,
      advice: "Resolve the findings about disks, CPU, memory, links and load first.",
      steps: [
        topStep(observation, "See in which phase the slow requests spend their time.", "--by slow"),
        ...probed.map((member) => logStep(member, observation)),
      ],
    },
  ];
}

export function checkErrors(observation: Observation): Draft[] {
  const { load } = observation;
  const failing = load.methods
    .filter((row) => isData(row) || row.method === "Authenticate")
    .filter(({ requests, errors }) => errors >= errorsMin && errors >= requests * errorShareMax);
  if (failing.length === 0) return [];
  const methods = failing.map(({ method = "" }) => method);
  const sources = load.requests
    .filter(({ method = "", errors }) => errors > 0 && methods.includes(method))
    .sort((one, other) => other.errors - one.errors);
  const errors = sum(failing, "errors");
  return [
    {
      check: "request-errors",
      severity: "warning",
      summary: `${percent(errors / Math.max(errors, sum(failing, "requests")))} of the ${listNames(methods)} requests failed in the last ${duration(load.seconds * 1000)}`,
      members: [],
      evidence: [
        ...failing.map(
          (row) => `${row.method}: ${counted(row.errors, "error")} in ${counted(row.requests, "request")}`,
        ),
        ...sources
          .slice(0, listedRowsMax)
          .map((row) => `${clientOf(row)}${row.method} ${row.prefix?.text ?? ""}: ${counted(row.errors, "error")}`),
      ],
      advice:
        "The clients' logs have the error messages. Resolve any finding about quorum, space, alarms or evictions first.",
      steps: [topStep(observation, "See whose requests fail.", "--by requests --sort errors")],
    },
  ];
}

export function checkReadTraffic(observation: Observation): Draft[] {
  const { load, members } = observation;
  const finding = {
    check: "heavy-load",
    severity: "warning",
    advice: "No single client is responsible. Large lists cost memory and CPU, and delay other requests.",
    steps: [
      topStep(observation, "See who reads the most.", "--by requests --sort bytes"),
      pagingStep("the clients' hosts"),
    ],
  } as const;
  const busy = members.filter(
    (member) => member.health === undefined && sampledRate(member) >= sampledBytesPerSecondMax,
  );
  if (busy.length > 0) {
    const names = busy.map(({ name }) => name);
    const evidence = busy.map(
      (member) => `${member.name}: ${size(sampledRate(member))} a second, watch events included`,
    );
    const advice = "Large lists cost memory and CPU, and delay other requests. /metrics does not name the clients.";
    return [{ ...finding, summary: `Clients read heavily from ${listNames(names)}`, members: names, evidence, advice }];
  }
  const heavy = new Set(checkHeavyClients(observation).flatMap(({ client }) => (client ? describeClient(client) : [])));
  const reads = load.requests.filter(isRead).sort((one, other) => other.sentBytes - one.sentBytes);
  const explained = reads.filter(({ client }) => client !== undefined && heavy.has(describeClient(client)));
  const total = sum(load.methods.filter(isRead), "sentBytes");
  if (total - sum(explained, "sentBytes") < readBytesPerMinuteMax * Math.max(1, load.seconds / 60)) return [];
  return [
    {
      ...finding,
      summary: `Clients read ${size(total)} in ${duration(load.seconds * 1000)}`,
      members: [],
      evidence: reads.slice(0, listedRowsMax).map((row) => `${clientOf(row)}${describeRow(row)}`),
    },
  ];
}

function sampledRate({ points }: ObservedMember): number {
  const last = points.at(-1);
  return last === undefined || last.reads === 0 ? 0 : (last.sentBytes - (last.snapshotBytes ?? 0)) / last.seconds;
}

export function topStep(observation: Observation, action: string, flags: string): Step {
  if (observation.members.every(({ health }) => health === undefined)) {
    const all = "See the requests and errors by method, the traffic and the disk latency.";
    return inspect(thisMachine, all, connected(observation, "quorate top --once"));
  }
  return inspect(thisMachine, action, connected(observation, `quorate top --once ${flags}`));
}

function clientOf({ client }: LoadRow): string {
  return client === undefined ? "" : `${describeClient(client)}, `;
}

/** Key-value and lease requests. Maintenance, locks and streams may take long by design. */
function isData({ method = "" }: Pick<LoadRow, "method">): boolean {
  return method !== "Compact" && operationKind(method.split(" ")[0]) !== "other";
}

function isRead({ method = "" }: LoadRow): boolean {
  return /^(Range|Txn)/.test(method);
}

function sum(rows: readonly LoadRow[], figure: "requests" | "errors" | "sentBytes"): number {
  return rows.reduce((total, row) => total + row[figure], 0);
}
