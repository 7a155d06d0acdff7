/** Parses timestamps that users type. */
// Some builds of Node.js 26, such as conda-forge's, lack Temporal. Elsewhere this is the built-in one.
import { Temporal } from "temporal-polyfill";
import { parseDuration } from "./duration.ts";

export interface UserTime {
  /** Milliseconds since 1970. */
  readonly ms: number;
  /** The zone in which the text was read, such as `UTC`, `UTC+01:00` or `Europe/Berlin, UTC+01:00`. */
  readonly zone: string;
}

const dayMs = 86_400_000;
const absolute =
  /^(\d{4})-(\d\d)-(\d\d)(?:[T ] *(\d\d?):(\d\d)(?::(\d\d)(?:[.,](\d{1,9}))?)?)? *(Z|(?:UTC|GMT)?[+-]\d\d(?::?\d\d)?|UTC|GMT)?$/i;
const units: readonly (readonly [RegExp, string])[] = [
  [/(?<=\d) *(?:seconds?|secs?)\b/g, "s"],
  [/(?<=\d) *(?:minutes?|mins?)\b/g, "m"],
  [/(?<=\d) *(?:hours?|hrs?)\b/g, "h"],
  [/(?<=\d) *days?\b/g, "d"],
];

/** How far in the future a given time may be. It tolerates clocks that differ between machines. */
export const futureMsMax = 60_000;

/**
 * Reads RFC 3339, `2026-12-25 14:05` (local time unless a zone follows), `14:05` (today), `20m ago`, `2 days ago` and `now`.
 *
 * @throws {Error} also for a local time that a clock change skips or repeats.
 */
export function parseUserTime(text: string, nowMs: number): UserTime {
  const trimmed = text.trim();
  const match = absolute.exec(withDate(trimmed, nowMs));
  if (match !== null) return parseAbsolute(trimmed, match);
  const ms = nowMs - (/^now$/i.test(trimmed) ? 0 : parseAge(trimmed));
  if (!Number.isNaN(new Date(ms).getTime())) return userTime(inZone(ms, localZone(ms)));
  throw new Error(
    `${JSON.stringify(text)} is not a time: write 2026-12-25T14:05:00Z, "2026-12-25 14:05" (local time) or "20m ago"`,
  );
}

/** Whether a valid time moves with the clock, as `20m ago` and `now` do. */
export function isRelativeTime(text: string): boolean {
  return /(ago|now)$/i.test(text.trim());
}

/** Gives a time of day the current date of its zone. */
function withDate(text: string, nowMs: number): string {
  if (!/^\d\d?:/.test(text)) return text;
  const zone = absolute.exec(`2000-01-01 ${text}`)?.[8];
  try {
    return `${inZone(nowMs, offsetOf(zone) ?? localZone(nowMs))
      .toPlainDate()
      .toString()} ${text}`;
  } catch {
    return text;
  }
}

function offsetOf(zone: string | undefined): string | undefined {
  return zone && (/[+-].*/.exec(zone)?.[0] ?? "UTC");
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
  const wall = `${year}-${month}-${day}T${hour.padStart(2, "0")}:${minute}:${second}.${fraction.padEnd(3, "0")}`;
  const offset = offsetOf(zone);
  let first: Temporal.ZonedDateTime, last: Temporal.ZonedDateTime;
  try {
    // A string's leap second would become 59.
    const time = Temporal.PlainDateTime.from(wall).with({ second: Number(second) }, { overflow: "reject" });
    first = time.toZonedDateTime(offset ?? localZone(Date.parse(`${wall}Z`)), { disambiguation: "earlier" });
    last = time.toZonedDateTime(first.timeZoneId, { disambiguation: "later" });
  } catch {
    throw new Error(`${JSON.stringify(text)} is not a valid date and time`);
  }
  if (first.equals(last)) return userTime(first);
  const problem = first.toPlainDateTime().equals(last.toPlainDateTime()) ? "occurs twice" : "does not exist";
  const choices = [first, last].map(({ offset }) => offset.replace("+00:00", "Z")).join(" or ");
  throw new Error(
    `${JSON.stringify(text)} ${problem} in the local time zone, because the clocks change: add ${choices}`,
  );
}

/** The zone that `Date` uses. With a POSIX rule in TZ, such as `GMT+2`, that is a fixed offset whose name is missing or wrong. */
function localZone(ms: number): string {
  const offset = new Date(ms).toString().replace(/.*?GMT([+-]\d\d)(\d\d).*/, "$1:$2");
  const { timeZone = "Etc/Unknown" } = new Intl.DateTimeFormat().resolvedOptions() as { timeZone?: string };
  return timeZone !== "Etc/Unknown" && inZone(ms, timeZone).offset === offset ? timeZone : offset;
}

function inZone(ms: number, zone: string): Temporal.ZonedDateTime {
  return Temporal.Instant.fromEpochMilliseconds(Math.floor(ms)).toZonedDateTimeISO(zone);
}

function userTime({ epochMilliseconds: ms, offset, timeZoneId }: Temporal.ZonedDateTime): UserTime {
  const offsetName = `UTC${offset}`.replace("+00:00", "");
  return { ms, zone: /^(UTC$|[+-])/.test(timeZoneId) ? offsetName : `${timeZoneId}, ${offsetName}` };
}
