/**
 * A directory of backups. Each backup is a snapshot file and a metadata file:
 *
 *     etcd-<cluster id>-<time>-r<revision>.db[.age]          the snapshot, encrypted or not
 *     etcd-<cluster id>-<time>-r<revision>.db[.age].json     {@link BackupMetadata}
 *
 * Files with other names are never touched.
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

const namePattern = /^etcd-([0-9a-f]{1,16})-(\d{8}T\d{6}Z)-r(\d+)\.db(\.age)?$/;
const metadataBytesMax = 64 * 1024;

/** @param createdAt - RFC 3339, UTC. */
export function backupName(clusterId: string, createdAt: string, revision: number, isEncrypted: boolean): string {
  return `${nameStem(clusterId, createdAt)}-r${revision}.db${isEncrypted ? ".age" : ""}`;
}

/** The cluster ID in the name of a backup; undefined for any other name. */
export function clusterOfBackup(name: string): string | undefined {
  return namePattern.exec(name)?.[1];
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

/** The inverse of {@link backupName}; undefined for any other name. */
export function parseBackupName(name: string): BackupName | undefined {
  const [, clusterId, time = "", revision, extension] = namePattern.exec(name) ?? [];
  const timeMs = Date.parse(time.replace(/^(....)(..)(..)T(..)(..)/, "$1-$2-$3T$4:$5:"));
  if (clusterId === undefined || Number.isNaN(timeMs)) return undefined;
  return { clusterId, timeMs, revision: Number(revision), isEncrypted: extension !== undefined };
}

function nameStem(clusterId: string, createdAt: string): string {
  return `etcd-${clusterId}-${createdAt.slice(0, 19).replace(/[-:]/g, "")}Z`;
}

/** In the order of their names. */
export function listBackups(disk: Disk, directory: string): Backup[] {
  if (!disk.exists(directory)) return [];
  const backups: Backup[] = [];
  for (const name of disk.list(directory)) {
    const clusterId = namePattern.exec(name)?.[1];
    if (clusterId === undefined) continue;
    backups.push({ name, clusterId, facts: readMetadata(disk, join(directory, `${name}.json`)) });
  }
  return backups;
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
