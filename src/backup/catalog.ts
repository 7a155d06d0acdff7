/**
 * A directory of backups. Each backup is a snapshot file and a metadata file:
 *
 *     etcd-<cluster id>-<time>-r<revision>.db[.age]          the snapshot, encrypted or not
 *     etcd-<cluster id>-<time>-r<revision>.db[.age].json     {@link BackupMetadata}
 *
 * An operator may compress or encrypt a backup later, which changes its extensions. Such a converted backup is listed and
 * restored, but retention and monitoring do not count it. Only files with the two names above are ever removed.
 */
import { join } from "node:path";
import type { Disk } from "../platform/disk.ts";
import type { Platform } from "../platform/platform.ts";
import { tryRemoveAsync } from "../platform/try-remove.ts";

export interface BackupMetadata {
  /** Hex. */
  readonly clusterId: string;
  /** RFC 3339, UTC. */
  readonly createdAt: string;
  readonly revision: number;
  /** HashKV at that revision, on which the member and the restored copy agreed. */
  readonly hash: number;
  readonly compactRevision: number;
  /** File size in bytes. */
  readonly size: number;
  readonly sha256: string;
  /** Empty when the file is not encrypted. */
  readonly recipients: readonly string[];
  /** When a copy was restored and compared. */
  readonly verifiedAt: string;
  readonly endpoint: string;
  /** Counts the backups of this cluster in one directory or bucket; see backup-order.ts. Absent in the first. */
  readonly sequence?: number;
}

export interface Backup {
  readonly name: string;
  readonly clusterId: string;
  /** Undefined when the metadata file is missing or unreadable. The property name appears in `backup list -w json`. */
  readonly facts: BackupMetadata | undefined;
}

const namePattern = /^(etcd-([0-9a-f]{1,16})-(\d{8}T\d{6}Z)-r(\d+))(\.[^/]+)$/;
const originalExtensions = /^\.db(\.age)?$/;
const readableExtensions = /^(\.db)?(\.gz|\.zip)?(\.age)?$/;
/** Records, checksums, signatures and incomplete files. Any other extension may be a backup, so it is not ignored. */
const companionExtensions = /\.(json|part|partial|tmp|lock|log|txt|sig|minisig|(sha\d*|md5|b2|check)(sum)?)(\.|$)/i;
const metadataBytesMax = 64 * 1024;

/** @param createdAt - RFC 3339, UTC. */
export function backupName(clusterId: string, createdAt: string, revision: number, isEncrypted: boolean): string {
  return `${nameStem(clusterId, createdAt)}-r${revision}.db${isEncrypted ? ".age" : ""}`;
}

function splitName(name: string): { stem: string; extensions: string } {
  const match = namePattern.exec(name);
  return { stem: match?.[1] ?? "", extensions: match?.[5] ?? "" };
}

/** Whether {@link backupName} gives this name. */
export function isOriginalName(name: string): boolean {
  return originalExtensions.test(splitName(name).extensions);
}

/** Whether the extensions name a format that a restore reads. The content decides in the end. */
export function isReadableName(name: string): boolean {
  return readableExtensions.test(splitName(name).extensions);
}

/** The files that may hold the record of `name`. A converted backup keeps the record of its original. */
export function recordNames(name: string): string[] {
  if (isOriginalName(name) || parseBackupName(name) === undefined) return [`${name}.json`];
  const { stem, extensions } = splitName(name);
  return [`${stem}${extensions.startsWith(".db.age.") ? ".db.age" : ".db"}.json`, `${name}.json`];
}

/** The backups among `names`, in the same order. A converted backup is omitted if a more readable copy exists. */
export function backupsAmong(names: readonly string[]): string[] {
  const backups = names.filter((name) => parseBackupName(name) !== undefined);
  const rank = (name: string): number => Number(isOriginalName(name)) + Number(isReadableName(name));
  const best = new Map<string, number>();
  for (const name of backups) {
    const { stem } = splitName(name);
    best.set(stem, Math.max(rank(name), best.get(stem) ?? 0));
  }
  return backups.filter((name) => rank(name) === best.get(splitName(name).stem));
}

/** What the name of a backup states. */
export interface BackupName {
  /** Hex. */
  readonly clusterId: string;
  /** Milliseconds since 1970, by the clock of the machine that took the backup; whole seconds. */
  readonly timeMs: number;
  readonly revision: number;
  readonly isEncrypted: boolean;
}

/** The inverse of {@link backupName}, also for a converted backup; undefined for any other name. */
export function parseBackupName(name: string): BackupName | undefined {
  const [, , clusterId, time = "", revision, extensions] = namePattern.exec(name) ?? [];
  const timeMs = Date.parse(time.replace(/^(....)(..)(..)T(..)(..)/, "$1-$2-$3T$4:$5:"));
  if (clusterId === undefined || Number.isNaN(timeMs) || companionExtensions.test(extensions)) return undefined;
  return { clusterId, timeMs, revision: Number(revision), isEncrypted: extensions.endsWith(".age") };
}

function nameStem(clusterId: string, createdAt: string): string {
  return `etcd-${clusterId}-${createdAt.slice(0, 19).replace(/[-:]/g, "")}Z`;
}

/** The backups with their original names, in the order of their names. */
export function listBackups(disk: Disk, directory: string): Backup[] {
  return disk.exists(directory) ? withRecords(disk, directory, disk.list(directory).filter(isOriginalName)) : [];
}

/** As {@link listBackups}, including converted backups. */
export function listAllBackups(disk: Disk, directory: string): Backup[] {
  const isFile = (name: string): boolean => isOriginalName(name) || !disk.stat(join(directory, name)).isDirectory;
  const names = disk.list(directory).filter((name) => parseBackupName(name) !== undefined && isFile(name));
  return withRecords(disk, directory, backupsAmong(names));
}

function withRecords(disk: Disk, directory: string, names: readonly string[]): Backup[] {
  return names.flatMap((name) => {
    const clusterId = parseBackupName(name)?.clusterId;
    const records = recordNames(name).map((record) => readMetadata(disk, join(directory, record)));
    return clusterId === undefined ? [] : { name, clusterId, facts: records.find((facts) => facts !== undefined) };
  });
}

/** Writes the metadata file atomically. */
export async function writeMetadata(disk: Disk, path: string, facts: BackupMetadata): Promise<void> {
  const part = `${path}.part`;
  const file = await disk.openAsync(part, "create", 0o600);
  try {
    await file.truncateAsync(0);
    await file.write(Buffer.from(`${JSON.stringify(facts, undefined, 2)}\n`, "utf8"), 0);
    await file.sync();
  } finally {
    await file.closeAsync();
  }
  await disk.renameAsync(part, path);
}

/** Which backups to keep. A backup that exceeds either limit is removed. */
export interface Retention {
  /** Number of verified backups to keep; 0 keeps all. */
  readonly count: number;
  /** Maximum age in milliseconds; 0 means no limit. */
  readonly ageMs: number;
}

/** Longer than any backup or verification takes. */
const staleAgeMs = 24 * 3_600_000;

/**
 * Removes the temporary files that a killed backup or verification left more than a day ago: they may hold an
 * unencrypted copy of the data. Newer ones may still be in use, possibly by another machine.
 */
export async function removeStaleTempFiles(
  { disk, log }: Pick<Platform, "disk" | "log">,
  directory: string,
  now: number,
): Promise<void> {
  for (const name of await disk.listAsync(directory)) {
    if (!/^\.(saving|verifying)-/.test(name)) continue;
    const path = join(directory, name);
    const modifiedMs = (await disk.statAsync(path))?.modifiedMs ?? now;
    if (now - modifiedMs > staleAgeMs) await tryRemoveAsync(disk, path, log, { recursive: true });
  }
}

/** Undefined if the metadata file is missing or invalid. */
export function readMetadata(disk: Disk, path: string): BackupMetadata | undefined {
  if (!disk.exists(path)) return undefined;
  const file = disk.open(path, "read");
  try {
    const bytes = new Uint8Array(Math.min(file.size(), metadataBytesMax));
    file.readSync(bytes, 0);
    return parseMetadata(bytes);
  } finally {
    file.close();
  }
}

function parseMetadata(bytes: Uint8Array): BackupMetadata | undefined {
  try {
    const facts: unknown = JSON.parse(Buffer.from(bytes).toString("utf8"));
    return isMetadata(facts) ? facts : undefined;
  } catch (error) {
    // A foreign or incomplete file: the backup is listed as not verified.
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
}

export function isMetadata(value: unknown): value is BackupMetadata {
  if (typeof value !== "object" || value === null) return false;
  const fields = new Map<string, unknown>(Object.entries(value));
  const texts = ["clusterId", "createdAt", "sha256", "verifiedAt", "endpoint"];
  const numbers = ["revision", "hash", "compactRevision", "size"];
  return (
    texts.every((name) => typeof fields.get(name) === "string") &&
    numbers.every((name) => typeof fields.get(name) === "number") &&
    Array.isArray(fields.get("recipients"))
  );
}
