/**
 * Summarizes database usage for an operator:
 *
 *     79 % is /registry/minions/, growing 8.0 MB a minute, full in 40 minutes
 */
import { humanSize } from "../../base/human-size.ts";
import { printableKey } from "../../base/printable-key.ts";
import type { Growth } from "./growth.ts";
import { bytesOf, type UsageReport } from "../../mvcc/usage/usage.ts";

export interface UsageSummary {
  /** The prefix (or single key) with the most bytes, safe to print, at most 100 characters; undefined when no prefix stands out. */
  readonly prefix: string | undefined;
  /** Its share of all rows, including history: 0 to 1. */
  readonly share: number;
  /** Growth of the prefix, negative if it shrinks; undefined until enough samples exist. */
  readonly bytesPerMinute: number | undefined;
  /**
   * Time until the database reaches the limit at the current growth rate; undefined if it is not growing or the rate is
   * unknown.
   */
  readonly minutesLeft: number | undefined;
}

export interface UsageFigures {
  /** Size of all rows. */
  readonly bytes: number;
  readonly bytesPerMinute: number | undefined;
  /** Size of the pages in use. */
  readonly usedBytes: number;
  /** Size of the pages that ordinary writes may still fill. */
  readonly remainingBytes: number;
  readonly largest: LargestPrefix | undefined;
}

export interface LargestPrefix {
  readonly prefix: Uint8Array;
  readonly bytes: number;
  readonly bytesPerMinute: number | undefined;
}

/** A higher ratio of pages to rows comes from a nearly empty database or a running compaction, not from new rows. */
const pageOverheadMax = 2;

export function summarizeUsage(figures: UsageFigures): UsageSummary {
  const { bytes, bytesPerMinute, usedBytes, remainingBytes, largest } = figures;
  // Growth is measured in rows, which do not fill their pages.
  const pageOverhead = Math.min(pageOverheadMax, Math.max(1, usedBytes / Math.max(1, bytes)));
  return {
    prefix: largest === undefined ? undefined : printableKey(largest.prefix),
    share: largest === undefined ? 0 : largest.bytes / bytes,
    bytesPerMinute: largest === undefined ? bytesPerMinute : largest.bytesPerMinute,
    minutesLeft: minutesUntilFull(remainingBytes / pageOverhead, bytesPerMinute),
  };
}

/** @param size - database bytes in use, excluding free pages, and the quota without the reserve. */
export function summarizeReport(
  { total, main: largest }: UsageReport,
  growth: Growth,
  size: { readonly usedBytes: number; readonly limitBytes: number },
): UsageSummary {
  return summarizeUsage({
    bytes: bytesOf(total),
    bytesPerMinute: growth.totalRate(),
    usedBytes: size.usedBytes,
    remainingBytes: size.limitBytes - size.usedBytes,
    largest: largest && { prefix: largest.prefix, bytes: bytesOf(largest), bytesPerMinute: growth.prefixRate(largest) },
  });
}

function minutesUntilFull(remainingBytes: number, bytesPerMinute: number | undefined): number | undefined {
  if (bytesPerMinute === undefined || bytesPerMinute <= 0 || remainingBytes === Infinity) return undefined;
  return Math.max(0, remainingBytes) / bytesPerMinute;
}

/** Formats the known parts of a summary; empty if there are none. */
export function describeUsage({ prefix, share, bytesPerMinute, minutesLeft }: UsageSummary): string {
  const parts: string[] = [];
  if (prefix !== undefined) parts.push(`${Math.round(share * 100)} % is ${prefix}`);
  const speed = Math.round(bytesPerMinute ?? 0);
  if (speed > 0) parts.push(`growing ${humanSize(speed)} a minute`);
  if (minutesLeft !== undefined) parts.push(`full in ${describeMinutes(minutesLeft)}`);
  return parts.join(", ");
}

/** Replaces the prefix or key in a text of {@link describeUsage}. */
export function replaceDescribedPrefix(text: string, replace: (prefix: string) => string): string {
  return text.replace(/(?<=^\S+ % is ).*?(?=(, growing [\w. ]+)?(, full in [\w ]+)?$)/s, replace);
}

const minutesPerHour = 60;
const minutesPerDay = 24 * minutesPerHour;

/** A rounded duration such as `40 minutes`, `3 hours` or `12 days`. */
export function describeMinutes(minutes: number): string {
  if (minutes < 1) return "less than a minute";
  if (minutes < 2 * minutesPerHour) return plural(minutes, "minute");
  if (minutes < 2 * minutesPerDay) return plural(minutes / minutesPerHour, "hour");
  const days = minutes / minutesPerDay;
  return days < 1000 ? plural(days, "day") : "years";
}

function plural(value: number, unit: string): string {
  const whole = Math.floor(value);
  return `${whole} ${unit}${whole === 1 ? "" : "s"}`;
}
