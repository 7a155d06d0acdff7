/**
 * The steps of every saved, scheduled and base backup. The file gets its final name only after all have succeeded:
 *
 *     1. The source writes a snapshot to `*.part`, and hashes both that copy and the member. If the backup is to be
 *        encrypted, that happens outside the destination.
 *     2. The hashes are compared with each other and with the peers, and the rows with those of the previous backup.
 *     3. The file is encrypted, and published with its record. The retention is applied.
 */
import { join } from "node:path";
import type { KeyValueHash } from "../mvcc/hash.ts";
import { formatTimestamp } from "../platform/node/stderr-logger.ts";
import { tryRemoveAsync } from "../platform/try-remove.ts";
import type { CopyCoverage } from "../server/contract/member.ts";
import type { VerifyOutput } from "./backup-tool.ts";
import { type BackupMetadata, backupName, isDisputed, removeStaleTempFiles } from "./catalog.ts";
import type { FileDigest } from "./encrypt.ts";
import { writeRowChecks } from "./judgement/row-checks.ts";
import { removePlainLeftovers } from "./plain-leftovers.ts";
import { type Published, type PublishJob, publishInBucket, publishInDirectory } from "./publish-snapshot.ts";
import { requirePlainRepository } from "./repository/encryption.ts";
import type { RetentionJob } from "./snapshot-retention.ts";
import { type DirectoryHost, DirectoryStore } from "./store/directory-store.ts";
import { type ObjectStore, StoreError } from "./store/object-store.ts";

export interface SnapshotCopy {
  readonly copy: VerifyOutput;
  /** The member's HashKV at the revision of the copy; undefined if it was compacted meanwhile, `omitted` if a scan would block it. */
  readonly original: KeyValueHash | "omitted" | undefined;
  readonly digest: () => Promise<FileDigest>;
}

export interface PeerVerdict extends CopyCoverage {
  /** Another voter has the data of the copy. */
  readonly isWitnessed?: boolean;
  /** A peer has another hash, and no hash has a majority. */
  readonly isDisputed: boolean;
  /** The comparison had no result, so an earlier dispute continues. */
  readonly isInconclusive: boolean;
  /** The CORRUPT alarm continues a dispute, so the age of a cached hash does not. */
  readonly reliesOnAlarm?: boolean;
}

/** A member in this process, or one that a client reaches. */
export interface SnapshotSource<Copy extends SnapshotCopy> {
  /** For messages. */
  readonly name: string;
  /** Names the temporary files. No concurrent backup to the same directory has it. */
  readonly id: string;
  /** Replaces and fsyncs `part`. @param scratch - an empty directory. */
  take(part: string, scratch: string): Promise<Copy>;
  onMismatch?(): Promise<unknown>;
  /** {@link SnapshotCopy.original} comes from a replay of the Raft log, and not from the member's database. */
  readonly isReplay?: boolean;
  /**
   * {@link take} verifies the member's checksum of the copy, and {@link compareWithPeers} detects a corrupt member even
   * after a compaction. The last attempt then succeeds without the member's hash.
   */
  readonly toleratesCompaction?: boolean;
  /** @throws {Error} if a majority has another hash. */
  compareWithPeers(hash: KeyValueHash, copy: Copy): Promise<PeerVerdict>;
  describe(): Promise<Pick<BackupMetadata, "clusterId" | "endpoint" | "peerUrls">>;
  encrypt(files: { readonly source: string; readonly target: string }): Promise<FileDigest>;
}

export interface SnapshotJob extends Pick<RetentionJob, "retention" | "schedule" | "signal"> {
  /** The destination or, with a bucket, a scratch directory that the caller removes. */
  readonly directory: string;
  readonly bucket?: ObjectStore | undefined;
  /** For the plain copies; the caller removes it. Required with recipients, unless `directory` is a scratch directory. */
  readonly plainDirectory?: string | undefined;
  /** age recipients; empty disables encryption. */
  readonly recipients: readonly string[];
  /** Plain data may follow encrypted data; see repository/encryption.ts. */
  readonly allowsUnencrypted?: boolean | undefined;
  /** See {@link BackupMetadata.unconfirmed}. */
  readonly isUnconfirmed?: boolean;
  /** The previous backup is disputed, and is not in the destination. */
  readonly followsDispute?: boolean;
  /** Called once the copy has passed the comparisons. */
  readonly onVerified?: () => void;
}

export interface SavedBackup extends Published {
  readonly name: string;
  /** False if the copy's HashKV was not compared with the member's; see {@link SnapshotCopy.original}. */
  readonly wasCompared: boolean;
  /** See {@link BackupMetadata.disputed}. */
  readonly isDisputed: boolean;
}

/** A concurrent compaction makes the hashes incomparable, and the backup is retried. */
const attemptsMax = 3;

export function tempFilesOf(
  { directory, plainDirectory = directory }: Pick<SnapshotJob, "directory" | "plainDirectory">,
  id: string,
): [part: string, encrypted: string, scratch: string] {
  const name = `.saving-${id}.part`;
  return [join(plainDirectory, name), join(directory, `${name}.age`), join(plainDirectory, `${name}.scratch`)];
}

/** @throws {PlainDataError} if the backup would be the first plain one after encrypted ones. @throws {StoreError} */
export async function requireEncryptionKept(
  host: DirectoryHost,
  job: Pick<SnapshotJob, "directory" | "bucket" | "recipients" | "allowsUnencrypted" | "signal">,
): Promise<void> {
  if (job.recipients.length > 0 || job.allowsUnencrypted === true) return;
  await requirePlainRepository(destinationOf(host, job), { kind: "snapshot" }, job.signal);
}

export function destinationOf(
  host: DirectoryHost,
  { bucket, directory }: Pick<SnapshotJob, "directory" | "bucket">,
): ObjectStore {
  return bucket ?? new DirectoryStore(host, directory);
}

/** @throws {Error} if no verified backup was produced. Only earlier backups remain in the destination then. */
export async function saveSnapshot<Copy extends SnapshotCopy>(
  host: DirectoryHost,
  source: SnapshotSource<Copy>,
  job: SnapshotJob,
): Promise<SavedBackup & { readonly taken: Copy }> {
  const { disk, clock, log } = host;
  const { directory, recipients } = job;
  const isEncrypted = recipients.length > 0;
  const tempFiles = tempFilesOf(job, source.id);
  const [part, encrypted, scratch] = tempFiles;
  await requireEncryptionKept(host, job);
  await disk.makeDirectoryAsync(directory);
  if (job.plainDirectory !== undefined) await disk.makeDirectoryAsync(job.plainDirectory);
  // Left over from a killed backup.
  for (const path of tempFiles) await disk.removeAsync(path, { recursive: true });
  await removeStaleTempFiles(host, directory, clock.now());
  if (isEncrypted) await removePlainLeftovers(host, directory);
  try {
    const namesAtStart = await listDestination(host, job);
    const { taken, hash, wasCompared } = await takeVerified(host, source, part, scratch);
    const verdict = await source.compareWithPeers(hash, taken);
    const { comparedRevision } = verdict;
    const isInconclusive = verdict.isDisputed || verdict.isInconclusive || job.isUnconfirmed === true;
    job.onVerified?.();
    const { clusterId, ...member } = await source.describe();
    const rowChecks = { disk, path: join(scratch, "rows") };
    // A source without a child process removes it.
    await disk.makeDirectoryAsync(scratch);
    const rowsDigest = await writeRowChecks(host, { source: part, target: rowChecks.path }, job.signal);
    // Another writer may have begun to encrypt meanwhile.
    await requireEncryptionKept(host, job);
    const digest = await (isEncrypted ? source.encrypt({ source: part, target: encrypted }) : taken.digest());
    // The retention considers the free space.
    if (isEncrypted) await tryRemoveAsync(disk, part, log);
    const verifiedAt = formatTimestamp(clock.now());
    const facts: BackupMetadata = {
      clusterId,
      createdAt: verifiedAt,
      revision: hash.revision,
      hash: hash.hash,
      compactRevision: hash.compactRevision,
      ...digest,
      recipients,
      verifiedAt,
      ...member,
      rowChecks: rowsDigest,
      ...(wasCompared && source.isReplay === true && { replayed: true }),
      ...(taken.copy.restoreMs !== undefined && { restoreMs: taken.copy.restoreMs }),
      ...(verdict.isWitnessed === true && !verdict.isDisputed && { witnessed: true }),
      ...(job.isUnconfirmed === true && { unconfirmed: true }),
      ...(!verdict.isCompared && { uncompared: true, ...(comparedRevision !== undefined && { comparedRevision }) }),
      ...((verdict.isDisputed || (isInconclusive && job.followsDispute === true)) && { disputed: true }),
    };
    const published = await publish(
      host,
      { ...job, isInconclusive, namesAtStart, rowChecks, ...(verdict.reliesOnAlarm !== true && { comparedRevision }) },
      isEncrypted ? encrypted : part,
      facts,
    );
    if (isDisputed(published))
      log.warn("the peers did not confirm the backup", {
        name: published.name,
        comparison: verdict.isDisputed ? "disputed" : "uncompared",
      });
    return { taken, wasCompared, isDisputed: isDisputed(published), ...published };
  } finally {
    for (const path of tempFiles) await tryRemoveAsync(disk, path, log, { recursive: true });
  }
}

/** Undefined if the listing fails: credentials that can only write are enough for a backup. */
async function listDestination(host: DirectoryHost, job: SnapshotJob): Promise<ReadonlySet<string> | undefined> {
  try {
    return new Set(await destinationOf(host, job).children("", job.signal));
  } catch (error) {
    if (error instanceof StoreError) return undefined;
    throw error;
  }
}

async function takeVerified<Copy extends SnapshotCopy>(
  { disk, log }: DirectoryHost,
  source: SnapshotSource<Copy>,
  part: string,
  scratch: string,
): Promise<{ readonly taken: Copy; readonly hash: KeyValueHash; readonly wasCompared: boolean }> {
  const ownLog = log.withCaller("backup/snapshot-pipeline.ts");
  for (let attempt = 1; ; attempt++) {
    await disk.makeDirectoryAsync(scratch);
    const taken = await source.take(part, scratch);
    const { copy, original } = taken;
    const hash = { hash: copy.hash, revision: copy.hashRevision, compactRevision: copy.compactRevision };
    if (original === "omitted") return { taken, hash, wasCompared: false };
    if (copy.hashRevision === original?.revision && copy.compactRevision === original.compactRevision) {
      if (copy.hash === original.hash) return { taken, hash: original, wasCompared: true };
      await source.onMismatch?.();
      throw new Error(
        `the restored copy differs from ${source.name}: HashKV at revision ${original.revision} is ${copy.hash} in ` +
          `the copy and ${original.hash} in the member`,
      );
    }
    if (attempt === attemptsMax) {
      const reason = `${source.name} was compacted during each of ${attemptsMax} attempts; the hashes could not be compared`;
      const wasCompacted = original === undefined || original.compactRevision > copy.compactRevision;
      if (source.toleratesCompaction !== true || !wasCompacted) throw new Error(reason);
      ownLog.warn("the copy is verified only by its checksum and a test restore", { reason });
      return { taken, hash, wasCompared: false };
    }
    ownLog.warn("the store was compacted during the backup; retrying", { attempt });
  }
}

async function publish(
  host: DirectoryHost,
  job: SnapshotJob & Pick<PublishJob, "isInconclusive" | "comparedRevision" | "namesAtStart" | "rowChecks">,
  path: string,
  facts: BackupMetadata,
): Promise<Omit<SavedBackup, "wasCompared" | "isDisputed">> {
  const { disk, log } = host;
  const { directory, bucket } = job;
  const name = await unusedName(host, job, facts);
  const named = { ...job, name, facts, log };
  if (bucket === undefined) return { name, ...(await publishInDirectory(host, { directory, path }, named)) };
  await disk.renameAsync(path, join(directory, name));
  return { name, ...(await publishInBucket(bucket, { disk, directory }, named)) };
}

/** Backups may finish in the same second; the later one is then named after the next second, whether or not both are encrypted. */
async function unusedName(
  { disk }: DirectoryHost,
  { directory, namesAtStart }: Pick<SnapshotJob, "directory"> & Pick<PublishJob, "namesAtStart">,
  { clusterId, createdAt, revision, recipients }: BackupMetadata,
): Promise<string> {
  const isUsed = async (name: string): Promise<boolean> =>
    namesAtStart?.has(name) === true || (await disk.statAsync(join(directory, name))) !== undefined;
  for (let at = Date.parse(createdAt); ; at += 1000) {
    const [plain, encrypted] = [false, true].map((each) =>
      backupName(clusterId, new Date(at).toISOString(), revision, each),
    );
    if (!(await isUsed(plain)) && !(await isUsed(encrypted))) return recipients.length > 0 ? encrypted : plain;
  }
}
