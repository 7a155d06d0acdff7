/** Which program a member runs, and its memory and CPU usage. */
import { printableText } from "../../base/printable-text.ts";
import { pointsCovering } from "../../server/statistics/metric-history.ts";
import type { Metrics } from "../../base/metrics-reader.ts";
import type { SurveyedMember } from "./survey.ts";
import type { HistoryPoint, MemberProcess, StatisticsAccess } from "./types.ts";

interface Source extends Pick<SurveyedMember, "status"> {
  readonly access: StatisticsAccess;
  readonly metrics: Metrics | undefined;
  readonly points: readonly HistoryPoint[];
}

const cpuWindowSeconds = 30;
const cpuSecondsMin = 1;

export function processOf(member: Source): MemberProcess {
  const { metrics, points } = member;
  const version = metrics?.samples("quorate_build_info").at(0)?.labels["version"];
  // Sampled points remain after a member has stopped.
  const current = metrics === undefined ? [] : points;
  const recent = pointsCovering(current, cpuWindowSeconds).filter(({ cpuMs }) => cpuMs !== undefined);
  const seconds = recent.reduce((sum, point) => sum + point.seconds, 0);
  const cpuSeconds = recent.reduce((sum, { cpuMs = 0 }) => sum + cpuMs / 1000, 0);
  return {
    product: productOf(member),
    quorateVersion: version && printableText(version),
    residentBytes: metrics?.value("process_resident_memory_bytes"),
    anonymousBytes: metrics?.value("quorate_memory_anonymous_bytes"),
    memoryLimitBytes: metrics?.value("quorate_memory_limit_bytes") || undefined,
    cpuCores: seconds >= cpuSecondsMin ? cpuSeconds / seconds : undefined,
  };
}

/** A missing statistics service proves nothing: older quorate members lack it too. */
function productOf({ metrics, access, status }: Source): MemberProcess["product"] {
  const runtime = metrics?.samples("etcd_server_go_version").at(0)?.labels["server_go_version"];
  if (runtime !== undefined) return runtime.startsWith("node") ? "quorate" : "etcd";
  return access === "available" || (access === "not-permitted" && status !== undefined) ? "quorate" : undefined;
}
