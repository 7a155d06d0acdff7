/** Compares the rows of a new snapshot with those of the one before it. A difference passes from record to record until it is resolved. */
import { type Backup, type BackupMetadata, checksKey, isDisputed } from "./catalog.ts";
import { type CheckedBackup, compareRows } from "./judgement/row-checks.ts";
import type { EarlierBackups } from "./revision-drop.ts";
import { type ObjectStore, unlessPermanent } from "./store/object-store.ts";

type Difference = NonNullable<BackupMetadata["differsFrom"]>;

/** @param own - undefined if the snapshot has no row checks. @throws {StoreError} */
export async function findDifference(
  store: ObjectStore,
  { names, recent }: EarlierBackups,
  own: CheckedBackup | undefined,
  signal: AbortSignal | undefined,
): Promise<Difference | undefined> {
  // The operator may have encrypted or deleted it.
  const existing = (name: string): string | undefined => [name, `${name}.age`].find((each) => names.includes(each));
  const checked = recent.filter(({ name, facts }) => facts?.rowChecks !== undefined && existing(name) !== undefined);
  const last = checked.at(-1)?.facts;
  // A peer confirms this snapshot and not the one that differed, so the rows alone decide.
  const isDecided =
    own?.record.witnessed === true && last?.witnessed !== true && last?.differsFrom?.revision !== undefined;
  const inherited = last?.differsFrom;
  const open = typeof inherited?.name === "string" && existing(inherited.name) !== undefined ? inherited : undefined;
  const reference: Backup | undefined =
    open === undefined
      ? checked.findLast((backup) => !isDisputed(backup))
      : recent.find(({ name }) => name === open.name);
  if (own === undefined || reference?.facts === undefined) return open;
  const { name, facts } = reference;
  const checks = store.get(checksKey(name, "rows"), signal);
  const rows = await compareRows(own, { record: facts, checks }, open?.revision).catch(unlessPermanent);
  if (rows === undefined) return open;
  // Corruption changes single rows. After a restore or an empty volume, the histories have parted for good.
  const hasParted = rows.different > 1 && rows.different >= rows.equalLater;
  if (rows.revision !== undefined) return open ?? (hasParted ? { name } : { name, revision: rows.revision });
  // A compaction may have removed the row that differed, and its value may have spread.
  const isBack =
    open?.revision === undefined ? rows.equal > 0 && own.record.revision >= facts.revision : rows.sharesWanted;
  return isBack || isDecided ? undefined : open;
}
