/**
 * Creates the data directories of the new cluster. All are staged and fsynced before the first is renamed into place
 * (plan.ts); until then the old directories are unchanged.
 */
import { basename, join } from "node:path";
import { writeOrigin } from "../../backup/repository/origin.ts";
import { assert } from "../../base/assert.ts";
import { type Disk, DiskError, isDenied } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { clearCheckpoints } from "../../lease/lease-rows.ts";
import { tryRemove } from "../../platform/try-remove.ts";
import { rollForward } from "../../server/apply/roll-forward.ts";
import { missingDirectories, syncDirectoryEntries } from "../../server/bootstrap/data-dir.ts";
import { unfinishedMember } from "../../server/bootstrap/interrupted-restore.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { writeConfState } from "../../storage/backend/schema.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { hasDigest, digestSize } from "../../wire/snapshot-digest.ts";
import { type NewCluster, newCluster } from "../../offline/restore/new-cluster.ts";
import { addMembers, bumpRevision, clearBucket, trimMembers, writeWal } from "../../offline/restore/new-member.ts";
import { installWal, stagedWalDir } from "./dedicated-wal.ts";
import { memberPaths, readDatabase } from "./read-source.ts";
import { CopyStrategy } from "./disk-space.ts";
import {
  outputDirName,
  initialClusterOf,
  previousWalName,
  previousMemberName,
  type NewMember,
  type Plan,
  removePlan,
  unfinishedPlan,
  writePlan,
} from "./plan.ts";

/** The state that the new cluster begins with. */
export interface InitialState {
  /** Undefined: start from an empty database, and `entries` is the whole WAL. */
  readonly database: string | undefined;
  readonly entries: readonly Entry[];
}

/**
 * Recursively gives a new directory the owner of the old files.
 *
 * @param replaced - the `member` directory of an in-place member, whose owner and permissions take precedence.
 */
export type Adopt = (path: string, replaced?: string) => void;

export interface CreationContext {
  readonly platform: Platform;
  readonly strategy: CopyStrategy;
  /** Absent on a virtual disk. */
  readonly adopt?: Adopt | undefined;
  /** Closes the old databases, if the caller has locked them. */
  readonly unlockDatabases?: () => void;
  readonly onProgress: (step: string) => void;
}

/** One commit makes the in-place conversion of a database atomic. */
const oneBatch = { batchIntervalMs: 3_600_000, batchLimit: Infinity };

/** Durable when the promise resolves. After a failure, either the old data is unchanged or the next recovery resumes. */
export async function createMembers(context: CreationContext, plan: Plan, state: InitialState): Promise<void> {
  const { disk, log } = context.platform;
  if (context.strategy === CopyStrategy.InPlace) {
    const [{ dataDir, isInPlace }, ...others] = plan.members;
    assert(isInPlace && others.length === 0, "a database is converted in place only for a sole local member");
    assert(state.database === memberPaths(dataDir).database, "recovery overwrites no other source's database");
  }
  try {
    await writeDatabases(context, plan, state);
    await completeMembers(context, plan);
  } catch (error) {
    // A partial copy would use the space that the next attempt needs.
    if (unfinishedPlan(disk, [plan.members[0].dataDir]) === undefined) {
      for (const member of plan.members) tryRemove(disk, stagedPaths(member).staged, log, { recursive: true });
    }
    throw error;
  }
}

async function writeDatabases(context: CreationContext, plan: Plan, state: InitialState): Promise<void> {
  const { platform, strategy, onProgress } = context;
  const { disk } = platform;
  const databases: string[] = [];
  for (const member of plan.members) {
    const { staged, snapDir, database } = stagedPaths(member);
    disk.remove(staged, { recursive: true });
    makeDirectoryDurably(disk, snapDir);
    if (databases.length === 0) {
      onProgress(`writing the database of ${member.name}`);
      if (strategy === CopyStrategy.InPlace) await writePlan(disk, { ...plan, isReady: false });
      await writeDatabase(context, plan, state, database);
    } else {
      onProgress(`copying it for ${member.name}`);
      await copyDatabase(context, plan, { from: databases, to: database, member });
    }
    databases.push(database);
  }
  await Promise.all(databases.map((path) => sync(platform, path)));
}

/** Writes the WALs and installs the members, after all databases exist. */
async function completeMembers(context: Omit<CreationContext, "strategy" | "onProgress">, plan: Plan): Promise<void> {
  for (const member of plan.members) await writeFiles(context, plan, member);
  await writePlan(context.platform.disk, { ...plan, isReady: true });
  await installMembers(context, plan);
}

/**
 * Resumes an interrupted recovery.
 *
 * @returns false when it was interrupted before changing any old data, and must start over.
 */
export async function resumeRecovery(
  context: Omit<CreationContext, "strategy" | "onProgress">,
  plan: Plan,
): Promise<boolean> {
  const { disk } = context.platform;
  if (plan.isReady) {
    await installMembers(context, plan);
    return true;
  }
  const [member] = plan.members;
  const old = memberPaths(member.dataDir).database;
  const ids = new Set(clusterOf(plan, member).members.map(({ id }) => id));
  if (readDatabase(disk, old, [])?.members.every(({ id }) => ids.has(id)) !== true) {
    await removePlan(disk, plan);
    return false;
  }
  const { staged, snapDir, database } = stagedPaths(member);
  disk.remove(staged, { recursive: true });
  makeDirectoryDurably(disk, snapDir);
  disk.link(old, database);
  await completeMembers(context, plan);
  return true;
}

/**
 * Removes the staging directories of an interrupted recovery, to free their space.
 *
 * @param disks - old data directories; locked by the caller.
 * @param to - `--to`, or empty.
 */
export function removeLeftovers(
  { disk, log }: Pick<Platform, "disk" | "log">,
  disks: readonly string[],
  to: string,
): void {
  const below = (path: string): string[] =>
    disk.exists(path) && disk.stat(path).isDirectory ? disk.list(path).map((name) => join(path, name)) : [];
  const created = disks.flatMap(below).filter((path) => basename(path).startsWith(outputDirName));
  for (const parent of [...disks, ...[...created, ...(to === "" ? [] : [to])].flatMap(below)]) {
    const leftover = join(parent, unfinishedMember);
    if (disk.exists(leftover)) tryRemove(disk, leftover, log, { recursive: true });
  }
}

/** Also fsyncs the parents of all directories that it creates. */
function makeDirectoryDurably(disk: Disk, directory: string): void {
  const created = missingDirectories(disk, directory);
  disk.makeDirectory(directory);
  syncDirectoryEntries(disk, created);
}

/** Renames the staged directories into place. Idempotent. */
async function installMembers(
  { platform, adopt, unlockDatabases }: Pick<CreationContext, "platform" | "adopt" | "unlockDatabases">,
  plan: Plan,
): Promise<void> {
  const { disk } = platform;
  for (const { dataDir, walDir } of plan.members) {
    const staged = join(dataDir, unfinishedMember);
    const path = join(dataDir, "member");
    if (walDir !== undefined) {
      await installWal(disk, walDir, previousWalName(plan));
      const previousWal = join(walDir, previousWalName(plan));
      if (disk.exists(previousWal)) adopt?.(previousWal, path);
    }
    if (!disk.exists(staged)) continue;
    const previous = join(dataDir, previousMemberName(plan));
    try {
      if (disk.exists(path)) disk.rename(path, previous);
    } catch (error) {
      if (!isDenied(error)) throw error;
      unlockDatabases?.();
      disk.rename(path, previous);
    }
    disk.rename(staged, path);
    await disk.syncDirectory(dataDir);
  }
  await removePlan(disk, plan);
}

function stagedPaths({ dataDir }: NewMember): { staged: string; snapDir: string; database: string } {
  const staged = join(dataDir, unfinishedMember);
  const snapDir = join(staged, "snap");
  return { staged, snapDir, database: join(snapDir, "db") };
}

function clusterOf(plan: Plan, { name }: NewMember): NewCluster {
  return newCluster({ name, initialCluster: initialClusterOf(plan), initialClusterToken: plan.token });
}

async function writeDatabase(
  { platform, strategy }: CreationContext,
  plan: Plan,
  state: InitialState,
  path: string,
): Promise<void> {
  const { disk, clock, log } = platform;
  if (state.database !== undefined && strategy === CopyStrategy.InPlace) disk.link(state.database, path);
  else if (state.database !== undefined) {
    await disk.copy(state.database, path);
    removeDigest(platform, path);
  }
  const noSync = strategy !== CopyStrategy.InPlace;
  const backend = await Backend.open(disk, clock, log, path, { ...oneBatch, noSync });
  try {
    if (state.entries.length > 0) await rollForward(platform, backend, state.entries);
    const cluster = clusterOf(plan, plan.members[0]);
    trimMembers(backend, log);
    // The alarms name old member IDs. New members raise their own.
    clearBucket(backend, buckets.alarm);
    clearCheckpoints(backend);
    bumpRevision(backend, plan.revision - (backend.lastRow()?.main ?? 0), log);
    addMembers(backend, cluster, log);
    writeConfState(backend, cluster.confState);
    await backend.commit();
  } finally {
    await backend.close();
  }
}

/** A snapshot file ends in a digest, a database does not. */
function removeDigest({ disk }: Platform, path: string): void {
  const file = disk.open(path, "write");
  try {
    const size = file.size();
    if (hasDigest(size)) file.truncate(size - digestSize);
  } finally {
    file.close();
  }
}

async function copyDatabase(
  { platform: { disk }, strategy }: CreationContext,
  { members }: Plan,
  { from, to, member }: { readonly from: readonly string[]; readonly to: string; readonly member: NewMember },
): Promise<void> {
  // Never share the file of a member that will run here, because it writes to the file.
  const shared = members.findIndex(({ isInPlace }, number) => !isInPlace && number < from.length);
  if (strategy === CopyStrategy.Shared && !member.isInPlace && shared !== -1 && tryLink(disk, from[shared], to)) return;
  await disk.copy(from[0], to);
}

/** False when they are on different file systems. */
function tryLink(disk: Disk, from: string, to: string): boolean {
  try {
    disk.link(from, to);
    return true;
  } catch (error) {
    if (error instanceof DiskError && error.code === "EXDEV") return false;
    throw error;
  }
}

async function writeFiles(
  { platform, adopt }: Pick<CreationContext, "platform" | "adopt">,
  plan: Plan,
  member: NewMember,
): Promise<void> {
  const { disk } = platform;
  const { staged, snapDir } = stagedPaths(member);
  const walDir = member.walDir === undefined ? join(staged, "wal") : stagedWalDir(member.walDir);
  disk.remove(walDir, { recursive: true });
  await writeWal(platform, clusterOf(plan, member), { walDir, snapDir });
  writeOrigin(disk, staged, { clusterId: plan.oldClusterId });
  for (const directory of [snapDir, staged, member.dataDir]) await disk.syncDirectory(directory);
  const replaced = member.isInPlace ? join(member.dataDir, "member") : undefined;
  if (member.walDir !== undefined) adopt?.(walDir, replaced);
  adopt?.(member.isInPlace ? staged : member.dataDir, replaced);
}

async function sync({ disk }: Platform, path: string): Promise<void> {
  const file = disk.open(path, "write");
  try {
    await file.sync();
  } finally {
    file.close();
  }
}
