/** `quorate_usage_*`: database usage as of the last sample (see `SpaceUsage`), in total and for up to 20 key prefixes. */
import type { Member, SpaceUsage } from "../../server/contract/member.ts";
import { prefixLabel } from "./prefix-labels.ts";
import type { MetricsRegistry, Sample } from "./registry.ts";

const prefixesMax = 20;

type Sources = Pick<Member, "spaceUsage" | "store">;
type PrefixUsage = NonNullable<SpaceUsage["latest"]>["prefixes"][number];

export function registerUsageMetrics(registry: MetricsRegistry, member: Sources): void {
  registry.gauge(
    "quorate_usage_live_bytes",
    "Database bytes used by the current revisions of all keys.",
    () => member.store.usage.liveBytes,
  );
  registry.gauge(
    "quorate_usage_history_bytes",
    "Database bytes used by older revisions and tombstones, which compaction removes.",
    () => member.store.usage.historyBytes,
  );
  const prefixGauge = (name: string, help: string, value: (usage: PrefixUsage) => number): void =>
    registry.gauge(`quorate_usage_prefix_${name}`, help, ({ showsPrefixes }) =>
      showsPrefixes ? samplesOf(member, value) : [],
    );
  prefixGauge("live_bytes", "quorate_usage_live_bytes for each of the largest prefixes.", ({ liveBytes }) => liveBytes);
  prefixGauge(
    "history_bytes",
    "quorate_usage_history_bytes for each of the largest prefixes.",
    ({ historyBytes }) => historyBytes,
  );
  prefixGauge("keys", "Number of keys in each of the largest prefixes.", ({ keys }) => keys);
}

/** A series must be unique, so if two prefixes have the same truncated text, only the larger one is exported. */
function samplesOf({ spaceUsage, store }: Sources, value: (usage: PrefixUsage) => number): Sample[] {
  const samples = new Map<string, Sample>();
  for (const entry of spaceUsage.latest?.prefixes ?? []) {
    const prefix = entry.isKey ? undefined : prefixLabel(store, entry);
    if (prefix !== undefined && !samples.has(prefix)) samples.set(prefix, { labels: { prefix }, value: value(entry) });
    if (samples.size === prefixesMax) break;
  }
  return [...samples.values()];
}
