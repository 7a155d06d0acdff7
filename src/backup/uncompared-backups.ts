/**
 * A backup that no peer was compared with may hold corrupt data, so it expires the newest compared backup only for lack of space.
 * The hashes that a compaction caches show nothing about a later backup, but confirm the earlier backups of the same member.
 */
import { type Backup, type BackupMetadata, isDisputed } from "./catalog.ts";

/**
 * The backups that stay beyond the retention: the newest compared one, and the one after it, which a compaction confirms next.
 * If none was compared, the oldest is the least likely to be corrupt.
 *
 * @param backups - of one cluster, in the order of their creation.
 */
export function keptUntilCompared(backups: readonly Backup[]): string[] {
  const usable = backups.flatMap(({ name, facts }) =>
    facts === undefined || facts.unconfirmed === true || isDisputed({ facts }) ? [] : { name, facts },
  );
  /** The latest compared compaction of each member. */
  const compactions = new Map<string, number>();
  const at = usable.findLastIndex(({ facts }) => {
    const compaction = compactions.get(facts.endpoint);
    if (compaction === undefined && facts.comparedRevision !== undefined)
      compactions.set(facts.endpoint, facts.comparedRevision);
    return facts.uncompared !== true || (compaction !== undefined && precedes(facts, compaction));
  });
  return usable.slice(Math.max(0, at), at + 2).map(({ name }) => name);
}

/** In an idle cluster, a backup from after a compaction has its revision too. */
function precedes({ revision, compactRevision }: BackupMetadata, compaction: number): boolean {
  return revision <= compaction && compactRevision < compaction;
}
