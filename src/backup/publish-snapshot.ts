/** Gives a verified snapshot its final name and its record, in a directory or a bucket, then applies the retention. */
import { join } from "node:path";
import { InvariantError } from "../base/assert.ts";
import { asError } from "../base/errors.ts";
import type { Disk } from "../platform/disk.ts";
import { sequenceOf } from "./backup-order.ts";
import {
  type Backup,
  type BackupMetadata,
  checksKey,
  isDisputed,
  isMetadata,
  parseBackupName,
  writeMetadata,
} from "./catalog.ts";
import { judgeBackup, readTimelinesAt, type TimelinesAt } from "./judgement/evidence.ts";
import type { Judgement } from "./judgement/judge.ts";
import { type DropJob, inheritedBy, lastBeforeDrop, selectRetained } from "./revision-drop.ts";
import { findDifference } from "./snapshot-difference.ts";
import { damageOf, keepsAll, removeExpired, type RetentionJob } from "./snapshot-retention.ts";
import { type DirectoryHost, DirectoryStore } from "./store/directory-store.ts";
import { type ObjectStore, StoreError } from "./store/object-store.ts";
import { getJson, putFile, putJson, readChunks, type SourceFile } from "./store/transfer.ts";

export interface PublishJob extends DropJob {
  /** The source had no quorum, or its comparison with the peers had no result. */
  readonly isInconclusive?: boolean;
  /** Default: the revision of the backup. */
  readonly comparedRevision?: number | undefined;
  /** The file with its row checks. */
  readonly rowChecks?: SourceFile;
}

export interface Published {
  readonly facts: BackupMetadata;
  readonly judgement: Judgement;
  /** The names that the retention removed. */
  readonly removed: readonly string[];
}

/** Allows for the growth of the database until the next backup. */
const growthFactor = 1.5;

/** The partial file, either the restored copy or the encrypted file, and a reserve for a WAL on the same device. */
export function spaceForBackup(databaseBytes: number): number {
  return 2 * databaseBytes + (128 << 20);
}

/** @param path - the fsynced file, in `directory`. */
export async function publishInDirectory(
  host: DirectoryHost,
  { directory, path }: { readonly directory: string; readonly path: string },
  job: Omit<PublishJob, "log">,
): Promise<Published> {
  const { disk, log } = host;
  const store = new DirectoryStore(host, directory);
  const { facts, judgement } = await completeRecord(store, { ...job, log });
  await storeRowChecks(store, job);
  await disk.renameAsync(path, join(directory, job.name));
  await writeMetadata(disk, join(directory, `${job.name}.json`), facts);
  await disk.syncDirectory(directory);
  if (!keepsAll(job.retention)) await rejectDamaged(store, job, await damageOf(store, job.name, facts, job.signal));
  const removed = await removeExpired(store, { ...job, facts, log });
  // The retention runs only after a backup, so a volume without room for the next one would stay full.
  if (
    facts.uncompared === true &&
    ((await disk.volume(directory))?.freeBytes ?? Infinity) < spaceForBackup(growthFactor * facts.size)
  ) {
    const names = await removeExpired(store, { ...job, facts, log, isShortOfSpace: true });
    if (names.length > 0) log.warn("removed expired backups that were not compared, for lack of space", { names });
    removed.push(...names);
  }
  if (removed.length > 0) await disk.syncDirectory(directory);
  return { facts, judgement, removed };
}

/** @param directory - holds the file `job.name`. */
export async function publishInBucket(
  store: ObjectStore,
  { disk, directory }: { readonly disk: Disk; readonly directory: string },
  job: PublishJob,
): Promise<Published> {
  const { name, log, signal } = job;
  // Without retention, credentials that can only write are enough.
  const unlessDenied = (error: unknown): undefined => {
    if (!(error instanceof StoreError) || error.isTransient || !keepsAll(job.retention)) throw error;
    log.warn("cannot read the bucket, so the backup is not checked after its upload", { error: asError(error) });
    return undefined;
  };
  const { facts, judgement } = await completeRecord(store, job);
  await storeRowChecks(store, job);
  await putFile(store, name, { disk, path: join(directory, name) }, signal);
  await putJson(store, `${name}.json`, facts, signal);
  await rejectDamaged(store, job, await damageOf(store, name, facts, signal).catch(unlessDenied));
  return { facts, judgement, removed: await removeExpired(store, { ...job, facts }) };
}

async function storeRowChecks(store: ObjectStore, { name, rowChecks, signal }: Omit<PublishJob, "log">): Promise<void> {
  if (rowChecks !== undefined) await putFile(store, checksKey(name, "rows"), rowChecks, signal);
}

/** A corrupt backup is removed, if permitted, so that it is not listed as verified. */
async function rejectDamaged(
  store: ObjectStore,
  { name, signal }: Omit<RetentionJob, "log">,
  damage: string | undefined,
): Promise<void> {
  if (damage === undefined) return;
  const cause = await store
    .removeAll([`${name}.json`, name, checksKey(name, "rows")], signal)
    .catch((error: unknown) => error);
  throw new Error(`${store.url}/${name} was not stored intact: ${damage}; no earlier backup was removed`, { cause });
}

/** The last backup is sought among this many records with the latest times, and with the highest revisions. */
const recentRecords = 8;

/** Adds the fields that depend on earlier backups. A backup without them is still usable, and its retention run removes nothing. */
async function completeRecord(store: ObjectStore, job: PublishJob): Promise<Omit<Published, "removed">> {
  const { name, facts, rowChecks, signal } = job;
  const { clusterId } = facts;
  const judged = (
    record: BackupMetadata,
    others: readonly Backup[] = [],
    timelinesAt?: TimelinesAt,
  ): Omit<Published, "removed"> => ({
    facts: record,
    judgement: judgeBackup({ name, clusterId, facts: record }, others, { timelinesAt }),
  });
  try {
    const children = await store.children("", signal);
    const names = children.filter((each) => parseBackupName(withoutJson(each))?.clusterId === clusterId);
    const timelinesAt = children.includes("timelines/") ? await readTimelinesAt(store, signal) : undefined;
    if (names.length === 0) return judged(facts, [], timelinesAt);
    const recent = await readRecent(store, names, job);
    const earlier = { names, recent };
    const inherited = inheritedBy(earlier);
    const own = rowChecks && { record: facts, checks: readChunks(rowChecks) };
    const dropped = await lastBeforeDrop(store, earlier, inherited, job);
    const difference = await findDifference(store, earlier, own, signal);
    // A drop since an open difference does not replace it: the backups in between are bad.
    const isNewDrop = dropped !== undefined && (difference === undefined || !inherited.includes(difference.name));
    const differsFrom = isNewDrop ? { name: dropped } : difference;
    const record = {
      ...facts,
      sequence: 1 + Math.max(0, ...recent.map(sequenceOf)),
      ...continuedDispute(recent, job),
      ...(differsFrom !== undefined && { differsFrom }),
    };
    const existing = names
      .filter((each) => each === withoutJson(each))
      .map((each) => recent.find((backup) => backup.name === each) ?? { name: each, clusterId, facts: undefined });
    const contradicted = judged(record, existing).judgement.verdict === "bad" ? differsFrom?.name : undefined;
    const retained = selectRetained(dropped === undefined ? inherited : [...inherited, dropped], contradicted);
    if (retained.length > 0) warnOfRetained(job, retained, differsFrom?.revision);
    return judged({ ...record, ...(retained.length > 0 && { retained }) }, existing, timelinesAt);
  } catch (error) {
    if (error instanceof InvariantError || signal?.aborted === true) throw error;
    job.log.warn("failed to list the existing backups", { error: asError(error) });
    return judged(facts);
  }
}

function warnOfRetained({ log, facts }: PublishJob, retained: readonly string[], row: number | undefined): void {
  const [message, advice] =
    row === undefined
      ? [
          "the cluster's revision has dropped; retaining the last backup from before that",
          "if the cluster has lost its data, restore that backup; delete it only if the new backup has the data that you want",
        ]
      : [
          "a stored value has changed under its revision; retaining the last backup from before that",
          "compare both backups, and repair or restore the cluster if it holds the corrupt value",
        ];
  log.withCaller("backup/publish-snapshot.ts").warn(message, { retained, revision: row ?? facts.revision, advice });
}

/** In the order of their sequence numbers. A record counts whatever has become of its backup. */
async function readRecent(store: ObjectStore, names: readonly string[], job: PublishJob): Promise<Backup[]> {
  const byTime = names
    .filter((name) => name.endsWith(".json"))
    .map(withoutJson)
    .map((name) => ({ name, revision: parseBackupName(name)?.revision ?? 0 }));
  const byRevision = byTime.toSorted((a, b) => a.revision - b.revision);
  const recent: Backup[] = [];
  // The loop adds the backups that the records contradict.
  const wanted = new Set([byTime, byRevision].flatMap((list) => list.slice(-recentRecords).map(({ name }) => name)));
  for (const name of wanted) {
    const facts = await getJson(store, `${name}.json`, job.signal);
    if (!isMetadata(facts)) continue;
    recent.push({ name, clusterId: job.facts.clusterId, facts });
    if (names.includes(`${facts.differsFrom?.name}.json`)) wanted.add(facts.differsFrom!.name);
  }
  return recent.sort((a, b) => sequenceOf(a) - sequenceOf(b));
}

/** Only a comparison ends a dispute. Members may share the destination, so the source's own last backup counts too. */
function continuedDispute(
  recent: readonly Backup[],
  job: PublishJob,
): Pick<BackupMetadata, "disputed" | "disputedSince"> {
  const own = recent.filter(({ facts }) => facts?.endpoint === job.facts.endpoint);
  const previous = [...recent.slice(-1), ...own.slice(-1)].find(isDisputed)?.facts;
  if (previous === undefined) return {};
  // A restore may have lowered the revision.
  const disputedSince = Math.min(Number(previous.disputedSince) || previous.revision, job.facts.revision);
  // A hash that was cached before the dispute began is no evidence.
  const isOutdated = (job.comparedRevision ?? Infinity) < disputedSince;
  return job.isInconclusive === true || isOutdated ? { disputed: true, disputedSince } : {};
}

function withoutJson(name: string): string {
  return name.replace(/\.json$/, "");
}
