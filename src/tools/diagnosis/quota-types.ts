/** A member's prefix quotas as plain JSON. The console's page imports these types, so this file imports nothing. */

export interface QuotaAmount {
  readonly used: number;
  /** Absent without a limit. */
  readonly limit?: number | undefined;
}

export interface QuotaPrefixReport {
  /** Printable. */
  readonly prefix: string;
  readonly prefixBase64: string;
  /** The largest fraction of a limit that is in use. */
  readonly share: number;
  readonly bytes: QuotaAmount;
  readonly keys: QuotaAmount;
  readonly history: QuotaAmount;
}

export interface QuotaRejectionReport extends Pick<QuotaPrefixReport, "prefix" | "prefixBase64"> {
  /** `bytes`, `keys` or `history`. */
  readonly limit: string;
  readonly ageMs: number;
}

export interface QuotaReport {
  readonly name: string;
  /** Printable. */
  readonly prefix: string;
  readonly mode: "enforce" | "report";
  /** The number of children; absent unless the quota applies to each child. */
  readonly children?: number | undefined;
  /** Writes beyond the quota on this member since it started. */
  readonly exceededWrites: number;
  /** The last write that this member rejected since the quota changed. */
  readonly lastRejection?: QuotaRejectionReport | undefined;
  /** Why the prefix is probably mistyped. */
  readonly warning?: string | undefined;
  /** The quota's prefix, or its fullest children. */
  readonly usage: readonly QuotaPrefixReport[];
}

export interface LimitsReport {
  readonly fingerprint: string;
  /** Why the file's present content is not in effect. */
  readonly fileError?: string | undefined;
  readonly quotas: readonly QuotaReport[];
}
