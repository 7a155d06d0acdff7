/** Reports a member's prefix quotas, and compares the limits of members. */
import { asBuffer } from "../../base/bytes.ts";
import { quotaPrefixWarning } from "../../base/prefix-mistakes.ts";
import { printableKey } from "../../base/printable-key.ts";
import { printableText } from "../../base/printable-text.ts";
import { quotaShare } from "../../server/contract/prefix-quotas.ts";
import type { Limits, PrefixQuota } from "../../wire/gen/quoratepb/space.ts";
import type { LimitsReport, QuotaAmount, QuotaReport } from "./quota-types.ts";
import type { MemberSpace } from "./space.ts";
import { printableEndpoint } from "./text.ts";

export function limitsReport({ fingerprint, fileError, quotas }: Limits): LimitsReport {
  return {
    fingerprint: printableText(fingerprint),
    fileError: fileError === "" ? undefined : printableText(fileError),
    quotas: quotas.map(quotaReport),
  };
}

function quotaReport(quota: PrefixQuota): QuotaReport {
  const { bytesLimit, keysLimit, historyLimit, lastRejection } = quota;
  const limits = {
    liveBytes: bytesLimit ?? Infinity,
    keys: keysLimit ?? Infinity,
    historyBytes: historyLimit ?? Infinity,
  };
  return {
    name: printableText(quota.name),
    prefix: printableKey(quota.prefix),
    mode: quota.isEnforced ? "enforce" : "report",
    children: quota.isPerChild ? quota.children : undefined,
    exceededWrites: quota.exceededWrites,
    lastRejection: lastRejection && {
      prefix: printableKey(lastRejection.prefix),
      prefixBase64: asBuffer(lastRejection.prefix).toString("base64"),
      limit: printableText(lastRejection.limit),
      ageMs: Math.round(lastRejection.ageMs),
    },
    warning: isConfirmedByKeys(quota) ? undefined : quotaPrefixWarning(quota.prefix, quota.isPerChild),
    usage: quota.prefixes.map((used) => ({
      prefix: printableKey(used.prefix),
      prefixBase64: asBuffer(used.prefix).toString("base64"),
      share: quotaShare(used, limits),
      bytes: { used: used.liveBytes, limit: bytesLimit },
      keys: { used: used.keys, limit: keysLimit },
      history: { used: used.historyBytes, limit: historyLimit },
    })),
  };
}

/** Keys below an unusual prefix show that it is meant literally, unless they are in a child without a name. */
function isConfirmedByKeys({ prefix, prefixes }: PrefixQuota): boolean {
  return prefixes.some(({ keys }) => keys > 0) && prefixes.every((used) => used.prefix.length !== prefix.length + 1);
}

/** Such as `3 MB of 200 MB`. */
export function amountText({ used, limit }: QuotaAmount, format: (value: number) => string): string {
  return limit === undefined ? format(used) : `${format(used)} of ${format(limit)}`;
}

export interface MemberLimits {
  /** Printable. */
  readonly name: string;
  /** Undefined for a member without a limits file, and for upstream etcd. */
  readonly limits: Limits | undefined;
}

export function limitsOfMembers(members: readonly MemberSpace[]): MemberLimits[] {
  return members
    .filter(({ isProxy }) => isProxy !== true)
    .map(({ endpoint, usage }) => ({ name: printableEndpoint(endpoint), limits: usage?.limits }));
}

/** @returns one line for each set of limits, with the members that have it; empty if all members agree. */
export function limitsDifferences(members: readonly MemberLimits[]): string[] {
  const groups = new Map<string, string[]>();
  for (const { name, limits } of members) {
    const count = limits?.quotaCount ?? 0;
    const text =
      limits === undefined || count === 0
        ? "no quotas"
        : `${count} ${count === 1 ? "quota" : "quotas"} with fingerprint ${printableText(limits.fingerprint)}`;
    groups.set(text, [...(groups.get(text) ?? []), name]);
  }
  return groups.size < 2 ? [] : [...groups].map(([text, names]) => `${names.join(", ")}: ${text}`);
}
