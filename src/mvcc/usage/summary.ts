/**
 * What fills the space, in the words that an operator needs:
 *
 *     79 % is /registry/minions/, growing 8.0 MB a minute, full in 40 minutes
 */
import { humanSize } from "../../base/human-size.ts";
import { printableKey } from "../../base/printable-key.ts";
import type { Growth } from "./growth.ts";
import { bytesOf, type UsageReport } from "./usage.ts";

export interface UsageSummary {
  /** The prefix (or single key) with the most bytes, safe to print, at most 100 characters; undefined when no prefix stands out. */
  readonly prefix: string | undefined;
  /** Its part of all rows, history included: 0 to 1. */
  readonly share: number;
  /** Of the prefix, negative when it shrinks; undefined until it has been watched for some seconds. */
  readonly bytesPerMinute: number | undefined;
  /** Until everything together reaches the limit at its present speed; undefined when it does not grow or is not known. */
  readonly minutesLeft: number | undefined;
}

export interface UsageFigures {
  /** Of all rows. */
  readonly bytes: number;
  readonly bytesPerMinute: number | undefined;
  /** What may still be written. */
  readonly leftBytes: number;
  readonly largest: LargestPrefix | undefined;
}

export interface LargestPrefix {
  readonly prefix: Uint8Array;
  readonly bytes: number;
  readonly bytesPerMinute: number | undefined;
}

export function summarizeUsage({ bytes, bytesPerMinute, leftBytes, largest }: UsageFigures): UsageSummary {
  return {
    prefix: largest === undefined ? undefined : printableKey(largest.prefix),
    share: largest === undefined ? 0 : largest.bytes / bytes,
    bytesPerMinute: largest === undefined ? bytesPerMinute : largest.bytesPerMinute,
    minutesLeft: minutesUntilFull(leftBytes, bytesPerMinute),
  };
}

/** @param room - bytes of the database in use, free pages left out, and the quota. */
export function whatFills(
  { total, prefixes }: UsageReport,
  growth: Growth,
  room: { readonly usedBytes: number; readonly limitBytes: number },
): UsageSummary {
  const largest = prefixes.find(({ prefix }) => prefix.length > 0);
  return summarizeUsage({
    bytes: bytesOf(total),
    bytesPerMinute: growth.ofAll(),
    leftBytes: room.limitBytes - room.usedBytes,
    largest: largest && { prefix: largest.prefix, bytes: bytesOf(largest), bytesPerMinute: growth.of(largest) },
  });
}

function minutesUntilFull(leftBytes: number, bytesPerMinute: number | undefined): number | undefined {
  if (bytesPerMinute === undefined || bytesPerMinute <= 0 || leftBytes === Infinity) return undefined;
  return Math.max(0, leftBytes) / bytesPerMinute;
}

/** The parts that are known, as one text; empty when none is. */
export function describeUsage({ prefix, share, bytesPerMinute, minutesLeft }: UsageSummary): string {
  const parts: string[] = [];
  if (prefix !== undefined) parts.push(`${Math.round(share * 100)} % is ${prefix}`);
  const speed = Math.round(bytesPerMinute ?? 0);
  if (speed > 0) parts.push(`growing ${humanSize(speed)} a minute`);
  if (minutesLeft !== undefined) parts.push(`full in ${describeMinutes(minutesLeft)}`);
  return parts.join(", ");
}

const minutesPerHour = 60;
const minutesPerDay = 24 * minutesPerHour;

/** `40 minutes`, `3 hours`, `12 days`: nobody knows it more exactly. */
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
