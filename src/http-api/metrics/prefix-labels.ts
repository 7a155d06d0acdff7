/** The `prefix` label, the only label that is derived from keys. */
import { compareBytes } from "../../base/bytes.ts";
import { printableKey } from "../../base/printable-key.ts";
import type { Store } from "../../mvcc/store.ts";
import type { PrefixTotals } from "../../mvcc/usage/usage.ts";

/** @returns undefined if the prefix is also a whole key, or may have been one when it was measured. */
export function prefixLabel(
  store: Pick<Store, "firstKey">,
  { prefix, liveBytes, historyBytes }: PrefixTotals & { readonly prefix: Uint8Array },
): string | undefined {
  const first = store.firstKey({ from: prefix });
  const hasRows = first !== undefined && compareBytes(first.subarray(0, prefix.length), prefix) === 0;
  const mayBeKey = hasRows ? first.length === prefix.length : liveBytes + historyBytes > 0;
  return mayBeKey ? undefined : printableKey(prefix);
}

/** Removes the samples that have the label, before a member's metrics are passed on. */
export function withoutPrefixLabels(text: string): string {
  return text.replaceAll(/(?<=^|\n)quorate_\w+\{(?:[^\n]*,)?prefix="[^\n]*\n?/g, "");
}
