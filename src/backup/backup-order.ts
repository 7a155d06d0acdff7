/**
 * The order in which one cluster's backups were taken. The time in a name may be wrong, and a restore can lower the
 * revision without changing the cluster ID, so each record has a sequence number. Revision and time order the backups
 * that have none.
 */
import { type Backup, parseBackupName } from "./catalog.ts";

export interface OrderedBackup extends Backup {
  readonly sequence: number;
  readonly revision: number;
  readonly timeMs: number;
}

/**
 * Oldest first.
 *
 * @param backups - of one cluster.
 * @param latest - a backup that was just taken. No backup of the current history has a higher revision or a later time.
 */
export function inCreationOrder(
  backups: readonly Backup[],
  latest = { revision: Infinity, timeMs: Infinity },
): OrderedBackup[] {
  const byTime = backups
    .flatMap((backup) => {
      const { revision, timeMs } = parseBackupName(backup.name) ?? {};
      return revision === undefined || timeMs === undefined ? [] : { ...backup, revision, timeMs };
    })
    .sort((a, b) => a.timeMs - b.timeMs || a.revision - b.revision);
  let numbered = { sequence: 0, revision: 0 };
  const ordered = byTime.map((backup) => {
    const sequence = sequenceOf(backup);
    if (sequence > 0) numbered = { sequence, revision: backup.revision };
    // The record is lost, or an earlier release wrote it. Time and revision may agree on what the backup follows.
    const follows = sequence === 0 && backup.revision > numbered.revision;
    return { ...backup, sequence: follows ? numbered.sequence : sequence };
  });
  const firstIfAfterLatest = (field: "revision" | "timeMs", a: OrderedBackup, b: OrderedBackup): number =>
    Number(b[field] > latest[field]) - Number(a[field] > latest[field]) || a[field] - b[field];
  return ordered.sort(
    (a, b) => a.sequence - b.sequence || firstIfAfterLatest("revision", a, b) || firstIfAfterLatest("timeMs", a, b),
  );
}

export function sequenceOf({ facts }: Pick<Backup, "facts">): number {
  const sequence = facts?.sequence ?? 0;
  return Number.isSafeInteger(sequence) && sequence > 0 ? sequence : 0;
}
