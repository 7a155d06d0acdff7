/** Finds the newest backup in the `--dir` of `doctor` and `preflight`, among snapshots and the timelines of a continuous backup. */
import { join } from "node:path";
import { inCreationOrder } from "../../../backup/backup-order.ts";
import { type Backup, listBackups, retainedBy } from "../../../backup/catalog.ts";
import { timelinesFolder } from "../../../backup/repository/keys.ts";
import { getMetadata, listAllSnapshots } from "../../../backup/repository/snapshots.ts";
import { summarizeReadable } from "../../../backup/repository/timeline-summary.ts";
import { readVerification } from "../../../backup/repository/verification.ts";
import { type ObjectStore, StoreError } from "../../../backup/store/object-store.ts";
import { keptUntilCompared } from "../../../backup/uncompared-backups.ts";
import { printableText } from "../../../base/printable-text.ts";
import type { Disk } from "../../../platform/disk.ts";
import type { BackupDirectory, NewestBackup } from "../../../tools/diagnosis/checks/backups.ts";
import type { FlagSet, FlagSpec } from "../../shared/flags.ts";
import { directoryFlag } from "../backup/list-command.ts";
import { locationOf, s3ConnectionFlags, withRepository } from "../backup/repository-flags.ts";

export const backupDirectoryFlags: readonly FlagSpec[] = [directoryFlag, ...s3ConnectionFlags];

export interface BackedUpCluster {
  /** Hexadecimal; undefined accepts a backup of any cluster. */
  readonly clusterId: string | undefined;
  readonly revision: number;
}

/** Needs {@link backupDirectoryFlags}. A directory that does not exist holds no backup. */
export async function readBackups(disk: Disk, flags: FlagSet, cluster: BackedUpCluster): Promise<BackupDirectory> {
  const url = flags.text("dir");
  const location = locationOf(url, flags);
  const local = location.kind === "directory" ? readBackupDirectory(disk, location.path, cluster.clusterId) : undefined;
  if (local !== undefined && !disk.exists(join(local.path, timelinesFolder))) return local;
  return withRepository(url, flags, { disk }, async ({ store }) => {
    let snapshots = local ?? { path: url, newest: undefined };
    try {
      if (local === undefined) snapshots = summarizeSnapshots(url, await listAllSnapshots(store), cluster.clusterId);
      const all = [snapshots.newest ?? [], await verifiedTimelines(store, cluster)].flat();
      return { ...snapshots, newest: all.sort((a, b) => b.createdAt - a.createdAt).at(0) };
    } catch (error) {
      if (!(error instanceof StoreError)) throw error;
      return { ...snapshots, readError: printableText(error.message) };
    }
  });
}

/** Only the snapshots. @param clusterId - as in {@link BackedUpCluster}. */
export function readBackupDirectory(disk: Disk, path: string, clusterId: string | undefined): BackupDirectory {
  return summarizeSnapshots(path, listBackups(disk, path), clusterId);
}

function summarizeSnapshots(path: string, all: readonly Backup[], clusterId: string | undefined): BackupDirectory {
  const backups = all.filter((backup) => clusterId === undefined || backup.clusterId === clusterId);
  const newest = backups.findLast(
    ({ facts }) => facts !== undefined && facts.unconfirmed !== true && facts.disputed !== true,
  );
  const retained = backups.flatMap(retainedBy);
  const series = backups.filter((backup) => backup.clusterId === newest?.clusterId && !retained.includes(backup.name));
  const isUncompared = newest?.facts?.uncompared === true;
  const kept = isUncompared ? keptUntilCompared(inCreationOrder(series)) : [];
  return {
    path,
    newest: newest?.facts && { name: newest.name, createdAt: Date.parse(newest.facts.createdAt), isUncompared },
    beforeDrop: backups.map(({ name }) => name).filter((name) => retained.includes(name)),
    untilCompared: kept.filter((name) => name !== newest?.name),
  };
}

/** A timeline is as old as its last verification, or as its last upload if it lacks later writes. */
async function verifiedTimelines(
  store: ObjectStore,
  { clusterId, revision }: BackedUpCluster,
): Promise<NewestBackup[]> {
  const verified: NewestBackup[] = [];
  for (const { timeline, bases, notes, last } of await summarizeReadable(store)) {
    const base = bases.at(-1);
    if (base === undefined || base.isDisputed === true || notes.some(({ kind }) => kind === "mismatch")) continue;
    if (clusterId !== undefined && timeline.clusterId !== clusterId) continue;
    const { attemptedMs, succeededMs } = await readVerification(store, timeline.id);
    if (succeededMs === 0 || attemptedMs > succeededMs) continue;
    const createdAt = last.revision === revision ? succeededMs : Math.min(succeededMs, last.timeMs);
    const record = await getMetadata(store, base.key);
    const isUncompared = record === undefined || record.uncompared === true;
    verified.push({ name: `${timelinesFolder}${timeline.id}`, createdAt, isUncompared });
  }
  return verified;
}
