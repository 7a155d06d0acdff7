/** Prefix quota types shared by the member, the services, the metrics and the limits file. */
import type { Steps } from "../../base/steps.ts";
import type { PrefixTotals } from "../../mvcc/usage/usage.ts";
import type { PutRequest, TxnRequest } from "../../wire/hot/types.ts";

export interface QuotaRule {
  /** Unique. It identifies the quota in metrics, which may not reveal the prefix. */
  readonly name: string;
  readonly prefix: Uint8Array;
  /** The limits apply to each child of the prefix instead of the prefix as a whole. */
  readonly isPerChild: boolean;
  /** If false, writes beyond the quota are only counted and logged. */
  readonly isEnforced: boolean;
  /** Infinity means no limit. */
  readonly limits: PrefixTotals;
}

/** The content of `--quorate-limits-file`. */
export interface Limits {
  readonly quotas: readonly QuotaRule[];
  /** Equal for files that set the same limits, regardless of order, names and comments. */
  readonly fingerprint: string;
}

export interface QuotaUsage {
  readonly rule: QuotaRule;
  /** Writes beyond the quota on this member since it started; rejected if the rule is enforced. */
  readonly exceededWrites: number;
  /** The number of children that have rows; 0 unless the rule is per child. */
  readonly children: number;
  /** The rule's prefix, or its fullest children in descending order. */
  readonly prefixes: readonly (PrefixTotals & { readonly prefix: Uint8Array })[];
}

export interface QuotaRejection {
  /** The rule's prefix, or a child. */
  readonly prefix: Uint8Array;
  /** As in the limits file. */
  readonly limit: "bytes" | "keys" | "history";
  readonly ageMs: number;
}

/**
 * Gives back the quota that a write has reserved. Call it exactly once, when the write's proposal has settled.
 *
 * @param mayHaveStored - false if it is certain that no put was executed, which also refunds a full prefix's allowance.
 */
export type Release = (mayHaveStored: boolean) => void;

export interface PrefixQuotas {
  /** Undefined without a limits file. */
  readonly limits: Limits | undefined;
  /** Why the file's present content is not in effect. Set by the file's reader. */
  fileError: string | undefined;
  /** If false, writes need no reservation. */
  readonly isActive: boolean;
  /** The last periodic measurement. */
  readonly latest: readonly QuotaUsage[];
  configure(limits: Limits): void;
  /** Undefined if the rule has rejected no write since it last changed. */
  lastRejectionOf(rule: QuotaRule): QuotaRejection | undefined;
  /**
   * Reserves quota for a write that fits by this member's state, which may be stale.
   *
   * @param mayWrite - a caller must not hold the quota of keys that it has no permission to write.
   * @returns undefined if the write must be decided by {@link reserve}, after a ReadIndex and the permission checks.
   */
  tryReserve(write: PutRequest | TxnRequest, mayWrite: (key: Uint8Array) => boolean): Steps<Release | undefined>;
  /** Calls back when the writes in flight have settled. Their reservations overestimate what they store. */
  afterReservations(callback: () => void): void;
  /** @throws {EtcdError} `noSpace`. */
  reserve(write: PutRequest | TxnRequest): Steps<Release>;
  /** @param childrenMax - how many children to list for each quota. */
  measure(childrenMax: number): Steps<QuotaUsage[]>;
}

/** The largest fraction of a limit that is in use. */
export function quotaShare(used: PrefixTotals, limits: PrefixTotals): number {
  return Math.max(used.liveBytes / limits.liveBytes, used.keys / limits.keys, used.historyBytes / limits.historyBytes);
}
