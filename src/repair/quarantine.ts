/**
 * Corrupt files are renamed, never deleted: `db.20261225T101112Z.broken`. The timestamp also records the last repair,
 * because a member that is corrupted repeatedly needs a new disk, not another copy.
 */
import { basename, dirname, join, resolve } from "node:path";
import { assert } from "../base/assert.ts";
import { containsPath } from "../base/file-path.ts";
import type { Clock } from "../platform/clock.ts";
import { type Disk, DiskError, isDenied } from "../platform/disk.ts";
import { syncDirectoryEntries } from "../server/bootstrap/data-dir.ts";
import { hasWal } from "../server/bootstrap/stored-identity.ts";
import { markers } from "../storage/member/file-kinds.ts";
import { MemberFiles } from "../storage/member/member-files.ts";
import type { MemberConfig } from "../server/contract/config.ts";

type Directories = Pick<MemberConfig, "dataDir" | "walDir">;

const repairIntervalMs = 24 * 3_600_000;
const suffix = /\.(\d{4})(\d\d)(\d\d)T(\d\d)(\d\d)(\d\d)Z\.broken$/;

/** The quarantine name of `name`, with the current time. */
export function brokenName(name: string, clock: Pick<Clock, "now">): string {
  return `${name}.${new Date(clock.now()).toISOString().replace(/[-:]|\.\d+/g, "")}.broken`;
}

/** The newest quarantine of `name` in `directory`. */
export function lastQuarantine(disk: Disk, directory: string, name: string): string | undefined {
  const isMatch = (entry: string): boolean => entry.startsWith(name) && entry.search(suffix) === name.length;
  const entry = disk.exists(directory) ? disk.list(directory).findLast(isMatch) : undefined;
  return entry && join(directory, entry);
}

export function lastMemberQuarantine(disk: Disk, dataDir: string): string | undefined {
  return lastQuarantine(disk, join(dataDir, "member"), "member") ?? lastQuarantine(disk, dataDir, "member");
}

/** Whether a quarantine was made within the last day. */
export function isRecent(path: string, clock: Clock): boolean {
  return clock.now() - timeOf(path) < repairIntervalMs;
}

function timeOf(path: string): number {
  return Date.parse(path.slice(path.search(suffix)).replace(suffix, "$1-$2-$3T$4:$5:$6Z"));
}

/**
 * Sets the files of a removed member aside. The marker of the removal is written first and moved last, so after a crash
 * the caller finds either the marker, and calls this again, or an empty member.
 *
 * A symbolic link, a mount point and a dedicated WAL directory stay in place, so that the new files are on the same
 * volumes. Their files move to a subdirectory. So do the files on a volume that cannot rename `member` while the locked database is open.
 *
 * @returns the new paths.
 */
export function quarantineMember(
  disk: Disk,
  clock: Pick<Clock, "now">,
  { dataDir, walDir: given }: Directories,
): string[] {
  const memberDir = join(dataDir, "member");
  const [snapDir, walDir] = [join(memberDir, "snap"), given ?? join(memberDir, "wal")];
  const isDedicated = resolve(walDir) !== resolve(memberDir, "wal");
  const realWalDir = disk.exists(walDir) ? disk.realPath(walDir) : undefined;
  const holdsWalDir =
    containsPath(memberDir, walDir) || (realWalDir !== undefined && containsPath(disk.realPath(memberDir), realWalDir));
  const keepsMemberDir =
    (isDedicated ? holdsWalDir : isLinkOrMount(disk, walDir)) ||
    isLinkOrMount(disk, memberDir) ||
    isLinkOrMount(disk, snapDir);
  const targets: string[] = [];
  const newTarget = (directory: string, name: string): string => {
    let ms = clock.now();
    const path = (): string => join(directory, brokenName(name, { now: () => ms }));
    while (disk.exists(path())) ms += 1_000;
    targets.unshift(path());
    return path();
  };
  const moveFiles = (directory: string, name: string, ending = ""): void => {
    if (!disk.exists(directory)) return;
    const names = filesIn(disk, directory, ending);
    if (names.length === 0) return disk.syncDirectorySync(directory);
    const target = newTarget(directory, name);
    linkFiles(disk, directory, target, ending);
    const isMarker = (file: string): boolean => file.startsWith("removed-");
    for (const group of [names.filter((file) => !isMarker(file)), names.filter(isMarker)]) {
      for (const file of group) {
        assert(disk.exists(join(target, file)), "a file must be in the quarantine before it is unlinked");
        if (disk.exists(join(directory, file))) disk.remove(join(directory, file));
      }
      disk.syncDirectorySync(directory);
    }
  };

  const files = new MemberFiles(disk, memberDir);
  files.set(markers.removed, files.list(markers.removed).at(0) ?? 0);
  const renameMemberDir = (): boolean => {
    try {
      disk.rename(memberDir, newTarget(dataDir, "member"));
      return true;
    } catch (error) {
      if (!isDenied(error)) throw error;
      targets.shift();
      return false;
    }
  };
  if (isDedicated) moveFiles(walDir, "wal", ".wal");
  if (keepsMemberDir || !renameMemberDir()) {
    if (!isDedicated) moveFiles(walDir, "wal", ".wal");
    moveFiles(snapDir, "snap");
    assert(files.has(markers.removed), "the marker must remain until the last step of a quarantine");
    moveFiles(memberDir, "member");
  }
  disk.syncDirectorySync(dataDir);
  assert(!hasWal(disk, dataDir, walDir) && !disk.exists(join(snapDir, "db")), "a quarantine must leave no data");
  if (isDedicated && realWalDir !== undefined)
    assert(disk.realPath(walDir) === realWalDir, "a quarantine must not move the WAL directory");
  return targets;
}

/** Earlier releases renamed `--wal-dir` itself, and then `member`. After a crash between the two, this reverts the first. */
export function revertWalRename(disk: Disk, { dataDir, walDir }: Directories): void {
  if (walDir === undefined || disk.exists(walDir) || !disk.exists(join(dataDir, "member", "snap", "db"))) return;
  const [parent, name] = [dirname(walDir), basename(walDir)];
  const renamed = lastQuarantine(disk, parent, name);
  // A listed entry that does not exist is a link to a volume that is not mounted.
  if (renamed === undefined || disk.list(parent).includes(name)) return;
  const completed = lastMemberQuarantine(disk, dataDir);
  if (completed !== undefined && timeOf(completed) >= timeOf(renamed) - 1_000) return;
  disk.rename(renamed, walDir);
  disk.syncDirectorySync(parent);
}

/** Durable and repeatable. Unlike a move between directories, it cannot lose a file. */
export function linkFiles(disk: Disk, from: string, to: string, ending: string): void {
  disk.makeDirectory(to);
  for (const name of filesIn(disk, from, ending)) {
    try {
      if (!disk.exists(join(to, name))) disk.link(join(from, name), join(to, name));
    } catch (error) {
      if (!(error instanceof DiskError) || !["EPERM", "ENOTSUP", "ENOSYS"].includes(error.code)) throw error;
      // The file system has no hard links.
      disk.rename(join(from, name), join(to, name));
    }
  }
  disk.syncDirectorySync(to);
  syncDirectoryEntries(disk, [to]);
}

function filesIn(disk: Disk, directory: string, ending: string): string[] {
  return disk.list(directory).filter((name) => name.endsWith(ending) && !disk.stat(join(directory, name)).isDirectory);
}

function isLinkOrMount(disk: Disk, path: string): boolean {
  if (!disk.exists(path)) return false;
  const parent = disk.realPath(dirname(path));
  return disk.realPath(path) !== join(parent, basename(path)) || disk.stat(path).device !== disk.stat(parent).device;
}
