/** Parses timestamps that users type. */
import { parseDuration } from "./duration.ts";

export interface UserTime {
  /** Milliseconds since 1970. */
  readonly ms: number;
  /** The zone in which the text was read, such as `UTC`, `UTC+01:00` or `Europe/Berlin, UTC+01:00`. */
  readonly zone: string;
}

const minuteMs = 60_000;
const dayMs = 86_400_000;
const absolute =
  /^(\d{4})-(\d\d)-(\d\d)(?:[T ] *(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?)? *(Z|(?:UTC|GMT)?[+-]\d\d(?::?\d\d)?|UTC|GMT)?$/i;
const units: readonly (readonly [RegExp, string])[] = [
  [/(?<=\d) *(?:seconds?|secs?)\b/g, "s"],
  [/(?<=\d) *(?:minutes?|mins?)\b/g, "m"],
  [/(?<=\d) *(?:hours?|hrs?)\b/g, "h"],
  [/(?<=\d) *days?\b/g, "d"],
];

/**
 * Reads RFC 3339, `2026-12-25 14:05` (local time unless a zone follows), `20m ago`, `2 days ago` and `now`.
 *
 * @throws {Error} also for a local time that a clock change skips or repeats.
 */
export function parseUserTime(text: string, nowMs: number): UserTime {
  const trimmed = text.trim();
  const match = absolute.exec(trimmed);
  if (match !== null) return parseAbsolute(trimmed, match);
  const ms = nowMs - (/^now$/i.test(trimmed) ? 0 : parseAge(trimmed));
  if (!Number.isNaN(new Date(ms).getTime())) return { ms: Math.floor(ms), zone: localZone(ms) };
  throw new Error(
    `${JSON.stringify(text)} is not a time: write 2026-12-25T14:05:00Z, "2026-12-25 14:05" (local time) or "20m ago"`,
  );
}

/** NaN if the text is not an age. */
function parseAge(text: string): number {
  let age = /^(\d.*?) *ago$/.exec(text.toLowerCase())?.[1];
  if (age === undefined || /\d +\d/.test(age)) return NaN;
  for (const [word, unit] of units) age = age.replaceAll(word, unit);
  const [, days = "0", rest] = /^(?:(\d+(?:\.\d+)?)d)?(.*)$/.exec(age.replaceAll(" ", "")) ?? [];
  try {
    return Number(days) * dayMs + (rest === "" ? 0 : parseDuration(rest));
  } catch {
    return NaN;
  }
}

function parseAbsolute(text: string, match: RegExpExecArray): UserTime {
  const [, year, month, day, hour = "0", minute = "00", second = "00", fraction = "", zone] = match;
  const wall = `${year}-${month}-${day}T${hour.padStart(2, "0")}:${minute}:${second}.${fraction.padEnd(3, "0").slice(0, 3)}Z`;
  const wallMs = Date.parse(wall);
  const [, sign = "+", hours = "00", minutes = "00"] = /([+-])(\d\d):?(\d\d)?/.exec(zone ?? "") ?? [];
  if (Number.isNaN(wallMs) || new Date(wallMs).toISOString() !== wall || Number(hours) > 23 || Number(minutes) > 59)
    throw new Error(`${JSON.stringify(text)} is not a valid date and time`);
  if (zone !== undefined) {
    const offset = Number(`${sign}1`) * (Number(hours) * 60 + Number(minutes));
    return { ms: wallMs - offset * minuteMs, zone: offsetName(offset) };
  }
  const offsets = [...new Set([localOffset(wallMs - dayMs), localOffset(wallMs + dayMs)])];
  const fitting = offsets.filter((offset) => localOffset(wallMs - offset * minuteMs) === offset);
  if (fitting.length !== 1) {
    const problem = fitting.length === 0 ? "does not exist" : "occurs twice";
    const choices = offsets.map((offset) => offsetName(offset).slice(3) || "Z").join(" or ");
    throw new Error(
      `${JSON.stringify(text)} ${problem} in the local time zone, because the clocks change: add ${choices}`,
    );
  }
  const ms = wallMs - fitting[0] * minuteMs;
  return { ms, zone: localZone(ms) };
}

/** Minutes east of UTC. */
function localOffset(ms: number): number {
  return 0 - new Date(ms).getTimezoneOffset();
}

function localZone(ms: number): string {
  const { timeZone = "UTC" } = new Intl.DateTimeFormat().resolvedOptions() as { timeZone?: string };
  const offset = offsetName(localOffset(ms));
  return timeZone === "UTC" ? offset : `${timeZone}, ${offset}`;
}

function offsetName(minutes: number): string {
  if (minutes === 0) return "UTC";
  return `UTC${minutes < 0 ? "-" : "+"}${new Date(Math.abs(minutes) * minuteMs).toISOString().slice(11, 16)}`;
}
