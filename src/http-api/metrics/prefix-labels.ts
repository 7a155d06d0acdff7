/** The `prefix` label, the only label that is derived from keys. */
import { compareBytes } from "../../base/bytes.ts";
import { printableKey } from "../../base/printable-key.ts";
import type { Member } from "../../server/contract/member.ts";
import type { QuotaUsage } from "../../server/contract/prefix-quotas.ts";

/** @returns undefined if the prefix is also a whole key, or may have been one when it was measured. */
export function prefixLabel(
  store: Pick<Member["store"], "firstKey">,
  { prefix, liveBytes, historyBytes }: QuotaUsage["prefixes"][number],
): string | undefined {
  const first = store.firstKey({ from: prefix });
  const hasRows = first !== undefined && compareBytes(first.subarray(0, prefix.length), prefix) === 0;
  const mayBeKey = hasRows ? first.length === prefix.length : liveBytes + historyBytes > 0;
  return mayBeKey ? undefined : printableKey(prefix);
}

/** Reduces a member's metrics to what it shows without prefixes, before they are passed on: of a quota, only the fullest child. */
export function withoutPrefixLabels(text: string): string {
  const quotaSeries = new Set<string>();
  return text.replaceAll(
    /(?<=^|\n)(quorate_\w+)\{([^\n]*)\} (\S+\n?)/g,
    (line, name: string, labels: string, value: string) => {
      const pairs = labels.match(/\w+="(?:[^"\\]|\\.)*"/g) ?? [];
      const others = pairs.filter((pair) => !pair.startsWith("prefix="));
      if (name !== "quorate_prefix_quota_used") return others.length === pairs.length ? line : "";
      const series = `${name}{${others.join()}}`;
      if (quotaSeries.has(series)) return "";
      quotaSeries.add(series);
      return `${series} ${value}`;
    },
  );
}
