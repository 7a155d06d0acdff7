/**
 * `quorate_prefix_quota_*` and `quorate_limits_file_*`, as of the last measurement. For a scraper that may not see
 * key prefixes, the `prefix` label is omitted, and a per-child quota shows only its fullest child.
 */
import type { Member } from "../../server/contract/member.ts";
import type { QuotaUsage } from "../../server/contract/prefix-quotas.ts";
import { prefixLabel } from "./prefix-labels.ts";
import type { Labels, MetricsRegistry, Sample } from "./registry.ts";

const resources = [
  ["bytes", "liveBytes"],
  ["keys", "keys"],
  ["history", "historyBytes"],
] as const;

export function registerPrefixQuotaMetrics(
  registry: MetricsRegistry,
  { prefixQuotas: quotas, store }: Pick<Member, "prefixQuotas" | "store">,
): void {
  registry.gauge("quorate_limits_file_info", "1, with the fingerprint of the limits in effect.", () =>
    quotas.limits === undefined ? [] : [{ labels: { fingerprint: quotas.limits.fingerprint }, value: 1 }],
  );
  registry.gauge("quorate_limits_file_valid", "0 if the limits file is unreadable or invalid, otherwise 1.", () =>
    quotas.limits === undefined ? [] : [{ value: quotas.fileError === undefined ? 1 : 0 }],
  );
  registry.gauge("quorate_prefix_quota_limit", "Each limit of a prefix quota: bytes, keys or history.", () =>
    quotas.latest.flatMap((usage) =>
      limited(usage).map(([resource, field]) => ({
        labels: { ...labelsOf(usage), resource },
        value: usage.rule.limits[field],
      })),
    ),
  );
  registry.gauge(
    "quorate_prefix_quota_used",
    "Usage against quorate_prefix_quota_limit, for the prefix or its fullest children.",
    ({ showsPrefixes }) =>
      quotas.latest.flatMap((usage) =>
        usedSamples(usage, (used) => (showsPrefixes ? prefixLabel(store, used) : undefined)),
      ),
  );
  registry.counter(
    "quorate_prefix_quota_exceeded_total",
    "Writes beyond a prefix quota. They were rejected if the mode is enforce.",
    () => quotas.latest.map((usage) => ({ labels: labelsOf(usage), value: usage.exceededWrites })),
  );
}

function labelsOf({ rule }: QuotaUsage): Labels {
  return { quota: rule.name, mode: rule.isEnforced ? "enforce" : "report" };
}

function limited({ rule }: QuotaUsage): (typeof resources)[number][] {
  return resources.filter(([, field]) => rule.limits[field] !== Infinity);
}

/** A series must be unique, so of the prefixes with the same label only the fullest is exported. */
function usedSamples(
  usage: QuotaUsage,
  labelOf: (used: QuotaUsage["prefixes"][number]) => string | undefined,
): Sample[] {
  const samples = new Map<string | undefined, Sample[]>();
  for (const used of usage.prefixes) {
    const prefix = labelOf(used);
    if (samples.has(prefix)) continue;
    const labels = { ...labelsOf(usage), ...(prefix !== undefined && { prefix }) };
    samples.set(
      prefix,
      limited(usage).map(([resource, field]) => ({ labels: { ...labels, resource }, value: used[field] })),
    );
  }
  return [...samples.values()].flat();
}
