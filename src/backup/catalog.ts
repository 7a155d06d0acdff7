/**
 * A directory of backups. Each backup is a snapshot file and a metadata file:
 *
 *     etcd-<cluster id>-<time>-r<revision>.db[.age]          the snapshot, encrypted or not
 *     etcd-<cluster id>-<time>-r<revision>.db[.age].json     {@link BackupMetadata}
 *     .etcd-<cluster id>-<time>-r<revision>.rows             its row checks; see judgement/row-checks.ts
 *     .etcd-<cluster id>-<time>-r<revision>.damaged          a verification found it corrupt
 *
 * An operator may compress or encrypt a backup later, which changes its extensions. Such a converted backup keeps the
 * record of its original, and is listed and restored. Only files with the names above are counted by retention and monitoring,
 * or ever removed.
 */
import { basename, dirname, join } from "node:path";
import type { Disk } from "../platform/disk.ts";
import type { Platform } from "../platform/platform.ts";
import { tryRemoveAsync } from "../platform/try-remove.ts";

export interface BackupMetadata {
  /** Hex. */
  readonly clusterId: string;
  /** RFC 3339, UTC. */
  readonly createdAt: string;
  readonly revision: number;
  /** HashKV of the restored copy at that revision. */
  readonly hash: number;
  readonly compactRevision: number;
  /** File size in bytes. */
  readonly size: number;
  readonly sha256: string;
  /** Empty when the file is not encrypted. */
  readonly recipients: readonly string[];
  /** When a copy was restored. */
  readonly verifiedAt: string;
  readonly endpoint: string;
  /** The peer URLs of all members; see repository/deployment.ts. */
  readonly peerUrls?: readonly string[];
  /** Counts the backups of this cluster in one directory or bucket; see backup-order.ts. Absent in the first. */
  readonly sequence?: number;
  /** No ReadIndex preceded the snapshot, so it may lack writes that were committed before it was taken. */
  readonly unconfirmed?: true;
  /** No peer hashed its data at this revision; see uncompared-backups.ts. */
  readonly uncompared?: true;
  /** With `uncompared`: the revision of the compaction whose cached hashes were compared instead. */
  readonly comparedRevision?: number;
  /** The members' hashes differed, and no majority has confirmed the source since. */
  readonly disputed?: true;
  /** The revision of the first backup of the dispute, if this one continues it. */
  readonly disputedSince?: number;
  /** The names of the backups that are exempt from the retention; see revision-drop.ts. */
  readonly retained?: readonly string[];
  /** Another voter had the same hash. */
  readonly witnessed?: true;
  /** A backup follower's replica had the same hash. */
  readonly replayed?: true;
  /** The SHA-256 of its row checks. */
  readonly rowChecks?: string;
  /** An earlier snapshot that it contradicts: at `revision`, or else as another history. See snapshot-difference.ts. */
  readonly differsFrom?: { readonly name: string; readonly revision?: number };
  /** How long its test restore took. */
  readonly restoreMs?: number;
  /** Of the last entry of a base in a timeline; see repository/segment.ts. */
  readonly fingerprint?: string;
}

export interface Backup {
  readonly name: string;
  readonly clusterId: string;
  /** Undefined when the metadata file is missing or unreadable. The property name appears in `backup list -w json`. */
  readonly facts: BackupMetadata | undefined;
}

export function isDisputed({ facts }: Pick<Backup, "facts">): boolean {
  return facts?.disputed === true;
}

export function retainedBy({ facts }: Pick<Backup, "facts">): readonly string[] {
  const names: unknown = facts?.retained;
  return Array.isArray(names) ? names.filter((name) => typeof name === "string") : [];
}

/**
 * The name is hidden, because scripts take the first or the newest name in a directory of backups.
 *
 * @param key - of a snapshot, also a converted one, or of a base.
 */
export function checksKey(key: string, kind: "rows" | "damaged"): string {
  const name = basename(key);
  return `${key.slice(0, -name.length)}.${splitName(name).stem || name.replace(/\.db(\.age)?$/, "")}.${kind}`;
}

const namePattern = /^(etcd-([0-9a-f]{1,16})-(\d{8}T\d{6}Z)-r(\d+))(\.[^/]+)$/;
const originalExtensions = /^\.db(\.age)?$/;
const readableExtensions = /^(\.db)?(\.gz|\.zip|\.zstd?)?(\.age)?$/;
/** Records, checksums, signatures and incomplete files. Any other extension may be a backup, so it is not ignored. */
const companionExtensions = /\.(json|part|partial|tmp|lock|log|txt|sig|minisig|(sha\d*|md5|b2|check)(sum)?)(\.|$)/i;
const packedExtensions = /\.(age|gz(ip)?|zip|zstd?|xz|bz2|lz4|7z|tar|tgz|gpg|pgp|enc)$/i;
/** No snapshot compresses to this size. */
const markerBytesMax = 256;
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

/** The files that may hold the record of `name`, the most likely first. */
export function recordNames(name: string): string[] {
  if (parseBackupName(name) === undefined) return [`${name}.json`];
  const { stem, extensions } = splitName(name);
  const originals = /^\.db\.age(\.|$)/.test(extensions) ? [".db.age", ".db"] : [".db", ".db.age"];
  return [...new Set([...originals, extensions])].map((each) => `${stem}${each}.json`);
}

/** Whether the record's size and SHA-256 are those of another file: the backup was renamed, encrypted or decrypted since. */
export function isConverted(name: string, facts: BackupMetadata): boolean {
  return !isOriginalName(name) || name.endsWith(".age") !== facts.recipients.length > 0;
}

/** Takes the record from a decrypted copy, and from an encrypted copy next to its original, so that neither counts. */
export function countedOnce(originals: readonly Backup[]): Backup[] {
  const names = new Set(originals.map(({ name }) => name));
  return originals.map((backup) => {
    const { name, facts } = backup;
    const isCopy = facts !== undefined && isConverted(name, facts) && names.has(name.replace(/\.age$/, ""));
    return isCopy ? { ...backup, facts: undefined } : backup;
  });
}

/**
 * The backups among `files`, in the same order. Of several copies of a backup, only the most readable is returned. A marker such
 * as `NAME.uploaded` is recognized by its size.
 */
export function backupsAmong<File extends { readonly key: string; readonly size: number }>(
  files: readonly File[],
): File[] {
  const isMarker = ({ key, size }: File): boolean =>
    size <= markerBytesMax && !isReadableName(key) && !packedExtensions.test(key);
  const backups = files.filter((file) => parseBackupName(file.key) !== undefined && !isMarker(file));
  const rank = ({ key, size }: File): number =>
    8 * Number(size > markerBytesMax) +
    4 * Number(isOriginalName(key)) +
    2 * Number(isReadableName(key)) +
    Number(!key.endsWith(".age"));
  const best = new Map<string, number>();
  for (const file of backups) {
    const { stem } = splitName(file.key);
    best.set(stem, Math.max(rank(file), best.get(stem) ?? 0));
  }
  return backups.filter((file) => rank(file) === best.get(splitName(file.key).stem));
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
  const names = disk.exists(directory) ? disk.list(directory).filter(isOriginalName) : [];
  return countedOnce(withRecords(disk, directory, names));
}

/** As {@link listBackups}, including converted backups. */
export function listAllBackups(disk: Disk, directory: string): Backup[] {
  const files = disk.list(directory).flatMap((key) => {
    if (parseBackupName(key) === undefined) return [];
    if (isOriginalName(key) && !disk.exists(join(directory, key))) return { key, size: 0 };
    const { isDirectory, size } = disk.stat(join(directory, key));
    return isDirectory ? [] : { key, size };
  });
  const names = backupsAmong(files).map(({ key }) => key);
  return withRecords(disk, directory, names);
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

/** The record next to a snapshot file. A backup that was compressed or encrypted later still has its record. */
export function recordOfFile(disk: Disk, path: string): BackupMetadata | undefined {
  const name = basename(path);
  return [`${name}.json`, `${name.replace(/\.(gz|zip|zstd?)$/, "")}.json`, ...recordNames(name)]
    .map((record) => readMetadata(disk, join(dirname(path), record)))
    .find((record) => record !== undefined);
}

/** Undefined if the metadata file is missing or invalid. */
function readMetadata(disk: Disk, path: string): BackupMetadata | undefined {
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
