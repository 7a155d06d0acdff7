/**
 * Exclusive use of a data directory, held from before the first read until the last file is closed.
 *
 * The lock on the directory excludes quorate programs, whichever files are replaced below it. Upstream etcd respects only
 * flock(2) on the database file, so that lock is held too, and moves to each file that replaces the database.
 * See docs/decisions/0004-file-lock.md.
 */
import { dirname, join } from "node:path";
import { formatDuration } from "../../base/duration.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { type Disk, DiskError, type DiskFile } from "../../platform/disk.ts";
import { FencedDisk } from "../../platform/fenced-disk.ts";
import { type FileLocation, locateFile, locateFileInUse } from "../../platform/file-location.ts";
import type { Logger } from "../../platform/logger.ts";
import { RemountableLock } from "../../platform/remountable-lock.ts";
import { sleep } from "../../platform/sleep.ts";
import { tryRemove, tryRemoveAsync } from "../../platform/try-remove.ts";
import type { DatabaseLock } from "../../storage/backend/database-lock.ts";
import { findMovedAside, renameOverDatabase } from "../../storage/backend/moved-aside.ts";
import { invalidateMetaPages } from "../../storage/bbolt/meta-pages.ts";
import { listSegments, walExists } from "../../storage/wal/segment.ts";

const RETRY_MS = 50;
/** An exiting process keeps its lock for less than this. */
const WARNING_AFTER_MS = 1_000;
/** The same delay as in upstream etcd. */
const HINT_AFTER_MS = 10_000;
/** How long a retained file can occupy disk space after an operator has deleted it. */
const SWEEP_MS = 5_000;
/** Includes both meta pages, with pages of up to 64 KiB. */
const META_PAGES = { start: 0, end: 128 << 10 };

export interface LockTarget {
  /** Must exist. */
  readonly dataDir: string;
  /** Default: in the data directory. */
  readonly walDir?: string | undefined;
  /** For a reader: the directory may be read-only, and the database is never replaced. */
  readonly isReadOnly?: boolean;
}

export class DataDirLockedError extends Error {
  override readonly name = "DataDirLockedError";

  constructor(path: string) {
    super(`${path} is locked by another process`);
  }
}

export class DataDirLock implements DatabaseLock {
  /** The holder's disk. It is fenced while the directory may belong to another process. */
  readonly disk: FencedDisk;
  readonly #path: string;
  readonly #directory: RemountableLock;
  #stopInheriting: (() => void) | undefined;
  #database: DiskFile | undefined;
  /** Counts the starts and the ends of replacements, so it is odd during one. */
  #replacementSteps = 0;
  /** The paths of replaced databases that are still to be deleted. Some volumes cannot delete an open file. */
  readonly #movedAside = new Set<string>();
  /** Becomes one of {@link #movedAside} when the replacement is durable. */
  #lastMovedAside: string | undefined;
  /** The database on earlier mounts, where upstream etcd may be waiting for it. */
  readonly #onEarlierMounts: DiskFile[] = [];
  /** While this is the database, no lock is held on it, and {@link followRemount} must be repeated. */
  #closedForRemount: DiskFile | undefined;
  /** Replaced database files that have been unlinked. */
  readonly #unlinked: DiskFile[] = [];
  /** Former databases that must stay intact. They stay locked instead. */
  readonly #retained = new Set<DiskFile>();
  /** Set for holders that can run for a long time. */
  #clock: Clock | undefined;
  #sweeper: Timer | undefined;

  private constructor(disk: FencedDisk, path: string, directory: RemountableLock) {
    this.disk = disk;
    this.#path = path;
    this.#directory = directory;
  }

  /**
   * Until {@link release}, files that root creates in the data and WAL directories get the owner of the member's files.
   *
   * @returns undefined while another process uses the directory.
   * @throws {DiskError}
   */
  static async tryAcquire(disk: Disk, target: LockTarget): Promise<DataDirLock | undefined> {
    const { dataDir, isReadOnly = false } = target;
    const memberDir = join(dataDir, "member");
    const walDir = target.walDir ?? join(memberDir, "wal");
    if (await isWalLocked(disk, walDir)) return undefined;
    const directory = await RemountableLock.tryAcquire(disk, dataDir);
    if (directory === undefined) return undefined;
    const lock = new DataDirLock(new FencedDisk(disk, [memberDir, walDir]), databaseOf(dataDir), directory);
    let isAcquired = false;
    try {
      if (disk.exists(lock.#path) && !(await lock.#tryLockDatabase(isReadOnly ? "read" : "write"))) return undefined;
      if (!isReadOnly) {
        lock.#stopInheriting = disk.inheritOwner(disk.exists(memberDir) ? memberDir : dataDir, [dataDir, walDir]);
      }
      isAcquired = true;
      return lock;
    } finally {
      if (!isAcquired) lock.release();
    }
  }

  /**
   * Waits for the other process to exit. If that process was interrupted while it replaced the database, restores the old one.
   *
   * @param timeoutMs - 0 waits indefinitely, as upstream does.
   * @throws {DataDirLockedError} after the timeout.
   * @throws {DiskError}
   */
  static async acquire(
    { disk, clock, log }: { readonly disk: Disk; readonly clock: Clock; readonly log: Logger },
    target: LockTarget,
    timeoutMs = 0,
  ): Promise<DataDirLock> {
    const path = databaseOf(target.dataDir);
    const startedMs = clock.monotonic();
    for (let previousMs = 0; ;) {
      const lock = await DataDirLock.tryAcquire(disk, target);
      if (lock !== undefined) {
        lock.#clock = clock;
        try {
          if (target.isReadOnly !== true) await lock.#settleReplacement(log);
        } catch (error) {
          lock.release();
          throw error;
        }
        return lock;
      }
      const tookMs = clock.monotonic() - startedMs;
      if (timeoutMs > 0 && tookMs >= timeoutMs) throw new DataDirLockedError(path);
      if (previousMs < WARNING_AFTER_MS && tookMs >= WARNING_AFTER_MS) {
        const hint = "stop the other process, or give this member a --data-dir of its own";
        log.warn("another process is using this data directory; waiting until it ends", { path, hint });
      }
      if (previousMs < HINT_AFTER_MS && tookMs >= HINT_AFTER_MS) {
        log.info("db file is flocked by another process, or taking too long", { path, took: formatDuration(tookMs) });
      }
      previousMs = tookMs;
      await sleep(clock, RETRY_MS);
    }
  }

  /**
   * Creates and locks the database file if it is missing, or if the locked one was quarantined.
   *
   * @throws {DataDirLockedError} when upstream etcd locked it first.
   */
  async lockDatabase(): Promise<void> {
    const previous = this.#database;
    if (previous !== undefined && (await this.#isDatabase(previous))) return;
    if (!(await this.#tryLockDatabase("create"))) throw new DataDirLockedError(this.#path);
    if (previous === undefined) return;
    this.#retain(previous);
    await this.#database?.copyOwnerAndMode(previous, this.#path);
  }

  async replace(from: string): Promise<void> {
    const previous = this.#database;
    const next = await this.disk.openAsync(from, "write");
    this.#replacementSteps++;
    try {
      if (!(await next.tryLock())) throw new DataDirLockedError(from);
      if (previous !== undefined) await next.copyOwnerAndMode(previous, from);
      await this.#checkLocation();
      const losesLastName = (await previous?.linkStatus(this.#path)) === "only";
      this.#lastMovedAside = await renameOverDatabase(this.disk, from, this.#path, this.#replacementSteps);
      if (previous !== undefined && losesLastName) this.#unlinked.push(previous);
      else if (previous !== undefined) this.#retain(previous);
      this.#database = next;
    } catch (error) {
      await next.closeAsync();
      throw error;
    } finally {
      this.#replacementSteps++;
    }
  }

  followRemount(reopen: () => Promise<void>): Promise<void> {
    return this.#directory.extend(async () => {
      const previous = this.#database;
      if (previous === undefined || (await this.locateDatabase(true)) !== "remounted") return;
      const next = await this.disk.openAsync(this.#path, "write");
      try {
        if (!(await next.tryLock())) await this.#moveSharedLock(previous, next);
        await reopen();
        // The lock may have been released meanwhile.
        if (this.#database !== previous) return;
        this.#onEarlierMounts.push(previous);
        this.#database = next;
      } finally {
        if (this.#database !== next) await next.closeAsync();
      }
    });
  }

  /** Whether the database is still in the directory. A failed disk call yields `unknown`. */
  async locateDatabase(reportsRemount = false): Promise<FileLocation> {
    const file = this.#database;
    if (file === undefined) return "unknown";
    if (file === this.#closedForRemount) return "remounted";
    const steps = this.#replacementSteps;
    const isCurrent = (): boolean => file === this.#database && steps === this.#replacementSteps && steps % 2 === 0;
    const target = { file, path: this.#path, sample: META_PAGES, reportsRemount };
    return locateFileInUse(this.disk, target, isCurrent);
  }

  /**
   * A waiting upstream etcd opens the database once and polls the lock on that descriptor. It gets the lock on a replaced
   * file as soon as that is closed here, and would then write to the WAL. Invalid meta pages make it exit instead.
   */
  async releaseReplaced(): Promise<void> {
    for (const file of this.#unlinked.splice(0)) await this.#discard(file);
    await this.#closeEarlierMounts();
    if (this.#lastMovedAside !== undefined) this.#movedAside.add(this.#lastMovedAside);
    this.#lastMovedAside = undefined;
    await this.#removeMovedAside();
    this.#scheduleSweep();
  }

  /** Keeps only the lock on the directory. Some volumes cannot rename `member` while a file in it is open. */
  unlockDatabase(): void {
    const files = [...this.#unlinked.splice(0), ...this.#retained, this.#database];
    this.#retained.clear();
    this.#database = undefined;
    void this.#closeEarlierMounts();
    for (const file of files) file?.close();
  }

  /** Idempotent. */
  release(): void {
    this.#stopInheriting?.();
    this.#sweeper?.cancel();
    this.#clock = undefined;
    try {
      this.unlockDatabase();
      for (const path of this.#movedAside) tryRemove(this.disk, path);
    } finally {
      this.#movedAside.clear();
      this.#directory.release();
    }
  }

  /** A network file system shares flock(2) locks between its mounts, so the holder may be this process. */
  async #moveSharedLock(previous: DiskFile, next: DiskFile): Promise<void> {
    this.#closedForRemount = previous;
    await previous.closeAsync();
    await this.#closeEarlierMounts();
    // The server learns of a close asynchronously.
    for (let waitedMs = 0; !(await next.tryLock()); waitedMs += RETRY_MS) {
      if (this.#clock === undefined || waitedMs >= WARNING_AFTER_MS)
        throw new DiskError("EWOULDBLOCK", this.#path, `${this.#path} is locked by another process`);
      await sleep(this.#clock, RETRY_MS);
    }
  }

  async #closeEarlierMounts(): Promise<void> {
    for (const file of this.#onEarlierMounts.splice(0)) await file.closeAsync();
  }

  async #settleReplacement(log: Logger): Promise<void> {
    const disk = this.disk;
    const snapDir = dirname(this.#path);
    const { database } = findMovedAside(disk, snapDir);
    if (database !== undefined) {
      log.warn("a replacement of the database was interrupted; restoring the previous file", { path: database });
      await this.replace(database);
    }
    const { obsolete } = findMovedAside(disk, snapDir);
    if (database === undefined && obsolete.length === 0) return;
    // A process that was killed may not have made its renames durable.
    await disk.syncDirectory(snapDir);
    await this.releaseReplaced();
    for (const path of obsolete) tryRemove(disk, path, log);
  }

  async #removeMovedAside(): Promise<void> {
    for (const path of this.#movedAside) if (await tryRemoveAsync(this.disk, path)) this.#movedAside.delete(path);
  }

  /** Another file at the path may be a restored database. A deleted database may be recreated, as in etcd. */
  async #checkLocation(): Promise<void> {
    const path = this.#path;
    const file = this.#database;
    if (file === undefined) return;
    const location = await locateFile(this.disk, { file, path, sample: META_PAGES });
    if (location === "inPlace" || location === "unknown") return;
    if ((await this.disk.statAsync(path)) === undefined) return;
    throw new DiskError("ESTALE", path, `${path} was replaced while the member was running`);
  }

  async #discard(file: DiskFile): Promise<void> {
    try {
      await invalidateMetaPages(file);
      this.#retained.delete(file);
      await file.closeAsync();
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      this.#retain(file);
    }
  }

  #retain(file: DiskFile): void {
    this.#retained.add(file);
    this.#scheduleSweep();
  }

  #scheduleSweep(): void {
    if (this.#retained.size + this.#movedAside.size === 0) return;
    this.#sweeper ??= this.#clock?.setTimer(() => void this.#sweep(), SWEEP_MS);
  }

  async #sweep(): Promise<void> {
    for (const file of this.#retained) {
      const status = await file.linkStatus(this.#path).catch(() => undefined);
      if (status === "deleted") await this.#discard(file);
    }
    await this.#removeMovedAside();
    this.#sweeper = undefined;
    this.#scheduleSweep();
  }

  async #isDatabase(file: DiskFile): Promise<boolean> {
    return ["only", "shared"].includes(await file.linkStatus(this.#path));
  }

  async #tryLockDatabase(mode: "read" | "write" | "create"): Promise<boolean> {
    const file = this.disk.open(this.#path, mode);
    try {
      // The previous holder may have replaced the file between the open and the lock.
      if ((await file.tryLock()) && (await this.#isDatabase(file))) this.#database = file;
      return this.#database === file;
    } finally {
      if (this.#database !== file) file.close();
    }
  }
}

function databaseOf(dataDir: string): string {
  return join(dataDir, "member", "snap", "db");
}

/** Upstream etcd unlocks its database while it replaces the file. Only its locks on the WAL segments show that it runs. */
async function isWalLocked(disk: Disk, walDir: string): Promise<boolean> {
  let last;
  try {
    last = walExists(disk, walDir) ? listSegments(disk, walDir).at(-1) : undefined;
  } catch {
    // The code that reads the WAL reports this.
    return false;
  }
  return last !== undefined && disk.hasRecordLock(join(walDir, last.name));
}
