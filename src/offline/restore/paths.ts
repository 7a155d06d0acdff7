/** Resolves and validates the staging and final paths of a restore. */
import { basename, dirname, join, relative, resolve, sep } from "node:path";
import { quote } from "../../base/quote.ts";
import { normalizeFilePath } from "../../base/file-path.ts";
import { type Disk, isLockSocket } from "../../platform/disk.ts";
import { unfinishedMember, unfinishedWalDir } from "../../server/bootstrap/interrupted-restore.ts";

/** As the user wrote them, which is how errors name them. */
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
  /** The WAL is not below `member`, and needs a renaming of its own. */
  readonly isWalSeparate: boolean;
}

/** @throws {Error} unless they are free. The remains of a restore that was interrupted may be there. */
export function checkRestorePaths(disk: Disk, given: GivenPaths): RestorePaths {
  const places = pathsOf(given);
  if (!isDataDirFree(disk, places)) throw new Error(`data-dir ${quote(given.dataDir)} not empty or could not be read`);
  if (given.walDir !== undefined) checkWalDir(disk, places, given.walDir);
  return places;
}

function pathsOf(given: GivenPaths): RestorePaths {
  const dataDir = normalizeFilePath(given.dataDir);
  const member = join(dataDir, "member");
  const memberDir = join(dataDir, unfinishedMember);
  const walDir = normalizeFilePath(given.walDir ?? join(member, "wal"));
  const isWalSeparate = !holds(member, walDir);
  const newWalDir = isWalSeparate ? unfinishedWalDir(walDir) : join(memberDir, relative(member, walDir));
  return { dataDir, walDir, memberDir, newWalDir, isWalSeparate };
}

function isDataDirFree(disk: Disk, { dataDir, memberDir, newWalDir }: RestorePaths): boolean {
  if (!disk.exists(dataDir)) return true;
  const remains = [resolve(memberDir), resolve(newWalDir)];
  return (
    disk.stat(dataDir).isDirectory &&
    disk.list(dataDir).every((name) => isLockSocket(name) || remains.includes(resolve(dataDir, name)))
  );
}

function checkWalDir(disk: Disk, { dataDir, walDir }: RestorePaths, written: string): void {
  if (disk.exists(walDir)) throw new Error(`wal-dir ${quote(written)} exists`);
  if (holds(walDir, join(dataDir, "member", "snap"))) {
    throw new Error(`wal-dir ${quote(written)} would contain the database; the WAL needs a separate directory`);
  }
  const parent = dirname(walDir);
  if (!disk.exists(parent)) return;
  if (!disk.stat(parent).isDirectory) throw new Error(`mkdir ${written}: not a directory`);
  // A link to nothing does not exist for `exists`, but no directory can get its name.
  if (disk.list(parent).includes(basename(walDir))) throw new Error(`mkdir ${written}: file exists`);
}

/** Whether `path` is `directory`, or below it. */
function holds(directory: string, path: string): boolean {
  return relative(directory, path).split(sep)[0] !== "..";
}
