/** Compares the observations of two clusters. */
import type { Observation } from "./observation.ts";
import { type Aspect, intended, type Rule, type Setting, upstreamOnlyRaces, variations } from "./tolerated.ts";

/** Separates a prompt end from the request timeout, and allows for elections and a busy machine. */
const toleranceMs = 4000;

export interface Comparison {
  /** One text for each group of calls that differ in the same way. */
  readonly differences: string[];
  /** The number of calls to which each intended difference applied. */
  readonly applied: Map<string, number>;
}

function differingAspects(upstream: Observation, ours: Observation): Aspect[] {
  const aspects = (["end", "responses", "left"] as const).filter((aspect) => upstream[aspect] !== ours[aspect]);
  if (upstream.times.length === 0 || ours.times.length === 0) return aspects;
  // A call ends in response to one of the steps, whose times differ between the clusters.
  const isSimultaneous = upstream.times.some((ms, step) => {
    const followsStep = step === 0 || (ms > 0 && ours.times[step] > 0);
    return followsStep && Math.abs(ms - ours.times[step]) <= toleranceMs;
  });
  return isSimultaneous ? aspects : [...aspects, "time"];
}

function covers(rule: Rule, setting: Setting, upstream: Observation, ours: Observation): boolean {
  const { call, transport, limit } = upstream;
  const text = ({ end, responses, left }: Observation): string => `${end} | ${responses} | ${left}`;
  return (
    (rule.states?.test(setting.state) ?? true) &&
    (rule.calls?.test(call) ?? true) &&
    (rule.transports?.includes(transport) ?? true) &&
    (rule.limits?.includes(limit) ?? true) &&
    (rule.upstream?.test(text(upstream)) ?? true) &&
    (rule.ours?.test(text(ours)) ?? true) &&
    (rule.when?.(upstream, ours) ?? true)
  );
}

/** @param isControl - both clusters are upstream's, so no difference is intended. */
export function compare(
  setting: Setting,
  [upstreams, others]: readonly (readonly Observation[])[],
  isControl: boolean,
): Comparison {
  const groups = new Map<string, string[]>();
  const applied = new Map<string, number>();
  const races = isControl
    ? [...variations, ...upstreamOnlyRaces, ...intended.filter(({ isRace }) => isRace)]
    : variations;
  for (const [at, upstream] of upstreams.entries()) {
    const ours = others[at];
    let aspects = differingAspects(upstream, ours);
    const tolerate = (rule: Rule): boolean => {
      const before = aspects.length;
      aspects = aspects.filter((aspect) => !rule.aspects.includes(aspect));
      return aspects.length < before;
    };
    for (const rule of races) {
      if (covers(rule, setting, upstream, ours) || covers(rule, setting, ours, upstream)) tolerate(rule);
    }
    for (const rule of isControl ? [] : intended) {
      if (covers(rule, setting, upstream, ours) && tolerate(rule)) {
        applied.set(rule.row, (applied.get(rule.row) ?? 0) + 1);
      }
    }
    if (aspects.length === 0) continue;
    const show = (observation: Observation): string =>
      aspects
        .map((aspect) => {
          if (aspect === "time") return `after ${Math.round(observation.times[0] / 1000)} s`;
          return `${aspect}: ${observation[aspect] || "nothing"}`;
        })
        .join("; ");
    const text = `    upstream: ${show(upstream)}\n    ${isControl ? "upstream" : "quorate "}: ${show(ours)}`;
    groups.set(text, [...(groups.get(text) ?? []), `${upstream.call}/${upstream.transport}/${upstream.limit}`]);
  }
  return { differences: [...groups].map(([text, cells]) => `  ${cells.join(" ")}\n${text}`), applied };
}
