/** Saved and scheduled backups at the root of a repository, with the names of catalog.ts. */
import { type Backup, type BackupMetadata, clusterOfBackup, isMetadata } from "../catalog.ts";
import type { ObjectStore } from "../store/object-store.ts";
import { getJson } from "../store/transfer.ts";

/** In the order of their names; see backup-order.ts. @param onlyCluster - a cluster ID in hex. */
export async function listSnapshots(store: ObjectStore, signal?: AbortSignal, onlyCluster?: string): Promise<Backup[]> {
  const backups: Backup[] = [];
  for (const name of await store.children("", signal)) {
    const clusterId = clusterOfBackup(name);
    if (clusterId === undefined || clusterId !== (onlyCluster ?? clusterId)) continue;
    backups.push({ name, clusterId, facts: await getMetadata(store, name, signal) });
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
