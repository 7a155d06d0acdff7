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

/** The retained backups that still exist, with the latest drop last. */
export function inheritedBy({ names, recent }: EarlierBackups): string[] {
  // The operator may have encrypted or deleted it.
  return recent.flatMap(retainedBy).flatMap((name) => [name, `${name}.age`].find((each) => names.includes(each)) ?? []);
}

/** Adds `found`, the last backup before a drop or a difference. Beyond the limit, the earlier ones with the lowest revisions expire. */
export function selectRetained(inherited: readonly string[], found: string | undefined): string[] {
  const latest = found ?? inherited.at(-1);
  if (latest === undefined) return [];
  const others = [...new Set(inherited)].filter((name) => name !== latest);
  return [...others.sort((a, b) => revisionOf(a) - revisionOf(b)).slice(1 - retainedMax), latest];
}

/** Undefined if the revision has not dropped. Prefers an intact, undisputed backup. */
export async function lastBeforeDrop(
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
