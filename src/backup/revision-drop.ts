/**
 * A member that restarts on an empty volume keeps its cluster ID, so its backups would expire all backups with the data.
 * Only the lower revision shows that, and a deliberate restore looks the same. The retention therefore continues, but
 * retains the last backup from before the drop. Each record passes the name on, because the revision may catch up.
 */
import { inHistoryOrder } from "./backup-order.ts";
import { type Backup, isDisputed, isOriginalName, parseBackupName, retainedBy } from "./catalog.ts";
import { getMetadata } from "./repository/snapshots.ts";
import { damageOf, type RetentionJob } from "./snapshot-retention.ts";
import type { ObjectStore } from "./store/object-store.ts";

/** Repeated restores must not fill the destination. */
const retainedMax = 3;
const candidatesMax = 8;

export interface EarlierBackups {
  /** The cluster's files in the destination, sorted. */
  readonly names: readonly string[];
  /** The last records, oldest first. */
  readonly recent: readonly Backup[];
}

export interface DropJob extends RetentionJob {
  /** The files in the destination before the snapshot began. The higher revision of a concurrent backup is no drop. */
  readonly namesAtStart?: ReadonlySet<string> | undefined;
}

/** The backups from before each drop, with the latest drop last. Beyond the limit, the earlier ones with the lowest revisions expire. */
export async function selectRetained(store: ObjectStore, earlier: EarlierBackups, job: DropJob): Promise<string[]> {
  const inherited = earlier.recent
    .flatMap(retainedBy)
    // The operator may have encrypted or deleted it.
    .flatMap((name) => [name, `${name}.age`].find((each) => earlier.names.includes(each)) ?? []);
  const found = await lastBeforeDrop(store, earlier, inherited, job);
  const latest = found === undefined || inherited.includes(found) ? inherited.at(-1) : found;
  if (latest === undefined) return [];
  const others = [...new Set(inherited)].filter((name) => name !== latest);
  return [...others.sort((a, b) => revisionOf(a) - revisionOf(b)).slice(1 - retainedMax), latest];
}

/** Prefers an intact, undisputed backup. */
async function lastBeforeDrop(
  store: ObjectStore,
  { names, recent }: EarlierBackups,
  inherited: readonly string[],
  { facts: { clusterId, revision, unconfirmed }, namesAtStart, signal }: DropJob,
): Promise<string | undefined> {
  // A member without a quorum may only be stale.
  if (unconfirmed === true) return undefined;
  const higher = names.filter(
    (name) => isOriginalName(name) && revisionOf(name) > revision && namesAtStart?.has(name) !== false,
  );
  // The first backup after a drop selects the one to retain. If the operator deletes that, no other takes its place.
  const previous = recent.findLast(
    ({ name, facts }) => facts?.unconfirmed !== true && namesAtStart?.has(name) !== false,
  );
  if (
    previous?.facts?.sequence !== undefined &&
    !higher.includes(previous.name) &&
    !higher.includes(recent[recent.length - 1].name)
  )
    return undefined;
  const candidates = recent.filter(({ name }) => higher.includes(name));
  for (const name of higher.slice(-candidatesMax)) {
    if (!candidates.some((each) => each.name === name))
      candidates.push({ name, clusterId, facts: await getMetadata(store, name, signal) });
  }
  const newestFirst = inHistoryOrder(candidates).reverse();
  for (const { name, facts } of newestFirst.filter((backup) => !isDisputed(backup))) {
    if (facts === undefined || inherited.includes(name)) return name;
    // A failed read is no evidence of corruption.
    if ((await damageOf(store, name, facts, signal).catch(() => undefined)) === undefined) return name;
  }
  return newestFirst.at(0)?.name;
}

function revisionOf(name: string): number {
  return parseBackupName(name)?.revision ?? 0;
}
