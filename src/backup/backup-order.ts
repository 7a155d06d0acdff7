/**
 * The order in which one cluster's backups were taken. The time in a name may be wrong, and a restore can lower the
 * revision without changing the cluster ID, so each record has a sequence number. Revision and time order the backups
 * that have none. The numbers restart if the earlier records are out of reach when a backup is taken, so they are compared
 * only within a series. A member without a quorum may be stale, so its backup is placed before those with higher revisions.
 */
import { type Backup, parseBackupName, retainedBy } from "./catalog.ts";

export interface OrderedBackup extends Backup {
  /** How often the numbers had restarted. */
  readonly series: number;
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
  let highest = numbered;
  let series = 0;
  const numbers = byTime.map(sequenceOf);
  // These precede a drop of the revision, and the backups after them have expired.
  const retained = new Set(backups.flatMap(retainedBy));
  const ordered = byTime.map((backup) => {
    const sequence = sequenceOf(backup);
    const isCurrent = backup.revision <= latest.revision && backup.timeMs <= latest.timeMs;
    const isRestart =
      sequence > 0 &&
      isCurrent &&
      !retained.has(backup.name) &&
      backup.revision > highest.revision &&
      hasRestarted(numbers, sequence, highest.sequence);
    if (isRestart) series++;
    if (isRestart || (sequence > 0 && sequence >= highest.sequence)) highest = { sequence, revision: backup.revision };
    if (sequence > 0) numbered = { sequence, revision: backup.revision };
    // The record is lost, or an earlier release wrote it. Time and revision may agree on what the backup follows.
    const follows = sequence === 0 && backup.revision > numbered.revision;
    return { ...backup, series, sequence: follows ? numbered.sequence : sequence };
  });
  const firstIfAfterLatest = (field: "revision" | "timeMs", a: OrderedBackup, b: OrderedBackup): number =>
    Number(b[field] > latest[field]) - Number(a[field] > latest[field]) || a[field] - b[field];
  ordered.sort(
    (a, b) =>
      a.series - b.series ||
      a.sequence - b.sequence ||
      firstIfAfterLatest("revision", a, b) ||
      firstIfAfterLatest("timeMs", a, b),
  );
  return staleFirst(ordered);
}

/** As {@link inCreationOrder}, but the time orders backups without a number: only it can show that the revision went back. */
export function inHistoryOrder(backups: readonly Backup[]): OrderedBackup[] {
  return staleFirst(
    inCreationOrder(backups).sort((a, b) => a.series - b.series || a.sequence - b.sequence || a.timeMs - b.timeMs),
  );
}

export function isUnconfirmed({ facts }: Pick<Backup, "facts">): boolean {
  return facts?.unconfirmed === true;
}

/** The lower revision of an unconfirmed backup is no evidence of a restore. */
function staleFirst(backups: readonly OrderedBackup[]): OrderedBackup[] {
  const ordered: OrderedBackup[] = [];
  for (const backup of backups) {
    if (isUnconfirmed(backup))
      ordered.splice(ordered.findLastIndex(({ revision }) => revision <= backup.revision) + 1, 0, backup);
    else ordered.push(backup);
  }
  return ordered;
}

/**
 * Decides about a backup that follows the one numbered `highest` by both time and revision. If its number is lower, either the
 * numbers restarted, or the clock was set back and a restore lowered the revision. The latter leaves consecutive numbers.
 */
function hasRestarted(numbers: readonly number[], sequence: number, highest: number): boolean {
  if (sequence >= highest) return false;
  const between = numbers.filter((each) => each >= sequence && each <= highest);
  // Retention removes the first backup, which has no number, before number 1.
  if (sequence === 1 && numbers[0] !== 0) return true;
  return between.length !== highest - sequence + 1 || new Set(between).size < between.length;
}

export function sequenceOf({ facts }: Pick<Backup, "facts">): number {
  const sequence = facts?.sequence ?? 0;
  return Number.isSafeInteger(sequence) && sequence > 0 ? sequence : 0;
}
