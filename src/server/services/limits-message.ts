/** A member's prefix quotas as `quoratepb.Limits`. */
import type { Limits } from "../../wire/gen/quoratepb/space.ts";
import type { PrefixQuotas, QuotaUsage } from "../contract/prefix-quotas.ts";

/** @returns undefined without a limits file. */
export function limitsMessage(quotas: PrefixQuotas, usages: readonly QuotaUsage[]): Limits | undefined {
  const { limits, fileError } = quotas;
  if (limits === undefined) return undefined;
  return {
    fingerprint: limits.fingerprint,
    fileError: fileError ?? "",
    quotaCount: limits.quotas.length,
    quotas: usages.map(({ rule, exceededWrites, children, prefixes }) => ({
      name: rule.name,
      prefix: rule.prefix,
      isPerChild: rule.isPerChild,
      isEnforced: rule.isEnforced,
      bytesLimit: finite(rule.limits.liveBytes),
      keysLimit: finite(rule.limits.keys),
      historyLimit: finite(rule.limits.historyBytes),
      exceededWrites,
      lastRejection: quotas.lastRejectionOf(rule),
      children,
      prefixes: [...prefixes],
    })),
  };
}

function finite(limit: number): number | undefined {
  return limit === Infinity ? undefined : limit;
}
