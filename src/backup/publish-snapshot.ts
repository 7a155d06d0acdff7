/** Gives a verified snapshot its final name and its record, in a directory or a bucket, then applies the retention. */
import { join } from "node:path";
import { InvariantError } from "../base/assert.ts";
import { asError } from "../base/errors.ts";
import type { Disk } from "../platform/disk.ts";
import { sequenceOf } from "./backup-order.ts";
import { type BackupMetadata, isMetadata, parseBackupName, writeMetadata } from "./catalog.ts";
import { damageOf, keepsAll, removeExpired, type RetentionJob } from "./snapshot-retention.ts";
import { type DirectoryHost, DirectoryStore } from "./store/directory-store.ts";
import { type ObjectStore, StoreError } from "./store/object-store.ts";
import { getJson, putFile, putJson } from "./store/transfer.ts";

export interface Published {
  readonly facts: BackupMetadata;
  /** The names that the retention removed. */
  readonly removed: readonly string[];
}

/** @param path - the fsynced file, in `directory`. */
export async function publishInDirectory(
  host: DirectoryHost,
  { directory, path }: { readonly directory: string; readonly path: string },
  job: Omit<RetentionJob, "log">,
): Promise<Published> {
  const { disk, log } = host;
  const store = new DirectoryStore(host, directory);
  const facts = await withSequence(store, { ...job, log });
  await disk.renameAsync(path, join(directory, job.name));
  await writeMetadata(disk, join(directory, `${job.name}.json`), facts);
  await disk.syncDirectory(directory);
  if (keepsAll(job.retention)) return { facts, removed: [] };
  await rejectDamaged(store, job, await damageOf(store, job.name, facts, job.signal));
  const removed = await removeExpired(store, { ...job, facts, log });
  if (removed.length > 0) await disk.syncDirectory(directory);
  return { facts, removed };
}

/** @param directory - holds the file `job.name`. */
export async function publishInBucket(
  store: ObjectStore,
  { disk, directory }: { readonly disk: Disk; readonly directory: string },
  job: RetentionJob,
): Promise<Published> {
  const { name, log, signal } = job;
  // Without retention, credentials that can only write are enough.
  const unlessDenied = (error: unknown): undefined => {
    if (!(error instanceof StoreError) || error.isTransient || !keepsAll(job.retention)) throw error;
    log.warn("cannot read the bucket, so the backup is not checked after its upload", { error: asError(error) });
    return undefined;
  };
  const facts = await withSequence(store, job);
  await putFile(store, name, { disk, path: join(directory, name) }, signal);
  await putJson(store, `${name}.json`, facts, signal);
  await rejectDamaged(store, job, await damageOf(store, name, facts, signal).catch(unlessDenied));
  return { facts, removed: await removeExpired(store, { ...job, facts }) };
}

/** A corrupt backup is removed, if permitted, so that it is not listed as verified. */
async function rejectDamaged(
  store: ObjectStore,
  { name, signal }: Omit<RetentionJob, "log">,
  damage: string | undefined,
): Promise<void> {
  if (damage === undefined) return;
  const cause = await store.removeAll([`${name}.json`, name], signal).catch((error: unknown) => error);
  throw new Error(`${store.url}/${name} was not stored intact: ${damage}; no earlier backup was removed`, { cause });
}

/** The highest sequence number is sought among this many records with the latest times, and with the highest revisions. */
const recentRecords = 8;

/** A backup without a number is still usable, and its retention run removes nothing. */
async function withSequence(store: ObjectStore, job: RetentionJob): Promise<BackupMetadata> {
  try {
    const sequence = await nextSequence(store, job);
    return sequence === 0 ? job.facts : { ...job.facts, sequence };
  } catch (error) {
    if (error instanceof InvariantError || job.signal?.aborted === true) throw error;
    job.log.warn("failed to list the existing backups", { error: asError(error) });
    return job.facts;
  }
}

/** 0 for the first backup of a cluster. A record counts whatever has become of its backup. */
async function nextSequence(store: ObjectStore, { facts, signal }: RetentionJob): Promise<number> {
  const earlier = (await store.children("", signal)).flatMap((name) => {
    const parsed = parseBackupName(name.replace(/\.json$/, ""));
    return parsed?.clusterId === facts.clusterId ? { name, ...parsed } : [];
  });
  if (earlier.length === 0) return 0;
  const byTime = earlier.filter(({ name }) => name.endsWith(".json"));
  const byRevision = byTime.toSorted((a, b) => a.revision - b.revision);
  let highest = 0;
  for (const { name } of new Set([byTime, byRevision].flatMap((list) => list.slice(-recentRecords)))) {
    const record = await getJson(store, name, signal);
    if (isMetadata(record)) highest = Math.max(highest, sequenceOf({ facts: record }));
  }
  return highest + 1;
}
