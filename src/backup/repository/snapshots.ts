/** Saved and scheduled backups at the root of a repository, with the names of catalog.ts. */
import { join } from "node:path";
import type { Disk } from "../../platform/disk.ts";
import {
  type Backup,
  type BackupMetadata,
  clusterOfBackup,
  expiredBackups,
  isMetadata,
  type Retention,
} from "../catalog.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { getJson, putFile, putJson } from "../store/transfer.ts";

/** Oldest first within each cluster. */
export async function listSnapshots(store: ObjectStore, signal?: AbortSignal): Promise<Backup[]> {
  const backups: Backup[] = [];
  for (const name of await store.children("", signal)) {
    const clusterId = clusterOfBackup(name);
    if (clusterId !== undefined) backups.push({ name, clusterId, facts: await getMetadata(store, name, signal) });
  }
  return backups;
}

/** The metadata of a snapshot or base; undefined if it is missing or invalid. */
export async function getMetadata(
  store: ObjectStore,
  key: string,
  signal?: AbortSignal,
): Promise<BackupMetadata | undefined> {
  const facts = await getJson(store, `${key}.json`, signal);
  return isMetadata(facts) ? facts : undefined;
}

export interface SnapshotUpload {
  readonly disk: Disk;
  /** Holds the verified backup `name`. */
  readonly directory: string;
  readonly name: string;
  readonly facts: BackupMetadata;
  readonly retention: Retention;
  readonly signal?: AbortSignal;
}

/** Uploads a backup, then applies the retention. @returns the names of the deleted backups. */
export async function uploadSnapshot(store: ObjectStore, upload: SnapshotUpload): Promise<string[]> {
  const { disk, directory, name, facts, retention, signal } = upload;
  await putFile(store, name, { disk, path: join(directory, name) }, signal);
  await putJson(store, `${name}.json`, facts, signal);
  if (retention.count === 0 && retention.ageMs === 0) return [];
  const own = (await listSnapshots(store, signal)).filter(({ clusterId }) => clusterId === facts.clusterId);
  const backups = own.map((backup) => ({ name: backup.name, isVerified: backup.facts !== undefined }));
  const expired = expiredBackups(backups, facts.clusterId, retention, Date.parse(facts.createdAt));
  for (const old of expired) {
    await store.remove(old, signal);
    await store.remove(`${old}.json`, signal);
  }
  return expired;
}
