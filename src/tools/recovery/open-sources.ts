/** Opens the values of `--from`: data directories, snapshot files, backup directories and disk descriptors. */
import { join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { inCreationOrder, isUnconfirmed, type OrderedBackup, sequenceOf } from "../../backup/backup-order.ts";
import { listAllBackups } from "../../backup/catalog.ts";
import { parseId } from "../../membership/member.ts";
import { type Disk, DiskError } from "../../platform/disk.ts";
import { walExists } from "../../storage/wal/segment.ts";
import { isDiskDescriptor, parseDiskDescriptor } from "./disk-descriptor.ts";
import { type LockedSource, noLock, memberPaths, readDataDir, readSnapshot } from "./read-source.ts";
import type { RemoteLocation, Source } from "./source.ts";

export interface Sources {
  /** Each value of `--from`. */
  readonly from: readonly string[];
  /** The `--wal-dir` of each source; see {@link walDirsOf}. Default: none. */
  readonly walDirs?: readonly string[] | undefined;
  /** Local copies of remote, encrypted or compressed sources, by their `--from` value. */
  readonly fetched?: ReadonlyMap<string, FetchedSource> | undefined;
}

/** The readable local copy of a source. */
export interface FetchedSource {
  readonly path: string;
  readonly walDir?: string | undefined;
  /** The path prefix of the copy, and the corresponding prefix of the original. */
  readonly prefix: { readonly local: string; readonly original: string };
  /** Taken from the file name of a backup. */
  readonly clusterId?: bigint | undefined;
  /** For a decrypted or unpacked copy: the modification time of the original. */
  readonly writtenMs?: number;
  /** Set for the disk of a remote member. */
  readonly home?: RemoteLocation;
}

/** Preserves the order. @throws {Error} for a missing path or a disk in use; no lock is held then. */
export async function openSources(
  disk: Disk,
  { from, walDirs = [], fetched }: Sources,
): Promise<readonly LockedSource[]> {
  const locked: LockedSource[] = [];
  try {
    for (const [at, name] of from.entries()) {
      const copy = fetched?.get(name);
      const { source, ...lock } =
        copy === undefined
          ? await openSource(disk, name, walDirs[at] || undefined)
          : await openSource(disk, copy.path, copy.walDir);
      locked.push({ source: copy === undefined ? source : withOriginalPaths(source, copy), ...lock });
    }
    return locked;
  } catch (error) {
    for (const { release } of locked) release();
    throw error;
  }
}

/** Replaces the paths of the temporary copy with the original paths, for reports. */
function withOriginalPaths(
  source: Source,
  { prefix: { local, original }, home, clusterId = source.clusterId, writtenMs = source.writtenMs }: FetchedSource,
): Source {
  const shown = (text: string): string => text.replaceAll(local, original);
  return {
    ...source,
    name: shown(source.name),
    home,
    clusterId,
    writtenMs,
    databases: source.databases.map((database) => ({ ...database, name: shown(database.path) })),
    damage: source.damage.map(shown),
  };
}

/**
 * Returns the `--wal-dir` of each source. The flag is given either once per `--from`, or once for all sources, in which
 * case it applies to remote disks and to a local disk without a WAL.
 *
 * @throws {Error} if it is ambiguous which WAL belongs to which disk.
 */
export function walDirsOf(
  disk: Disk,
  from: readonly string[],
  given: readonly string[],
  isRemote: (name: string) => boolean,
): readonly string[] {
  if (given.length === 0 || given.length === from.length) return given;
  const lacking = from.filter(
    (name) => !isRemote(name) && disk.exists(join(name, "member")) && !walExists(disk, memberPaths(name).walDir),
  );
  if (given.length === 1 && lacking.length < 2) {
    return from.map((name) => (isRemote(name) || lacking.includes(name) ? given[0] : ""));
  }
  throw new Error(
    "cannot tell which WAL belongs to which disk: pass --wal-dir once for each --from, in the same order; " +
      "for a disk without a dedicated WAL directory, pass its member/wal",
  );
}

async function openSource(disk: Disk, name: string, walDir: string | undefined): Promise<LockedSource> {
  if (isDiskDescriptor(name)) return { source: parseDiskDescriptor(name), ...noLock };
  if (!disk.stat(name).isDirectory) return readSnapshot(disk, name, undefined);
  if (disk.exists(join(name, "member"))) return readDataDir(disk, name, walDir);
  const newest = newestBackup(disk, name);
  return newest === undefined ? emptySource(disk, name) : readSnapshot(disk, newest.path, newest.clusterId);
}

interface NewestBackup {
  readonly path: string;
  readonly clusterId: bigint;
  /** Set if another backup of the cluster may be the later one. */
  readonly warning: string | undefined;
}

/** The newest backup in a directory, even if it cannot be read: an older one would lose writes without notice. */
export function newestBackup(disk: Disk, directory: string): NewestBackup | undefined {
  const backups = listAllBackups(disk, directory);
  const ofCluster = (id: string): OrderedBackup[] =>
    inCreationOrder(backups.filter(({ clusterId }) => clusterId === id));
  // Only the time relates the backups of different clusters.
  const newest = [...new Set(backups.map(({ clusterId }) => clusterId))]
    .flatMap((id) => ofCluster(id).slice(-1))
    .sort((a, b) => a.timeMs - b.timeMs)
    .at(-1);
  if (newest === undefined) return undefined;
  const warning = doubtAbout(newest, ofCluster(newest.clusterId));
  return { path: join(directory, newest.name), clusterId: parseId(newest.clusterId), warning };
}

function doubtAbout(newest: OrderedBackup, backups: readonly OrderedBackup[]): string | undefined {
  const but = ({ name }: OrderedBackup, reason: string): string =>
    `${newest.name} seems to be the last backup, but ${name} has ${reason}; to use that one, give its file`;
  const highest = backups.reduce((most, each) => (each.revision > most.revision ? each : most), newest);
  if (highest !== newest) return but(highest, "a higher revision");
  const others = backups.filter((each) => each.revision !== newest.revision && !isUnconfirmed(each));
  const numbered = newest.facts && others.findLast((each) => sequenceOf(each) > sequenceOf(newest));
  if (numbered !== undefined) return but(numbered, "a higher sequence number");
  const later = others.findLast(({ timeMs }) => timeMs > newest.timeMs);
  if (later !== undefined) return but(later, "a later time");
  return isUnconfirmed(newest) ? `${newest.name} may be stale: no quorum confirmed it` : undefined;
}

/** A directory without data is still reported, because the operator expects data there. */
function emptySource(disk: Disk, name: string): LockedSource {
  let problem = "there is no member/ in it";
  try {
    disk.list(name);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    problem = messageOf(error);
  }
  return {
    source: {
      name,
      kind: "disk",
      isHere: true,
      walDir: "",
      memberId: undefined,
      clusterId: undefined,
      databases: [],
      stretches: [],
      hasWholeLog: false,
      damage: [problem],
      writtenMs: 0,
    },
    ...noLock,
  };
}
