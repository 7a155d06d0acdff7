/** Saved and scheduled backups at the root of a repository, with the names of catalog.ts. */
import {
  type Backup,
  type BackupMetadata,
  backupsAmong,
  countedOnce,
  isMetadata,
  isOriginalName,
  parseBackupName,
  recordNames,
} from "../catalog.ts";
import type { ObjectInfo, ObjectStore } from "../store/object-store.ts";
import { getJson } from "../store/transfer.ts";

/**
 * The backups with their original names, in the order of their names; see backup-order.ts.
 *
 * @param onlyCluster - a cluster ID in hex.
 */
export async function listSnapshots(store: ObjectStore, signal?: AbortSignal, onlyCluster?: string): Promise<Backup[]> {
  const isWanted = (name: string): boolean =>
    isOriginalName(name) && (onlyCluster === undefined || parseBackupName(name)?.clusterId === onlyCluster);
  return countedOnce(await withRecords(store, (await store.children("", signal)).filter(isWanted), signal));
}

/** As {@link listSnapshots}, including converted backups. */
export async function listAllSnapshots(store: ObjectStore): Promise<Backup[]> {
  const files: ObjectInfo[] = [];
  for await (const file of store.list("", { namePrefix: "etcd-" })) files.push(file);
  const backups = new Set(backupsAmong(files));
  const names = files.filter((file) => backups.has(file) || isOriginalName(file.key)).map(({ key }) => key);
  return withRecords(store, names);
}

/** The keys that `checksKey` gives for snapshots, whether or not those still exist. */
export async function listChecks(store: ObjectStore, signal?: AbortSignal): Promise<string[]> {
  const files = await Array.fromAsync(store.list("", { namePrefix: ".etcd-", signal }));
  return files.map(({ key }) => key).filter((key) => /\.(rows|damaged)$/.test(key));
}

async function withRecords(store: ObjectStore, names: readonly string[], signal?: AbortSignal): Promise<Backup[]> {
  const backups: Backup[] = [];
  for (const name of names) {
    const clusterId = parseBackupName(name)?.clusterId;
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
  for (const record of recordNames(key)) {
    const facts = await getJson(store, record, signal);
    if (isMetadata(facts)) return facts;
  }
  return undefined;
}
