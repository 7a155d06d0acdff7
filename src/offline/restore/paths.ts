/** Resolves and validates the staging and final paths of a restore. */
import { basename, dirname, join, relative, resolve } from "node:path";
import { quote } from "../../base/quote.ts";
import { containsPath, normalizeFilePath } from "../../base/file-path.ts";
import { type Disk, isLockSocket } from "../../platform/disk.ts";
import { unfinishedMember, unfinishedWalDir } from "../../server/bootstrap/interrupted-restore.ts";

/** The paths as the user wrote them, for error messages. */
interface GivenPaths {
  readonly dataDir: string;
  readonly walDir: string | undefined;
}

export interface RestorePaths {
  readonly dataDir: string;
  readonly walDir: string;
  /** Where the member is built. */
  readonly memberDir: string;
  /** Where the WAL is built. */
  readonly newWalDir: string;
  /** The WAL is outside `member`, so it is renamed separately. */
  readonly isWalSeparate: boolean;
}

/** @throws {Error} unless the paths are unused. Leftovers of an interrupted restore are allowed. */
export function checkRestorePaths(disk: Disk, given: GivenPaths): RestorePaths {
  const paths = pathsOf(given);
  if (!isDataDirFree(disk, paths)) throw new Error(`data-dir ${quote(given.dataDir)} not empty or could not be read`);
  if (given.walDir !== undefined) checkWalDir(disk, paths, given.walDir);
  return paths;
}

function pathsOf(given: GivenPaths): RestorePaths {
  const dataDir = normalizeFilePath(given.dataDir);
  const member = join(dataDir, "member");
  const memberDir = join(dataDir, unfinishedMember);
  const walDir = normalizeFilePath(given.walDir ?? join(member, "wal"));
  const isWalSeparate = !containsPath(member, walDir);
  const newWalDir = isWalSeparate ? unfinishedWalDir(walDir) : join(memberDir, relative(member, walDir));
  return { dataDir, walDir, memberDir, newWalDir, isWalSeparate };
}

function isDataDirFree(disk: Disk, { dataDir, memberDir, newWalDir }: RestorePaths): boolean {
  if (!disk.exists(dataDir)) return true;
  const leftovers = [resolve(memberDir), resolve(newWalDir)];
  return (
    disk.stat(dataDir).isDirectory &&
    disk.list(dataDir).every((name) => isLockSocket(name) || leftovers.includes(resolve(dataDir, name)))
  );
}

function checkWalDir(disk: Disk, { dataDir, walDir }: RestorePaths, givenPath: string): void {
  if (disk.exists(walDir)) throw new Error(`wal-dir ${quote(givenPath)} exists`);
  if (containsPath(walDir, join(dataDir, "member", "snap"))) {
    throw new Error(`wal-dir ${quote(givenPath)} would contain the database; the WAL needs a separate directory`);
  }
  const parent = dirname(walDir);
  if (!disk.exists(parent)) return;
  if (!disk.stat(parent).isDirectory) throw new Error(`mkdir ${givenPath}: not a directory`);
  // `exists` is false for a dangling symlink, but mkdir would still fail on it.
  if (disk.list(parent).includes(basename(walDir))) throw new Error(`mkdir ${givenPath}: file exists`);
}
