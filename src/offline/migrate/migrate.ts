/**
 * Migrates the storage of a stopped member to another minor version. From 3.5 to 3.7 only the storage version row changes,
 * which 3.5 lacks. A downgrade requires a WAL that the older version can read. Source: etcdutl/etcdutl/migrate_command.go,
 * server/storage/schema.
 */
import {
  compareVersions,
  formatMinor,
  formatVersion,
  isOlderMinor,
  newestVersion,
  parseVersion,
  toMinor,
  type Version,
} from "../../membership/version.ts";
import { messageOf } from "../../base/errors.ts";
import { decodeEntryRequest } from "../../server/apply/entry-request.ts";
import { storageVersion, storageVersionRow } from "../../server/cluster/version-monitor.ts";
import { writeStorageVersion } from "../../storage/backend/schema.ts";
import { readWal, readValidSnapshots } from "../../storage/wal/wal-reader.ts";
import { overwrittenSegments } from "../../storage/wal/overwritten-wal-reader.ts";
import { walExists } from "../../storage/wal/segment.ts";
import type { Disk } from "../../platform/disk.ts";
import { EntryType } from "../../wire/raft/types.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Backend } from "../../storage/backend/backend.ts";

/** The open storage of a stopped member. */
interface MemberStorage {
  readonly disk: Disk;
  readonly log: Logger;
  readonly backend: Backend;
  readonly walDir: string;
}

export const oldestTarget: Version = { major: 3, minor: 5, patch: 0 };
const newest = toMinor(newestVersion);

/** @param force - sets the version even if the migration checks fail. @throws {Error} with etcd's text. */
export async function migrate(member: MemberStorage, target: Version, force: boolean): Promise<void> {
  const { backend, log } = member;
  const current = storageVersion(backend);
  if (current === undefined) {
    log.error("failed to detect storage version. Please make sure you are using data dir from etcd v3.5 and older");
    throw new Error("missing term information");
  }
  if (compareVersions(current, target) === 0) {
    log.info("storage version up-to-date", { "storage-version": formatMinor(current) });
    return;
  }
  const needed = versionOfWal(member);
  try {
    checkPlan(member, current, target, needed);
    writeVersion(member, target);
    for (const step of stepsBetween(current, target)) {
      log.info("updated storage version", { "new-storage-version": formatVersion(step) });
    }
  } catch (error) {
    if (!force) throw error;
    log.info("normal migrate failed, trying with force", { error: messageOf(error) });
    writeVersion(member, target);
    if (storageVersionRow(target) === undefined) log.warn("forcefully cleared storage version");
    else log.warn("forcefully set storage version", { "storage-version": formatMinor(target) });
  }
  await backend.commit();
}

/** The minor versions after `from`, up to and including `to`. */
function stepsBetween(from: Version, to: Version): Version[] {
  const direction = Math.sign(to.minor - from.minor);
  const count = Math.abs(to.minor - from.minor);
  return Array.from({ length: count }, (_, index) => ({ ...to, minor: from.minor + direction * (index + 1) }));
}

function writeVersion({ backend }: MemberStorage, target: Version): void {
  writeStorageVersion(backend, storageVersionRow(target));
}

function checkPlan({ log }: MemberStorage, current: Version, target: Version, needed: Version | undefined): void {
  const reject = (reason: string): never => {
    throw new Error(`cannot create migration plan: ${reason}`);
  };
  if (current.major !== target.major) {
    const fields = { "storage-version": formatVersion(current), "target-storage-version": formatVersion(target) };
    log.error("Changing major storage version is not supported", fields);
    reject("changing major storage version is not supported");
  }
  const unknown = [current, target].find((version) => isOlderMinor(newest, version));
  if (unknown !== undefined) {
    // The error names the first unknown version on the migration path.
    const step = unknown === current ? toMinor(current) : { ...newest, minor: newest.minor + 1 };
    reject(`version "${formatVersion(step)}" is not supported`);
  }
  if (needed === undefined || !isOlderMinor(target, current) || compareVersions(target, needed) >= 0) return;
  throw new Error(
    `cannot downgrade storage, WAL contains newer entries, as the target version (${formatVersion(target)}) is lower ` +
      `than the version (${formatVersion(needed)}) detected from WAL logs`,
  );
}

function hintFor(disk: Disk, walDir: string): string {
  if (!disk.exists(walDir)) return "; when the member's WAL is elsewhere, name its directory in --wal-dir";
  const isOverwritten = walExists(disk, walDir) && overwrittenSegments(disk, walDir).length > 0;
  return isOverwritten ? "; an earlier version has overwritten this WAL: start the member once to repair it" : "";
}

/**
 * The oldest version that can read the WAL after its last snapshot. Only the downgrade test request can require more than
 * 3.5.
 */
function versionOfWal({ disk, log, walDir }: MemberStorage): Version | undefined {
  let entries;
  try {
    const from = readValidSnapshots(disk, walDir, log).at(-1) ?? { index: 0, term: 0 };
    ({ entries } = readWal(disk, walDir, from, log).contents);
  } catch (error) {
    log.error("Failed to finalize config", { error: messageOf(error) });
    throw new Error(`failed to read wal: ${messageOf(error)}${hintFor(disk, walDir)}`, { cause: error });
  }
  let needed: Version | undefined;
  for (const { type, data } of entries) {
    if (type !== EntryType.Normal || data.length === 0) continue;
    const request = decodeEntryRequest(data);
    if (request.kind !== "downgradeVersionTest") continue;
    const version = parseVersion(request.downgradeVersionTest.ver);
    if (version !== undefined && (needed === undefined || compareVersions(needed, version) < 0)) needed = version;
  }
  return needed;
}
