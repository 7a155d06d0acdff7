/** What `--from` names: a data directory, a snapshot file, a directory of backups, or the line of a disk on another machine. */
import { join } from "node:path";
import { messageOf } from "../base/errors.ts";
import { listBackups } from "../backup/catalog.ts";
import { parseId } from "../membership/member.ts";
import { type Disk, DiskError } from "../platform/disk.ts";
import { walExists } from "../storage/wal/segment.ts";
import { isDiskDescriptor, parseDiskDescriptor } from "./disk-descriptor.ts";
import { type LockedSource, memberPaths, readDataDir, readSnapshot } from "./read-source.ts";
import type { RemoteLocation, Source } from "./source.ts";

export interface Sources {
  /** Each value of `--from`. */
  readonly from: readonly string[];
  /** `--wal-dir` of each; see {@link walDirsOf}. Default: none. */
  readonly walDirs?: readonly string[] | undefined;
  /** Those that are read at another place than the one they were given by. */
  readonly fetched?: ReadonlyMap<string, FetchedSource> | undefined;
}

/** What `--from` names, where it can be read. */
export interface FetchedSource {
  readonly path: string;
  readonly walDir?: string | undefined;
  /** What paths of the copy begin with, and what the same paths begin with where it came from. */
  readonly prefix: { readonly here: string; readonly there: string };
  /** Of a backup whose name tells. */
  readonly clusterId?: bigint | undefined;
  /** For a decrypted copy: the modification time of the encrypted file. */
  readonly writtenMs?: number;
  /** Of a member whose disk is on another machine. */
  readonly home?: RemoteLocation;
}

/** In the order given. @throws {Error} for a name that leads nowhere, and for a disk that is in use; nothing is held then. */
export function openSources(disk: Disk, { from, walDirs = [], fetched }: Sources): readonly LockedSource[] {
  const held: LockedSource[] = [];
  try {
    for (const [at, name] of from.entries()) {
      const copy = fetched?.get(name);
      const { source, release } =
        copy === undefined
          ? openSource(disk, name, walDirs[at] || undefined)
          : openSource(disk, copy.path, copy.walDir);
      held.push({ source: copy === undefined ? source : asGiven(source, copy), release });
    }
    return held;
  } catch (error) {
    for (const { release } of held) release();
    throw error;
  }
}

/** With the names by which people know what was copied. */
function asGiven(
  source: Source,
  { prefix: { here, there }, home, clusterId = source.clusterId, writtenMs = source.writtenMs }: FetchedSource,
): Source {
  const shown = (text: string): string => text.replaceAll(here, there);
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
 * `--wal-dir` for each of `--from`: given once for each, or once for all machines, where it counts for a disk without a log of its own.
 *
 * @throws {Error} when it is not clear which log belongs to which disk.
 */
export function walDirsOf(
  disk: Disk,
  from: readonly string[],
  given: readonly string[],
  isAway: (name: string) => boolean,
): readonly string[] {
  if (given.length === 0 || given.length === from.length) return given;
  const lacking = from.filter(
    (name) => !isAway(name) && disk.exists(join(name, "member")) && !walExists(disk, memberPaths(name).walDir),
  );
  if (given.length === 1 && lacking.length < 2) {
    return from.map((name) => (isAway(name) || lacking.includes(name) ? given[0] : ""));
  }
  throw new Error(
    "it is not clear which log belongs to which disk: give --wal-dir once for each --from, in the same order; that of " +
      "a disk with its log inside is member/wal there",
  );
}

function openSource(disk: Disk, name: string, walDir: string | undefined): LockedSource {
  if (isDiskDescriptor(name)) return { source: parseDiskDescriptor(name), release: () => undefined };
  if (!disk.stat(name).isDirectory) {
    if (name.endsWith(".age")) throw new Error(`${name} is encrypted: give --identity-file`);
    return readSnapshot(disk, name, undefined);
  }
  if (disk.exists(join(name, "member"))) return readDataDir(disk, name, walDir);
  const newest = newestBackup(disk, name, { includesEncrypted: false });
  if (newest !== undefined) return readSnapshot(disk, newest.path, newest.clusterId);
  if (newestBackup(disk, name, { includesEncrypted: true }) === undefined) return lostDisk(disk, name);
  throw new Error(`all backups in ${name} are encrypted: give --identity-file`);
}

/** Of a directory: older ones lead nowhere that it does not. */
export function newestBackup(
  disk: Disk,
  directory: string,
  { includesEncrypted }: { readonly includesEncrypted: boolean },
): { readonly path: string; readonly clusterId: bigint } | undefined {
  const newest = listBackups(disk, directory)
    .filter(({ name }) => includesEncrypted || !name.endsWith(".age"))
    .sort((a, b) => (a.facts?.createdAt ?? a.name).localeCompare(b.facts?.createdAt ?? b.name))
    .at(-1);
  return newest && { path: join(directory, newest.name), clusterId: parseId(newest.clusterId) };
}

/** It stands in the list all the same: somebody expects data there. */
function lostDisk(disk: Disk, name: string): LockedSource {
  let fault = "there is no member/ in it";
  try {
    disk.list(name);
  } catch (error) {
    if (!(error instanceof DiskError)) throw error;
    fault = messageOf(error);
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
      damage: [fault],
      writtenMs: 0,
    },
    release: () => undefined,
  };
}
