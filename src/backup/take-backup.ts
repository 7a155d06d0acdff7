/**
 * This member as the source of a backup (snapshot-pipeline.ts). It copies a pinned image of the database, and concurrently
 * computes its HashKV at the image's revision, as its peers do. A child process restores and encrypts the copy. If the child does not fit
 * the memory limit, the member hashes and encrypts the copy itself.
 *
 * The event loop reads, hashes and writes in small chunks with pauses. The file is fsynced every
 * {@link unsyncedBytesMax} bytes, so that WAL fsyncs do not wait long for it.
 */
import { createHash } from "node:crypto";
import { join } from "node:path";
import { AlarmType } from "../alarm/alarm-store.ts";
import { reading } from "../base/waits.ts";
import { formatId } from "../membership/member.ts";
import type { HashJob, HashSource, KeyValueHash } from "../mvcc/hash.ts";
import { sleep } from "../platform/sleep.ts";
import { slicerOf } from "../platform/slicer.ts";
import type { Member, PeerResponses } from "../server/contract/member.ts";
import { Backend, type SnapshotImage } from "../storage/backend/backend.ts";
import { readConsistentIndex, readFinishedCompact, readScheduledCompact } from "../storage/backend/schema.ts";
import { EtcdError } from "../wire/errors.ts";
import type { BackupTool, VerifyOutput } from "./backup-tool.ts";
import { MemoryLimitError } from "./child-memory.ts";
import { createEncrypter, digestFile, encryptFile, type FileDigest } from "./encrypt.ts";
import { type GuardedJob, noteProgress, unlessHung } from "./hang-guard.ts";
import { spaceForBackup } from "./publish-snapshot.ts";
import {
  type PeerVerdict,
  type SavedBackup,
  saveSnapshot,
  type SnapshotCopy,
  type SnapshotJob,
  type SnapshotSource,
} from "./snapshot-pipeline.ts";

export interface BackupJob extends SnapshotJob, GuardedJob {
  readonly tool: BackupTool;
  /** Aborts the backup. */
  readonly signal: AbortSignal;
}

/** The Raft log position of a snapshot, read from the snapshot itself. */
interface ImagePosition {
  readonly index: number;
  /** Every entry in the snapshot was applied by this time. */
  readonly timeMs: number;
}

export type TakenBackup = SavedBackup & ImagePosition;

interface WrittenImage {
  /** The member's HashKV; undefined after a concurrent compaction. */
  readonly hash: KeyValueHash | undefined;
  readonly digest: FileDigest;
  readonly position: ImagePosition;
  readonly peerHashes: Promise<PeerResponses>;
}

type MemberCopy = SnapshotCopy & Pick<WrittenImage, "position" | "peerHashes">;

/** Takes about a millisecond to hash, followed by an equally long pause. */
const chunkBytes = 512 * 1024;
const hashRowsPerStep = 1000;
const pauseMsMax = 1_000;
const unsyncedBytesMax = 8 << 20;
const copyCacheBytes = 1 << 20;

/** @throws {Error} if no verified backup was produced. Only earlier backups remain in the directory then. */
export async function takeBackup(job: BackupJob): Promise<TakenBackup> {
  const { member, tool, recipients, signal } = job;
  const { config, membership } = member;
  const source: SnapshotSource<MemberCopy> = {
    name: "the member",
    id: formatId(member.memberId),
    take: (part, scratch) =>
      orWithoutChild(member, takeWithChild(job, part, scratch), () => takeWithoutChild(job, part, scratch)),
    onMismatch: () => member.integrity.check(),
    compareWithPeers: async (hash, { peerHashes }) => compareWithPeers(member, hash, await peerHashes),
    describe: () =>
      Promise.resolve({
        clusterId: formatId(member.clusterId),
        endpoint: config.advertiseClientUrls[0] ?? config.name,
        peerUrls: membership.members().flatMap(({ peerUrls }) => peerUrls),
      }),
    encrypt: (files) =>
      orWithoutChild(member, tool.encrypt(files, recipients, signal), () => encryptWithoutChild(job, files)),
  };
  const { taken, ...saved } = await saveSnapshot(member.platform, source, job);
  return { ...saved, ...taken.position };
}

/** Where a backup is verified and encrypted before it reaches its destination. etcd ignores other names in `member`. */
export function scratchDirOf({ config }: Member, purpose: "base" | "scheduled"): string {
  return join(config.dataDir, "member", `backup-${purpose}.tmp`);
}

function orWithoutChild<T>({ platform }: Member, withChild: Promise<T>, withoutChild: () => Promise<T>): Promise<T> {
  return withChild.catch((error: unknown) => {
    if (!(error instanceof MemoryLimitError)) throw error;
    platform.log
      .withCaller("backup/take-backup.ts")
      .info("continuing the backup without a child process", { reason: error.message });
    return withoutChild();
  });
}

async function takeWithChild(job: BackupJob, part: string, scratch: string): Promise<MemberCopy> {
  job.tool.requireMemory?.();
  return verify(job, await writePart(job, part), () => job.tool.verify(part, scratch, job.signal));
}

async function takeWithoutChild(job: BackupJob, part: string, scratch: string): Promise<MemberCopy> {
  const { member } = job;
  // A killed child has left its copy.
  await member.platform.disk.removeAsync(scratch, { recursive: true });
  let hashing: HashJob | undefined;
  try {
    // The member's key index shows which compacted rows count. The job keeps that index from being compacted further.
    const written = await writePart(job, part, (revision) => (hashing = startHash(member, revision, "file")));
    return await unlessHung(job, (guarded) =>
      verify(guarded, written, () => hashCopy(guarded, part, written.digest, hashing)),
    );
  } finally {
    hashing?.close();
  }
}

async function verify(
  { member, signal }: BackupJob,
  { hash, digest, ...image }: WrittenImage,
  read: () => Promise<VerifyOutput>,
): Promise<MemberCopy> {
  signal.throwIfAborted();
  const copy = await read().catch(async (error: unknown) => {
    // The copy of a corrupt file may not restore at all.
    if (!signal.aborted && !(error instanceof MemoryLimitError)) await member.integrity.check();
    throw error;
  });
  return { copy, original: hash, digest: () => Promise.resolve(digest), ...image };
}

/** Reads the file back, and opens it as a database. @param hashing - undefined if the member has no hash to compare either. */
async function hashCopy(
  job: BackupJob,
  part: string,
  written: FileDigest,
  hashing: HashJob | undefined,
): Promise<VerifyOutput> {
  const { disk, clock, log } = job.member.platform;
  if ((await digestFile(disk, part, () => noteProgress(job))).sha256 !== written.sha256)
    throw new Error(`${part} differs from what was written`);
  const options = { readOnly: true, pageCacheBytes: copyCacheBytes, onRead: () => job.onProgress?.() };
  const copy = await Backend.open(disk, clock, log, part, options);
  try {
    const readRevisions = (): Omit<VerifyOutput, "hash"> => {
      const compactRevision = Math.max(readScheduledCompact(copy) ?? -1, readFinishedCompact(copy) ?? -1);
      return { compactRevision, hashRevision: Math.max(copy.lastRow()?.main ?? 0, compactRevision, 1) };
    };
    const revisions = await slicerOf(clock).run("backup", reading(readRevisions));
    hashing?.readFrom(copy.pin());
    return { ...revisions, hash: hashing === undefined ? 0 : (await finishHash(job, hashing)).hash };
  } finally {
    await copy.close();
  }
}

async function encryptWithoutChild(
  { member, recipients, signal }: BackupJob,
  { source, target }: { readonly source: string; readonly target: string },
): Promise<FileDigest> {
  const { disk } = member.platform;
  // A killed child has left a part of it.
  await disk.removeAsync(target, { recursive: true });
  return encryptFile(disk, createEncrypter(recipients), source, target, () => {
    signal.throwIfAborted();
    return pause(member, 1);
  });
}

/** Detects corruption in pages that the member has not cached. The backup is kept unless a majority has a different hash. */
async function compareWithPeers(member: Member, hash: KeyValueHash, responses: PeerResponses): Promise<PeerVerdict> {
  const { integrity } = member;
  const { outcome, ...compared } = await integrity.compare(hash, responses);
  const isWitnessed = compared.isCompared && member.membership.voters().length > 1;
  const coverage = { ...compared, isWitnessed, reliesOnAlarm: true };
  // The peer that differs may be unreachable now.
  if (outcome === "undisputed" || outcome === "uncompared")
    return { ...coverage, isDisputed: isSuspected(member), isInconclusive: outcome === "uncompared" };
  await integrity.check();
  if (outcome === "outvoted")
    throw new Error(
      `HashKV of the restored copy at revision ${hash.revision} differs from that of a majority of the members`,
    );
  return { ...coverage, isDisputed: outcome === "disputed", isInconclusive: false };
}

/** Whether a CORRUPT alarm names this member, or the whole cluster. */
function isSuspected({ alarms, memberId: ownId }: Member): boolean {
  return alarms.list().some(({ alarm, memberId }) => alarm === AlarmType.Corrupt && [0n, ownId].includes(memberId));
}

/**
 * Writes the image and its SHA-256, like `snapshot save`.
 *
 * @param onRevision - called with the image's revision when the member begins to hash it.
 */
async function writePart(job: BackupJob, part: string, onRevision?: (revision: number) => void): Promise<WrittenImage> {
  const { member } = job;
  const image = await member.backend.snapshot();
  const position = { index: readConsistentIndex(image), timeMs: member.platform.clock.now() };
  const failing = new AbortController();
  const signal = AbortSignal.any([job.signal, failing.signal]);
  const { compactRevision } = member.store;
  // The revision of a snapshot file is computed as the same maximum.
  const imageRevision = slicerOf(member.platform.clock)
    .run("backup", image.lastRow())
    .then((last) => Math.max(last?.main ?? 0, compactRevision, 1));
  const hashing = imageRevision.then((revision) => {
    onRevision?.(revision);
    return hashMember(member, revision, signal);
  });
  // It may fail before it is awaited below.
  hashing.catch(() => undefined);
  try {
    await unlessHung(job, () => checkFreeSpace(job, image.size));
    const peerHashes = member.integrity.requestHashes({ revision: await imageRevision, compactRevision });
    const copying = unlessHung({ ...job, signal }, (guarded) => copyImage(guarded, image, part));
    const [digest, hash] = await Promise.all([copying, hashing]);
    return { hash, digest, position, peerHashes };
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
async function checkFreeSpace({ member, directory, plainDirectory }: BackupJob, size: number): Promise<void> {
  const required = spaceForBackup(size);
  for (const path of plainDirectory === undefined ? [directory] : [directory, plainDirectory]) {
    const free = (await member.platform.disk.volume(path))?.freeBytes ?? Infinity;
    if (free >= required) continue;
    throw new Error(
      `no space for a backup in ${path}: ${free} bytes are free, ${required} are required (twice the ` +
        `database's ${size}, and ${required - 2 * size} for the member)`,
    );
  }
}

async function copyImage(job: BackupJob, image: SnapshotImage, part: string): Promise<FileDigest> {
  const { member } = job;
  const { disk, clock } = member.platform;
  const inner = createHash("sha256");
  const outer = createHash("sha256");
  const buffer = new Uint8Array(chunkBytes);
  // The file already exists on a retry.
  const file = await disk.openAsync(part, "create", 0o600);
  try {
    noteProgress(job);
    await file.truncateAsync(0);
    let position = 0;
    let synced = 0;
    while (position < image.size) {
      noteProgress(job);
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
  // The copy is read from the file, so a hash of the file would match even when the file is corrupt.
  const job = startHash(member, revision, "cache");
  return job && finishHash({ member, signal }, job);
}

function startHash({ store }: Member, revision: number, source: HashSource): HashJob | undefined {
  // For the compaction revision the store returns the hash from before the compaction. Revision 0 makes it compute the
  // current hash.
  const requested = revision === store.currentRevision ? 0 : revision;
  return requested !== 0 && requested < store.compactRevision ? undefined : store.hashKv(requested, source);
}

async function finishHash(backup: GuardedJob, job: HashJob): Promise<KeyValueHash> {
  const { member } = backup;
  const { platform } = member;
  try {
    for (;;) {
      noteProgress(backup);
      const startedMs = platform.clock.monotonic();
      if (await slicerOf(platform.clock).run("backup", job.advance(hashRowsPerStep))) return job.result;
      await pause(member, platform.clock.monotonic() - startedMs);
    }
  } finally {
    job.close();
  }
}

/** Pauses for as long as the work took, leaving the event loop to other tasks. A step that took longer has waited for the disk. */
function pause({ platform: { clock } }: Member, workedMs: number): Promise<void> {
  return sleep(clock, Math.min(pauseMsMax, Math.ceil(workedMs)));
}
