/** Recognizes valid values of quorate's own settings that were probably meant differently. None of them stops the startup. */
import { placeholderPattern } from "../../base/prefix-mistakes.ts";
import { parseLogRotation } from "../logging/log-rotation.ts";
import type { FlagName, FlagValues } from "./flags.ts";

/** A smaller reserve holds only a few pages, so the number was meant as megabytes or a percentage. */
const reserveBytesMin = 16 << 10;
const monthsMax = 24;
const mebibyte = 1 << 20;
const daySeconds = 86_400;

/** Files that are only read need no entry, because a wrong path stops the startup. */
const textChecks = [
  ["quorate-audit-log", outputPathProblem],
  ["quorate-audit-rotation", rotationProblem],
  ["quorate-backup-url", repositoryProblem],
  ["quorate-backup-dir", repositoryProblem],
  ["quorate-backup-retention", retentionProblem],
  ["quorate-backup-schedule", scheduleProblem],
] as const satisfies readonly (readonly [FlagName, (text: string) => string | undefined])[];

/** @returns the warnings, and the values to use instead of those that would disable a protection. */
export function valueMistakes(values: FlagValues): { warnings: string[]; corrections: Partial<FlagValues> } {
  const warnings: string[] = [];
  const corrections: Partial<FlagValues> = {};
  for (const [name, problemOf] of textChecks) {
    const problem = values[name] === "" ? undefined : problemOf(values[name]);
    if (problem !== undefined) warnings.push(`--${name}: ${problem}`);
  }
  for (const name of ["quorate-space-reserve-bytes", "quorate-space-volume-reserve-bytes"] as const) {
    const bytes = values[name];
    if (bytes <= 0 || bytes >= reserveBytesMin) continue;
    corrections[name] = 0;
    warnings.push(
      `--${name}: ${bytes} bytes reserve nothing, so the default is used: write ${bytes * mebibyte} for ${bytes} MiB, or -1 for no reserve`,
    );
  }
  return { warnings, corrections };
}

/** A mistyped URL may hold credentials, so the result does not repeat it. */
function repositoryProblem(text: string): string | undefined {
  const isUrl = /^(?:s3|file):\/\//i.test(text);
  if (isUrl || !/^[^/]{2,}:|^(?:s3|https?)\/\/|^[^/]*\.amazonaws\.com\b/i.test(text)) return outputPathProblem(text);
  return "this names a local directory, not a remote store: write s3://bucket/prefix, or an absolute path";
}

function outputPathProblem(text: string): string | undefined {
  if (
    /^(?:true|false|yes|no|on|off|[01]|none|null|(?:en|dis)abled?|default|syslog|journald?|stdout|stderr)$/i.test(text)
  ) {
    return `"${text}" is used as a path in the working directory: write an absolute path, or omit the setting to disable it`;
  }
  if (text.startsWith("--")) return "the next flag was taken as its value, and has no effect: write a path after it";
  if (text.startsWith("~") || placeholderPattern.test(text) || /%[YmH]|\*/.test(text)) {
    return "~, variables and patterns are not expanded: write the full path";
  }
  if (/^[\s"']|[\s"',;]$|\s(?:#|--)/.test(text)) {
    return "the spaces, punctuation or comment around the path are part of its name: write only the path";
  }
  return /,\s*(?:\/|s3:|std(?:out|err)$)/.test(text) ? "this is one path, not a list: write one location" : undefined;
}

function rotationProblem(json: string): string | undefined {
  try {
    const { maxBytes, maxAgeDays } = parseLogRotation(json);
    const size = maxBytes / mebibyte;
    if (size >= 1e6) return `maxsize counts MiB: write ${Math.round(size / mebibyte)} for ${size} bytes`;
    if (maxAgeDays < daySeconds) return undefined;
    return `maxage counts days: write ${Math.round(maxAgeDays / daySeconds)} for ${maxAgeDays} seconds`;
  } catch {
    // Opening the audit log reports the error.
    return undefined;
  }
}

function retentionProblem(text: string): string | undefined {
  for (const item of text.split(",").map((each) => each.trim())) {
    const number = Number.parseInt(item, 10);
    if (/^\d+m$/.test(item) && number <= monthsMax) {
      return `${item} means minutes, and older backups are deleted: write ${number * 31}d for months, or ${item}0s for minutes`;
    }
    if (/^\d+$/.test(item) && number % 3600 === 0) {
      return `${item} is a number of backups: write ${number / 3600}h for ${item} seconds`;
    }
  }
  return undefined;
}

function scheduleProblem(text: string): string | undefined {
  const fields = text.trim().split(/\s+/);
  const [minute, ...others] = fields;
  if (minute === "*" && others.some((field) => field !== "*")) {
    return `this takes a backup in every minute of the matching hours: write "0 ${others.join(" ")}", or 0-59 for every minute`;
  }
  const periods = [
    [60, "hour"],
    [24, "day"],
    [31, "month"],
    [12, "year"],
    [7, "week"],
  ] as const;
  const at = periods.findIndex(([length], index) => Number(/\/(\d+)/.exec(fields[index] ?? "")?.[1]) > length);
  if (at < 0) return undefined;
  const [length, period] = periods[at];
  return `${fields[at]} matches once every ${period}, because a step restarts there: write a step of at most ${length}`;
}
