/** Judges a seed from both servers' outcomes, and summarizes a run. */
import { median } from "../quantiles.ts";
import { type Evidence, expectedReason } from "./expected-failures.ts";
import type { Plan } from "./plan.ts";

export interface Outcome extends Evidence {
  /** The number of failed calls by source and message. */
  readonly failures: Readonly<Record<string, number>>;
  /** Anonymous memory of the worst member, from its start. */
  readonly peakMiB: number;
  /** The sum over all members, during the burst. */
  readonly cpuSeconds: number;
  readonly seconds: number;
  /** The bystander's slowest call. */
  readonly bystanderSeconds: number;
}

const serverNames = ["quorate", "baseline", "etcd"] as const;
export type ServerName = (typeof serverNames)[number];

export interface SeedResult {
  readonly plan: Plan;
  readonly quorate?: Outcome;
  /** Undefined if only quorate ran. */
  readonly etcd?: Outcome;
  /** Another build, for the ratios only. */
  readonly baseline?: Outcome;
  /** Why the seed could not be measured. */
  readonly error?: string;
}

/**
 * EXPECTED: quorate failed as expected-failures.ts describes.
 * UNSERVED: upstream failed a call or exceeded the limit, so the seed demands nothing of quorate.
 */
const verdicts = ["PASS", "FAIL", "EXPECTED", "UNSERVED", "ERROR"] as const;
type Verdict = (typeof verdicts)[number];

function isServed({ limitMiB = Infinity }: Plan, outcome: Outcome): boolean {
  return failedCalls(outcome) === 0 && outcome.peakMiB <= limitMiB;
}

/** No expected failure excuses a member that exceeds the limit. */
export function expectedFailureOf({ plan, quorate }: SeedResult): string | undefined {
  if (quorate === undefined || quorate.peakMiB > (plan.limitMiB ?? Infinity)) return undefined;
  return expectedReason(plan, Object.keys(quorate.failures), quorate);
}

function failedCalls({ failures }: Outcome): number {
  return Object.values(failures).reduce((sum, count) => sum + count, 0);
}

function hasWrongResponse({ failures }: Outcome): boolean {
  return Object.keys(failures).some((message) => message.includes("wrong response"));
}

export function verdictOf(result: SeedResult): Verdict {
  const { plan, quorate, etcd, error } = result;
  if (error !== undefined || quorate === undefined) return "ERROR";
  const failure = expectedFailureOf(result) === undefined ? "FAIL" : "EXPECTED";
  if (etcd === undefined) return isServed(plan, quorate) ? "PASS" : failure;
  // Upstream is the specification, so the generator's check is wrong.
  if (hasWrongResponse(etcd)) return "ERROR";
  if (hasWrongResponse(quorate)) return "FAIL";
  if (!isServed(plan, etcd)) return "UNSERVED";
  return isServed(plan, quorate) ? "PASS" : failure;
}

/** A run without a passed seed has shown nothing. */
export function isSuccess(results: readonly SeedResult[]): boolean {
  const found = new Set(results.map(verdictOf));
  return found.has("PASS") && !found.has("FAIL") && !found.has("ERROR");
}

export function describeOutcomes(result: SeedResult): string[] {
  return serverNames.flatMap((name) => {
    const outcome = result[name];
    if (outcome === undefined) return [];
    const { peakMiB, cpuSeconds, seconds, bystanderSeconds } = outcome;
    const excess = peakMiB > (result.plan.limitMiB ?? Infinity) ? " (over the limit)" : "";
    return [
      `  ${name.padEnd(9)}${failedCalls(outcome)} failed, ${peakMiB} MiB${excess}, CPU ${cpuSeconds.toFixed(2)} s, ` +
        `burst ${seconds.toFixed(1)} s, slowest bystander call ${bystanderSeconds.toFixed(2)} s`,
      ...Object.entries(outcome.failures).map(([message, count]) => `           ${count} x ${message}`),
      ...outcome.evictions.map((eviction) => `           evictions by the ${eviction}`),
    ];
  });
}

export function summarize(results: readonly SeedResult[]): string[] {
  const counts = verdicts.map((verdict) => {
    const seeds = results.filter((result) => verdictOf(result) === verdict).map(({ plan }) => plan.seed);
    return `${seeds.length} ${verdict}${verdict === "PASS" || seeds.length === 0 ? "" : ` (${seeds.join(",")})`}`;
  });
  const worse = results.filter((result) => verdictOf(result) === "UNSERVED" && isWorse(result));
  const others = serverNames.filter((name) => name !== "quorate" && results.some((result) => name in result));
  return [
    counts.join(", "),
    ...(worse.length > 0 ? [`unserved, and worse on quorate: ${worse.map(({ plan }) => plan.seed).join(",")}`] : []),
    ...others.flatMap((name) => [
      describeRatios(results, name, "CPU", "cpuSeconds"),
      describeRatios(results, name, "memory", "peakMiB"),
    ]),
  ];
}

function isWorse({ plan, quorate, etcd }: SeedResult): boolean {
  if (quorate === undefined || etcd === undefined) return false;
  return (
    failedCalls(quorate) > failedCalls(etcd) || quorate.peakMiB > Math.max(etcd.peakMiB, plan.limitMiB ?? Infinity)
  );
}

/** Omits seeds with failed calls, which did less work, and unserved seeds, where upstream's garbage collector thrashes. */
function describeRatios(
  results: readonly SeedResult[],
  name: ServerName,
  title: string,
  figure: "cpuSeconds" | "peakMiB",
): string {
  const ratios = results.flatMap(({ plan, quorate, [name]: other }) =>
    quorate && other && failedCalls(quorate) === 0 && isServed(plan, other)
      ? [{ seed: plan.seed, ratio: quorate[figure] / other[figure] }]
      : [],
  );
  if (ratios.length === 0) return `${title}, quorate / ${name}: no comparable seed`;
  const worst = ratios.reduce((a, b) => (b.ratio > a.ratio ? b : a));
  const middle = median(ratios.map(({ ratio }) => ratio));
  return `${title}, quorate / ${name}: median ${middle.toFixed(2)}, worst ${worst.ratio.toFixed(2)} (seed ${worst.seed}) of ${ratios.length}`;
}
