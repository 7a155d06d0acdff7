/**
 * A backup that no peer was compared with may hold corrupt data, so it never expires the newest compared backup.
 * The hashes that a compaction caches show nothing about a later backup, but confirm the earlier backups of the same member.
 */
import type { Backup, BackupMetadata } from "./catalog.ts";
import { judgeBackup } from "./judgement/evidence.ts";
import { isTested } from "./judgement/judge.ts";

/**
 * The backups that stay beyond the retention: the newest compared one, and the one after it, which a compaction confirms next.
 * If none was compared, the oldest is the least likely to be corrupt.
 *
 * @param backups - of one cluster, in the order of their creation.
 * @param isShortOfSpace - only a compared one stays.
 */
export function keptUntilCompared(backups: readonly Backup[], isShortOfSpace = false): string[] {
  const usable = backups.flatMap(({ name, clusterId, facts }) =>
    facts !== undefined && isTested(judgeBackup({ name, clusterId, facts }, [])) ? { name, facts } : [],
  );
  /** The latest compared compaction of each member. */
  const compactions = new Map<string, number>();
  const at = usable.findLastIndex(({ facts }) => {
    const compaction = compactions.get(facts.endpoint);
    if (compaction === undefined && facts.comparedRevision !== undefined)
      compactions.set(facts.endpoint, facts.comparedRevision);
    return facts.uncompared !== true || (compaction !== undefined && precedes(facts, compaction));
  });
  return usable.slice(Math.max(0, at), at + (isShortOfSpace ? 1 : 2)).map(({ name }) => name);
}

/** In an idle cluster, a backup from after a compaction has its revision too. */
function precedes({ revision, compactRevision }: BackupMetadata, compaction: number): boolean {
  return revision <= compaction && compactRevision < compaction;
}
