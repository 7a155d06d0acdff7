/** `--quorate-backup-*`: the settings of scheduled and continuous backup. */
import { resolve } from "node:path";
import { messageOf } from "../base/errors.ts";
import { type CronSchedule, parseCron } from "../base/cron.ts";
import { parseDuration } from "../base/duration.ts";
import { containsPath } from "../base/file-path.ts";
import { keysOfLines } from "../base/user-text.ts";
import type { Retention } from "./catalog.ts";
import { formatLocation, parseLocation, type RepositoryLocation, type S3Location } from "./store/location.ts";

export interface BackupSettings {
  readonly schedule: CronSchedule;
  /** A path, or the URL of `bucket`. */
  readonly directory: string;
  readonly bucket?: S3Location | undefined;
  readonly retention: Retention;
  /** age recipients (`age1...`) and paths of recipient files. Empty disables encryption. */
  readonly recipientSources: readonly string[];
  /** Plain data may follow encrypted data; see repository/encryption.ts. */
  readonly allowsUnencrypted?: boolean;
}

type SharedSettings = Pick<BackupSettings, "retention" | "recipientSources" | "allowsUnencrypted">;

export interface ContinuousSettings extends SharedSettings {
  readonly location: RepositoryLocation;
  readonly intervalMs: number;
  readonly baseIntervalMs: number;
}

/** The raw flag values; a subset of the member's settings. */
export interface BackupFlags {
  readonly "data-dir": string;
  readonly "quorate-auto-join-restore-url": string;
  readonly "quorate-backup-schedule": string;
  readonly "quorate-backup-dir": string;
  readonly "quorate-backup-url": string;
  readonly "quorate-backup-interval": number;
  readonly "quorate-backup-base-interval": number;
  readonly "quorate-backup-s3-endpoint": string;
  readonly "quorate-backup-s3-region": string;
  readonly "quorate-backup-s3-addressing": string;
  readonly "quorate-backup-s3-ca-file": string;
  readonly "quorate-backup-s3-sse": string;
  readonly "quorate-backup-s3-sse-kms-key-id": string;
  readonly "quorate-backup-s3-storage-class": string;
  readonly "quorate-backup-retention": string;
  readonly "quorate-backup-age-recipients": readonly string[];
  readonly "quorate-backup-allow-unencrypted": boolean;
}

const locationFlags = ["backup-url", "backup-dir", "auto-join-restore-url"] as const;
const s3FlagNames = ["endpoint", "region", "ca-file", "addressing", "sse", "sse-kms-key-id", "storage-class"] as const;
const dayMs = 86_400_000;

export const defaultIntervalMs = 1_000;
export const defaultBaseIntervalMs = 6 * 3_600_000;
export const intervalMsMin = 10;
export const baseIntervalMsMin = 1_000;

/** Undefined without a schedule. @throws {Error} that names the flag. */
export function backupSettings(values: BackupFlags): BackupSettings | undefined {
  const expression = values["quorate-backup-schedule"];
  if (expression === "") {
    if (values["quorate-backup-allow-unencrypted"] && values["quorate-backup-url"] === "")
      throw new Error("--quorate-backup-allow-unencrypted has no effect without --quorate-backup-url or a schedule");
    const dependent =
      values["quorate-backup-url"] === "" ? (["dir", "retention", "age-recipients"] as const) : (["dir"] as const);
    const ineffective = dependent.find((name) => values[`quorate-backup-${name}`].length > 0);
    if (ineffective === undefined) return undefined;
    const alternative =
      ineffective === "dir" ? "; continuous backup uses --quorate-backup-url" : ", or set --quorate-backup-url";
    throw new Error(
      `--quorate-backup-${ineffective} has no effect without --quorate-backup-schedule: set both or neither${alternative}`,
    );
  }
  const flag = values["quorate-backup-dir"] === "" ? "url" : "dir";
  if (values[`quorate-backup-${flag}`] === "")
    throw new Error(
      "--quorate-backup-schedule needs --quorate-backup-dir: a directory or s3://bucket/prefix to write to",
    );
  const location = locationOf(values, `backup-${flag}`);
  return {
    schedule: parseFlag("backup-schedule", () => parseSchedule(expression)),
    directory: formatLocation(location),
    bucket: location.kind === "s3" ? location : undefined,
    ...sharedSettings(values),
  };
}

/** Undefined without `--quorate-backup-url`. @throws {Error} that names the flag. */
export function continuousSettings(values: BackupFlags): ContinuousSettings | undefined {
  const intervalMs = values["quorate-backup-interval"];
  const baseIntervalMs = values["quorate-backup-base-interval"];
  const location = values["quorate-backup-url"] === "" ? undefined : locationOf(values, "backup-url");
  if (!locationFlags.some((flag) => /^s3:/i.test(values[`quorate-${flag}`]))) {
    const ineffective = s3FlagNames.find(
      (name) => values[`quorate-backup-s3-${name}`] !== (name === "addressing" ? "auto" : ""),
    );
    if (ineffective !== undefined)
      throw new Error(`--quorate-backup-s3-${ineffective} has no effect without an s3:// repository`);
  }
  if (location === undefined) {
    if (intervalMs === defaultIntervalMs && baseIntervalMs === defaultBaseIntervalMs) return undefined;
    const ineffective = intervalMs === defaultIntervalMs ? "base-interval" : "interval";
    throw new Error(`--quorate-backup-${ineffective} has no effect without --quorate-backup-url`);
  }
  if (intervalMs < intervalMsMin) throw new Error("--quorate-backup-interval must be at least 10ms");
  if (baseIntervalMs < baseIntervalMsMin) throw new Error("--quorate-backup-base-interval must be at least 1s");
  return { location, intervalMs, baseIntervalMs, ...sharedSettings(values) };
}

/** Undefined without `--quorate-auto-join-restore-url`. @throws {Error} that names the flag. */
export function restoreSourceOf(values: BackupFlags): RepositoryLocation | undefined {
  if (values["quorate-auto-join-restore-url"] === "") return undefined;
  const source = locationOf(values, "auto-join-restore-url");
  const canonical = (location: RepositoryLocation): string =>
    location.kind === "directory" ? resolve(location.path) : formatLocation(location);
  for (const flag of ["backup-url", "backup-dir"] as const) {
    if (values[`quorate-${flag}`] === "" || canonical(locationOf(values, flag)) !== canonical(source)) continue;
    throw new Error(
      `--quorate-${flag} would write to the repository of --quorate-auto-join-restore-url: give this cluster ` +
        "another repository, or omit --quorate-auto-join-restore-url to restore its own backup",
    );
  }
  return source;
}

function sharedSettings(values: BackupFlags): SharedSettings {
  const allowsUnencrypted = values["quorate-backup-allow-unencrypted"];
  if (allowsUnencrypted && values["quorate-backup-age-recipients"].length > 0)
    throw new Error("--quorate-backup-allow-unencrypted and --quorate-backup-age-recipients exclude each other");
  return {
    allowsUnencrypted,
    retention: parseFlag("backup-retention", () => parseRetention(values["quorate-backup-retention"])),
    recipientSources: values["quorate-backup-age-recipients"],
  };
}

function locationOf(values: BackupFlags, flag: (typeof locationFlags)[number]): RepositoryLocation {
  const location = parseFlag(flag, () =>
    parseLocation(values[`quorate-${flag}`], {
      endpoint: values["quorate-backup-s3-endpoint"],
      region: values["quorate-backup-s3-region"],
      addressing: values["quorate-backup-s3-addressing"],
      caFile: values["quorate-backup-s3-ca-file"],
      sse: values["quorate-backup-s3-sse"],
      sseKmsKeyId: values["quorate-backup-s3-sse-kms-key-id"],
      storageClass: values["quorate-backup-s3-storage-class"],
    }),
  );
  if (location.kind === "directory" && containsPath(values["data-dir"], location.path))
    throw new Error(`--quorate-${flag} is in the data directory: losing the data would lose the backups too`);
  return location;
}

/** @throws {Error} also for a schedule that never fires, which would go unnoticed until a backup is needed. */
function parseSchedule(expression: string): CronSchedule {
  const schedule = parseCron(expression);
  if (schedule.next(0) === undefined) throw new Error(`${JSON.stringify(expression)} never matches a date`);
  return schedule;
}

/** Parses a number of backups (`14`), a maximum age (`30d`) or both (`14,30d`). Empty keeps all backups. @throws {Error} */
export function parseRetention(text: string): Retention {
  let count = 0;
  let ageMs = 0;
  for (const item of text === "" ? [] : text.split(",").map((each) => each.trim())) {
    const isCount = /^\d+$/.test(item);
    if ((isCount ? count : ageMs) !== 0)
      throw new Error(`${JSON.stringify(text)} has two ${isCount ? "numbers" : "ages"}`);
    if (isCount) count = Number(item);
    else ageMs = /^\d+d$/.test(item) ? Number(item.slice(0, -1)) * dayMs : parseDuration(item);
    if ((isCount ? count : ageMs) <= 0) throw new Error(`${JSON.stringify(item)} would keep nothing`);
  }
  return { count, ageMs };
}

/**
 * Expands recipient files and returns all recipients.
 *
 * @throws {Error} if a file is unreadable or empty, so that the backup is not written unencrypted.
 */
export function resolveRecipients(sources: readonly string[], readFile: (path: string) => string): string[] {
  return sources.flatMap((source) => {
    if (source.startsWith("age1")) return [source];
    const lines = keysOfLines(readFile(source));
    if (lines.length === 0) throw new Error(`${source} contains no recipient`);
    return lines;
  });
}

function parseFlag<Value>(flag: string, parse: () => Value): Value {
  try {
    return parse();
  } catch (cause) {
    throw new Error(`--quorate-${flag}: ${messageOf(cause)}`, { cause });
  }
}
