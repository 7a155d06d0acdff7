/**
 * Takes one backup of this member. The file gets its final name only after every step has succeeded:
 *
 *     1. Copy a pinned image of the database to `*.part`, and concurrently compute the member's HashKV at its revision.
 *     2. Restore the copy in a child process, and compare the two hashes.
 *     3. Encrypt the file, rename it, write its metadata, and apply the retention.
 *
 * The event loop reads, hashes and writes in small chunks with pauses. The file is fsynced every
 * {@link unsyncedBytesMax} bytes, so that WAL fsyncs do not wait long for it.
 */
import { createHash } from "node:crypto";
import { join } from "node:path";
import { formatId } from "../membership/member.ts";
import type { KeyValueHash } from "../mvcc/hash.ts";
import { formatTimestamp } from "../platform/node/stderr-logger.ts";
import { slicerOf } from "../platform/slicer.ts";
import { tryRemoveAsync } from "../platform/try-remove.ts";
import type { Member } from "../server/contract/member.ts";
import type { SnapshotImage } from "../storage/backend/backend.ts";
import { readConsistentIndex } from "../storage/backend/schema.ts";
import { EtcdError } from "../wire/errors.ts";
import { backupName, type BackupMetadata, removeStaleTempFiles, type Retention } from "./catalog.ts";
import type { FileDigest } from "./encrypt.ts";
import { publishInDirectory } from "./publish-snapshot.ts";
import type { RetentionJob } from "./snapshot-retention.ts";
import type { BackupTool } from "./backup-tool.ts";

export interface BackupJob extends Pick<RetentionJob, "schedule"> {
  readonly member: Member;
  readonly tool: BackupTool;
  readonly directory: string;
  /** age recipients; empty disables encryption. */
  readonly recipients: readonly string[];
  readonly retention: Retention;
  /** See {@link BackupMetadata.unconfirmed}. */
  readonly isUnconfirmed?: boolean;
  /** Aborts the backup. */
  readonly signal: AbortSignal;
  /** Called once the restored copy has passed the comparison. */
  readonly onVerified?: () => void;
}

/** The Raft log position of a snapshot, read from the snapshot itself. */
interface ImagePosition {
  readonly index: number;
  /** Every entry in the snapshot was applied by this time. */
  readonly timeMs: number;
}

export interface TakenBackup extends ImagePosition {
  readonly name: string;
  readonly facts: BackupMetadata;
  readonly removed: readonly string[];
}

/** Takes about a millisecond to hash, followed by an equally long pause. */
const chunkBytes = 512 * 1024;
const hashRowsPerStep = 1000;
const unsyncedBytesMax = 8 << 20;
/** Left free for the member, whose WAL may be on the same device. */
const reserveBytes = 128 << 20;
/** A concurrent compaction makes the hashes incomparable, and the backup is retried. */
const attemptsMax = 3;

/** @throws {Error} if no verified backup was produced. Only earlier backups remain in the directory then. */
export async function takeBackup(job: BackupJob): Promise<TakenBackup> {
  const { member, directory, recipients, tool, signal } = job;
  const { disk, clock, log } = member.platform;
  await disk.makeDirectoryAsync(directory);
  // The name is unique to this member, which takes one backup at a time, so existing files are left over from a killed
  // backup.
  const part = join(directory, `.saving-${formatId(member.memberId)}.part`);
  const encrypted = `${part}.age`;
  const scratch = `${part}.scratch`;
  const tempFiles = [part, encrypted, scratch];
  for (const path of tempFiles) await disk.removeAsync(path, { recursive: true });
  await removeStaleTempFiles(member.platform, directory, clock.now());
  try {
    const { hash, digest: plain, position } = await writeVerified(job, part, scratch);
    job.onVerified?.();
    const digest =
      recipients.length === 0 ? plain : await tool.encrypt({ source: part, target: encrypted }, recipients, signal);
    const now = clock.now();
    const verifiedAt = formatTimestamp(now);
    const clusterId = formatId(member.clusterId);
    const name = await unusedName(job, hash.revision, now);
    const facts: BackupMetadata = {
      clusterId,
      createdAt: verifiedAt,
      revision: hash.revision,
      hash: hash.hash,
      compactRevision: hash.compactRevision,
      ...digest,
      recipients,
      verifiedAt,
      endpoint: member.config.advertiseClientUrls[0] ?? member.config.name,
      ...(job.isUnconfirmed === true && { unconfirmed: true }),
    };
    const path = recipients.length === 0 ? part : encrypted;
    return {
      name,
      ...position,
      ...(await publishInDirectory(member.platform, { directory, path }, { ...job, name, facts })),
    };
  } finally {
    for (const path of tempFiles) await tryRemoveAsync(disk, path, log, { recursive: true });
  }
}

/** Where a backup is verified and encrypted before its upload. etcd ignores other names in `member`. */
export function scratchDirOf({ config }: Member, purpose: "base" | "scheduled"): string {
  return join(config.dataDir, "member", `backup-${purpose}.tmp`);
}

/** Members that share a directory may finish in the same second; the later backup is then named after the next second. */
async function unusedName(
  { member, directory, recipients }: BackupJob,
  revision: number,
  now: number,
): Promise<string> {
  for (let at = now; ; at += 1000) {
    const createdAt = new Date(at).toISOString();
    const name = backupName(formatId(member.clusterId), createdAt, revision, recipients.length > 0);
    if ((await member.platform.disk.statAsync(join(directory, name))) === undefined) return name;
  }
}

async function writeVerified(
  job: BackupJob,
  part: string,
  scratch: string,
): Promise<{ hash: KeyValueHash; digest: FileDigest; position: ImagePosition }> {
  const { disk, log } = job.member.platform;
  for (let attempt = 1; ; attempt++) {
    const { hash, digest, position } = await writePart(job, part);
    job.signal.throwIfAborted();
    await disk.makeDirectoryAsync(scratch);
    const copy = await job.tool.verify(part, scratch, job.signal).catch(async (error: unknown) => {
      // The copy of a corrupt file may not restore at all.
      if (!job.signal.aborted) await job.member.integrity.check();
      throw error;
    });
    const isComparable = copy.hashRevision === hash?.revision && copy.compactRevision === hash.compactRevision;
    if (isComparable && copy.hash === hash.hash) {
      await compareWithPeers(job.member, hash);
      return { hash, digest, position };
    }
    if (isComparable) {
      await job.member.integrity.check();
      throw new Error(
        `the restored copy differs from the member: HashKV at revision ${hash.revision} is ${copy.hash} in the ` +
          `copy and ${hash.hash} in the member`,
      );
    }
    if (attempt === attemptsMax) {
      throw new Error(
        `the member was compacted during each of ${attemptsMax} attempts; the hashes could not be compared`,
      );
    }
    log.withCaller("backup/take-backup.ts").warn("the store was compacted during the backup; retrying", { attempt });
  }
}

/** Detects corruption in pages that the member has not cached. The backup is kept unless a majority has a different hash. */
async function compareWithPeers({ integrity }: Member, hash: KeyValueHash): Promise<void> {
  const outcome = await integrity.compare(hash);
  if (outcome !== "undisputed") await integrity.check();
  if (outcome === "outvoted")
    throw new Error(
      `HashKV of the restored copy at revision ${hash.revision} differs from that of a majority of the members`,
    );
}

/**
 * Writes the image and its SHA-256, like `snapshot save`. The returned `hash` is the member's HashKV, or undefined
 * after a concurrent compaction.
 */
async function writePart(
  job: BackupJob,
  part: string,
): Promise<{ hash: KeyValueHash | undefined; digest: FileDigest; position: ImagePosition }> {
  const { member } = job;
  const image = await member.backend.snapshot();
  const position = { index: readConsistentIndex(image), timeMs: member.platform.clock.now() };
  const failing = new AbortController();
  const signal = AbortSignal.any([job.signal, failing.signal]);
  const { compactRevision } = member.store;
  // The revision of a snapshot file is computed as the same maximum.
  const hashing = slicerOf(member.platform.clock)
    .run("backup", image.lastRow())
    .then((last) => hashMember(member, Math.max(last?.main ?? 0, compactRevision, 1), signal));
  // It may fail before it is awaited below.
  hashing.catch(() => undefined);
  try {
    await checkFreeSpace(job, image.size);
    const [digest, hash] = await Promise.all([copyImage({ ...job, signal }, image, part), hashing]);
    return { hash, digest, position };
  } catch (error) {
    failing.abort(error);
    throw error;
  } finally {
    // The hash job and the image pin the database, which the caller may close next.
    await Promise.allSettled([hashing]);
    image.close();
  }
}

/** A full disk would harm the member, so a backup that would fill the disk is not started. */
async function checkFreeSpace({ member, directory }: BackupJob, size: number): Promise<void> {
  const free = (await member.platform.disk.volume(directory))?.freeBytes ?? Infinity;
  // The partial file, plus either the restored copy or the encrypted file.
  const required = 2 * size + reserveBytes;
  if (free >= required) return;
  throw new Error(
    `no space for a backup in ${directory}: ${free} bytes are free, ${required} are required (twice the ` +
      `database's ${size}, and ${reserveBytes} for the member)`,
  );
}

async function copyImage({ member, signal }: BackupJob, image: SnapshotImage, part: string): Promise<FileDigest> {
  const { disk, clock } = member.platform;
  const inner = createHash("sha256");
  const outer = createHash("sha256");
  const buffer = new Uint8Array(chunkBytes);
  // The file already exists on a retry.
  const file = await disk.openAsync(part, "create", 0o600);
  try {
    await file.truncateAsync(0);
    let position = 0;
    let synced = 0;
    while (position < image.size) {
      signal.throwIfAborted();
      const startedMs = clock.monotonic();
      const count = await image.read(buffer, position);
      if (count === 0) throw new EtcdError("corrupt");
      const chunk = buffer.subarray(0, count);
      inner.update(chunk);
      outer.update(chunk);
      await file.write(chunk, position);
      position += count;
      if (position - synced >= unsyncedBytesMax) {
        await file.datasync();
        synced = position;
      }
      await pause(member, clock.monotonic() - startedMs);
    }
    const end = inner.digest();
    outer.update(end);
    await file.write(end, position);
    await file.sync();
    return { size: position + end.length, sha256: outer.digest("hex") };
  } finally {
    await file.closeAsync();
  }
}

/** Undefined when the member was compacted beyond `revision`. */
export async function hashMember(
  member: Member,
  revision: number,
  signal: AbortSignal,
): Promise<KeyValueHash | undefined> {
  const { store, platform } = member;
  // For the compaction revision the store returns the hash from before the compaction. Revision 0 makes it compute the
  // current hash.
  const requested = revision === store.currentRevision ? 0 : revision;
  if (requested !== 0 && requested < store.compactRevision) return undefined;
  // The copy is read from the file, so a hash of the file would match even when the file is corrupt.
  const job = store.hashKv(requested, "cache");
  try {
    for (;;) {
      signal.throwIfAborted();
      const startedMs = platform.clock.monotonic();
      if (await slicerOf(platform.clock).run("backup", job.advance(hashRowsPerStep))) return job.result;
      await pause(member, platform.clock.monotonic() - startedMs);
    }
  } finally {
    job.close();
  }
}

/** Pauses for as long as the work took, leaving the event loop to other tasks. */
function pause({ platform: { clock } }: Member, workedMs: number): Promise<void> {
  return new Promise((resolve) => {
    clock.setTimer(resolve, Math.ceil(workedMs));
  });
}
