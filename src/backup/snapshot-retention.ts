/**
 * The retention of saved and scheduled backups, in a directory or a bucket. It runs after each backup, and relies on
 * neither the clock nor the records alone: see backup-order.ts, {@link elapsedMs} and {@link damageOf}.
 */
import { createHash } from "node:crypto";
import { assert, InvariantError } from "../base/assert.ts";
import { asError } from "../base/errors.ts";
import type { Logger } from "../platform/logger.ts";
import { inCreationOrder, isUnconfirmed, type OrderedBackup } from "./backup-order.ts";
import {
  type Backup,
  type BackupMetadata,
  backupsAmong,
  checksKey,
  isConverted,
  isDisputed,
  isOriginalName,
  parseBackupName,
  recordNames,
  retainedBy,
  type Retention,
} from "./catalog.ts";
import { listChecks, listSnapshots } from "./repository/snapshots.ts";
import { MissingObjectError, type ObjectInfo, type ObjectStore } from "./store/object-store.ts";
import { keptUntilCompared } from "./uncompared-backups.ts";

export interface RetentionJob {
  /** The backup that was just stored. */
  readonly name: string;
  readonly facts: BackupMetadata;
  readonly retention: Retention;
  /** When backups are due, if they are scheduled. */
  readonly schedule?: { next(afterMs: number): number | undefined } | undefined;
  /** Of the backups that stay because later ones were not compared, only the newest compared one does. */
  readonly isShortOfSpace?: boolean;
  readonly log: Logger;
  readonly signal?: AbortSignal | undefined;
}

/** The newest backups that are kept are read back: always this many intact ones, and more up to the limits. */
const intactMin = 2;
const readBackMax = { backups: 32, bytes: 2 * 1024 ** 3 };

export function keepsAll({ count, ageMs }: Retention): boolean {
  return count === 0 && ageMs === 0;
}

/**
 * Reads a backup back, and compares it with its record. Of one that was encrypted later, only the least size is known.
 *
 * @returns undefined if it is intact. @throws {Error} if it cannot be read, which says nothing about the backup.
 */
export async function damageOf(
  store: ObjectStore,
  name: string,
  facts: BackupMetadata,
  signal?: AbortSignal,
): Promise<string | undefined> {
  const isEncryptedLater = name.endsWith(".db.age") && isConverted(name, facts);
  const hash = createHash("sha256");
  let size = 0;
  try {
    for await (const chunk of store.get(name, signal)) {
      size += chunk.length;
      if (size > facts.size) break;
      hash.update(chunk);
    }
  } catch (error) {
    if (error instanceof MissingObjectError) return "it is missing";
    throw error;
  }
  if (isEncryptedLater)
    return size > facts.size ? undefined : `it is too small to hold the recorded ${facts.size} bytes`;
  if (size !== facts.size) return `it does not have the recorded ${facts.size} bytes`;
  return hash.digest("hex") === facts.sha256 ? undefined : "its SHA-256 differs from the recorded one";
}

/**
 * Removes the cluster's backups that exceed the retention. The caller has found the new backup intact.
 *
 * @returns the removed names, oldest first. A backup that cannot be removed is logged and skipped.
 */
export async function removeExpired(store: ObjectStore, job: RetentionJob): Promise<string[]> {
  const removed = keepsAll(job.retention) ? [] : await removeBackups(store, job);
  await removeUnusedChecks(store, job).catch((error: unknown) => rethrowFatal(error, job.signal));
  return removed;
}

async function removeBackups(store: ObjectStore, job: RetentionJob): Promise<string[]> {
  const { name, facts, log, signal } = job;
  const others = (await listSnapshots(store, signal, facts.clusterId)).filter((backup) => backup.name !== name);
  const own: Backup = { name, clusterId: facts.clusterId, facts };
  // A member without a quorum may be stale, so its backup replaces only unconfirmed backups without later writes.
  const isReplaceable = (backup: OrderedBackup): boolean =>
    !isUnconfirmed(own) || (isUnconfirmed(backup) && backup.revision <= facts.revision);
  const backups = inCreationOrder([...others, own], parseBackupName(name))
    .filter(isReplaceable)
    .filter((backup) => isDisputed(backup) || !isDisputed(own));
  // Nothing is read back unless the records alone lead to a removal.
  if ((await selectExpired(backups, job, () => Promise.resolve(true))).length === 0) return [];
  const removed: string[] = [];
  const needed = await recordsOfConverted(store, signal);
  for (const old of await selectExpired(backups, job, readerOf(store, job))) {
    assert(old.name !== name, "retention keeps the new backup");
    assert(
      parseBackupName(old.name)?.clusterId === facts.clusterId,
      "retention deletes only its own cluster's backups",
    );
    assert(isUnconfirmed(old) || !isUnconfirmed(own), "an unconfirmed backup replaces no confirmed backup");
    assert(isDisputed(old) || !isDisputed(own), "a disputed backup replaces no undisputed backup");
    try {
      await store.remove(old.name, signal);
      const hasOtherRecord = old.facts !== undefined && isConverted(old.name, old.facts);
      for (const record of hasOtherRecord ? recordNames(old.name) : [`${old.name}.json`])
        if (!needed.has(record)) await store.remove(record, signal);
      removed.push(old.name);
    } catch (error) {
      rethrowFatal(error, signal);
      const path = `${store.url}/${old.name}`;
      log.error("failed to remove a file that is not needed; remove it by hand", { path, error: asError(error) });
    }
  }
  return removed;
}

/** Also those of backups that the operator or an earlier release has deleted. A concurrent backup stores its checks first. */
async function removeUnusedChecks(store: ObjectStore, { name, facts, signal }: RetentionJob): Promise<void> {
  const checks = await listChecks(store, signal);
  const stemOf = (key: string): string => checksKey(key, "rows");
  const used = new Set((await store.children("", signal)).map(stemOf));
  const isUnused = (key: string): boolean =>
    parseBackupName(key)?.clusterId === facts.clusterId && !used.has(stemOf(key)) && stemOf(key) < stemOf(name);
  const unused = checks.filter((key) => isUnused(key.slice(1)));
  if (unused.length > 0) await store.removeAll(unused, signal);
}

/** Retention leaves converted copies, and they use the records of their originals. */
async function recordsOfConverted(store: ObjectStore, signal: AbortSignal | undefined): Promise<Set<string>> {
  const files: ObjectInfo[] = [];
  for await (const file of store.list("", { namePrefix: "etcd-", signal }))
    if (!isOriginalName(file.key)) files.push(file);
  return new Set(backupsAmong(files).flatMap(({ key }) => recordNames(key)));
}

type IsIntact = (name: string, facts: BackupMetadata) => Promise<boolean>;

/** Only intact backups with a record count toward the limit, and unconfirmed or disputed ones only among themselves. */
async function selectExpired(
  backups: readonly OrderedBackup[],
  job: RetentionJob,
  isIntact: IsIntact,
): Promise<OrderedBackup[]> {
  const { count, ageMs } = job.retention;
  const counted = backups.filter((backup) => isUnconfirmed(backup) === isUnconfirmed(job));
  const recorded = counted.flatMap((backup) => (backup.facts === undefined ? [] : { ...backup, facts: backup.facts }));
  let kept = 0;
  let age = 0;
  let at = recorded.length - 1;
  for (; at >= 0; at--) {
    if (ageMs > 0 && at + 1 < recorded.length) age += elapsedMs(recorded[at].timeMs, recorded[at + 1].timeMs, job);
    if ((count > 0 && kept >= count) || age > ageMs) break;
    if (isDisputed(recorded[at]) && !isDisputed(job)) continue;
    if (await isIntact(recorded[at].name, recorded[at].facts)) kept++;
  }
  // Members that back up concurrently must not remove each other's new backups.
  const expired = recorded.slice(0, at + 1).filter(({ sequence }) => sequence < (job.facts.sequence ?? 0));
  const newest = expired.at(-1);
  if (newest === undefined) return [];
  const isEarlier = ({ facts, revision, timeMs }: OrderedBackup): boolean =>
    facts === undefined && revision <= newest.revision && timeMs <= newest.timeMs;
  const isSuperseded = (backup: OrderedBackup): boolean =>
    !isUnconfirmed(job) && isUnconfirmed(backup) && backup.sequence <= newest.sequence;
  const before = backups.slice(
    0,
    backups.findIndex(({ name }) => name === newest.name),
  );
  // A backup from before a revision drop stays anyway, and holds another history.
  const retained = retainedBy(job);
  const series = backups.filter(({ name }) => !retained.includes(name));
  const exempt = [...retained, ...keptUntilCompared(series, job.isShortOfSpace)];
  return [...backups.filter(isEarlier), ...before.filter(isSuperseded), ...expired].filter(
    ({ name }) => !exempt.includes(name),
  );
}

/**
 * The time between two consecutive backups. A clock jump cannot be told from an outage, least of all after a restart, so
 * a long gap in either direction counts as one interval of the schedule. It is long if it exceeds both two intervals and
 * a quarter of the maximum age.
 */
function elapsedMs(fromMs: number, toMs: number, { retention, schedule }: RetentionJob): number {
  const gapMs = toMs - fromMs;
  if (Math.abs(gapMs) <= retention.ageMs / 4) return gapMs;
  const dueMs = schedule?.next(fromMs) ?? fromMs;
  return gapMs > 0 && toMs <= (schedule?.next(dueMs) ?? dueMs) ? gapMs : dueMs - fromMs;
}

/** To be called newest first. Beyond its limits it trusts the records. */
function readerOf(store: ObjectStore, { name: confirmed, log, signal }: RetentionJob): IsIntact {
  const read = { intact: 0, backups: 0, bytes: 0 };
  return async (name, facts) => {
    read.bytes += facts.size;
    const isWithinLimits = ++read.backups <= readBackMax.backups && read.bytes <= readBackMax.bytes;
    if (!isWithinLimits && read.intact >= intactMin) return true;
    const damage =
      name === confirmed
        ? undefined
        : await damageOf(store, name, facts, signal).catch((error: unknown) => {
            rethrowFatal(error, signal);
            return asError(error).message;
          });
    if (damage === undefined) read.intact++;
    else
      log.error("a backup is corrupt or unreadable, and does not count toward the retention", { name, cause: damage });
    return damage === undefined;
  };
}

function rethrowFatal(error: unknown, signal: AbortSignal | undefined): void {
  if (error instanceof InvariantError || signal?.aborted === true) throw error;
}
