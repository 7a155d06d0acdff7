/**
 * Takes Raft snapshots and truncates the Raft log and the WAL. Every `--snapshot-count` applied entries a snapshot is
 * saved, in an order that leaves a loadable directory after a crash at any step:
 *
 *     backend commit          the database is at least as new as the snapshot's index
 *     <term>-<index>.snap     membership at that index
 *     WAL snapshot record     from here on a start loads the snapshot
 *     release, purge          segments and snapshots that are no longer needed
 *
 * Membership, configuration and index are captured atomically between two entries; applying continues during the save.
 * The in-memory log is compacted more often, retaining `--snapshot-catchup-entries` entries before the newest snapshot.
 *
 * Unlike in etcd, both also have a byte limit: 10,000 entries with 1 MB values would take 10 GB of memory and would
 * have to be replayed at startup. Source: etcd server/etcdserver/server.go (`snapshotIfNeededAndCompactRaftLog`).
 */
import { join } from "node:path";
import { promised } from "../../base/promised.ts";
import { asError } from "../../base/errors.ts";
import type { FailpointSlots } from "../../base/failpoints.ts";
import type { Membership } from "../../membership/membership.ts";
import type { MemoryStorage } from "../../raft/memory-storage.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { type Disk, DiskError } from "../../platform/disk.ts";
import { DisplacedFileError, isDisplacement } from "../../platform/file-location.ts";
import type { Logger } from "../../platform/logger.ts";
import { tryRemoveAsync } from "../../platform/try-remove.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { parseSnapshotDatabaseName, removeOrphanedDatabases, saveSnapshot } from "../../storage/snap/snap-files.ts";
import { SnapMetrics } from "../../storage/snap/snap-metrics.ts";
import type { Wal } from "../../storage/wal/wal.ts";
import type { Snapshot } from "../../wire/raft/types.ts";
import type { Applied } from "../consensus/applied.ts";
import type { ApplyAhead } from "../consensus/apply-ahead.ts";
import type { ConsistentIndex } from "../apply/consistent-index.ts";
import type { MemberConfig } from "../contract/config.ts";
import type { Bootstrapped, DataDir } from "../contract/bootstrapped.ts";
import type { DataDirMonitor } from "./data-dir-monitor.ts";

/**
 * Entries applied between two compactions of the in-memory log. etcd uses 100; here each compaction copies the retained
 * entries.
 */
const LOG_COMPACTION_ENTRIES = 1_000;
/** The in-memory log is also compacted whenever this fraction of its budget has been appended. */
const LOG_COMPACTION_SHARE = 1 / 4;
/** If less than this was appended between two purges, the member is idle and the log shrinks to a fraction of its budget. */
const IDLE_BYTES = 1 << 20;
const IDLE_SHARE = 1 / 4;
const PURGE_INTERVAL_MS = 30_000;
/** A directory that cannot be read this many times in a row makes the member unhealthy. */
const FAILED_SCANS_MAX = 3;

/** Keeps entries in the WAL for followers that catch up; see cluster/catch-up/. */
export interface CatchUpLog {
  readonly heldIndex: number;
  onPurgeNeeded: () => void;
  beforeCompaction(index: number): number;
  afterPurge(keptBytes: number): Promise<void>;
}

export interface SnapshotterParts {
  readonly config: MemberConfig;
  readonly dirs: DataDir;
  readonly dataDir: Pick<DataDirMonitor, "check" | "isPurgeFailing">;
  readonly disk: Disk;
  readonly clock: Clock;
  readonly log: Logger;
  readonly backend: Backend;
  readonly wal: Wal;
  readonly storage: MemoryStorage;
  readonly savedSnapshot: Bootstrapped["savedSnapshot"];
  /** The data size of {@link Bootstrapped.skipped}. */
  readonly skippedBytes: number;
  readonly membership: Membership;
  readonly consistentIndex: ConsistentIndex;
  readonly applied: Applied;
  readonly ahead: Pick<ApplyAhead, "durableIndex">;
  readonly catchUp: CatchUpLog;
  readonly failpoints: FailpointSlots;
  /** Called if a snapshot cannot be saved, which is fatal. */
  readonly fatal: (error: Error) => void;
}

export class Snapshotter {
  readonly #parts: SnapshotterParts;
  readonly #purgeTimer: Timer;
  #diskIndex: number;
  #memoryIndex: number;
  /** The Raft log's `appendedBytes` at the last disk snapshot, in-memory compaction and purge. */
  #diskBytes: number;
  #memoryBytes = 0;
  #purgeBytes = 0;
  #isForced = false;
  #isPurging = false;
  #failedScans = 0;
  #saving: Promise<void> | undefined;
  /** Called after a snapshot was saved to disk. */
  onSaved: () => void = () => undefined;
  readonly metrics = new SnapMetrics();
  /** Snapshots saved to disk since the start. */
  saved = 0;

  constructor(parts: SnapshotterParts) {
    this.#parts = parts;
    this.#diskIndex = parts.savedSnapshot.index;
    this.#diskBytes = -parts.skippedBytes;
    this.#memoryIndex = parts.storage.snapshot().metadata.index;
    this.#purgeTimer = parts.clock.setTicker(() => {
      this.#shrinkWhenIdle();
      void this.#purge();
    }, PURGE_INTERVAL_MS);
    parts.catchUp.onPurgeNeeded = () => void this.#purge();
  }

  /** Requests a disk snapshot at the next opportunity, regardless of the entry count. */
  force(): void {
    this.#isForced = true;
  }

  /** Whether a requested snapshot is not yet on disk. */
  get isDue(): boolean {
    return this.#isForced || this.#saving !== undefined;
  }

  /** Call when a received snapshot, which is already on disk, has been installed. */
  installed(index: number): void {
    this.#diskIndex = index;
    this.#memoryIndex = index;
    this.#diskBytes = this.#memoryBytes = this.#parts.storage.appendedBytes;
  }

  /** Call after entries were applied or applied entries have reached the WAL, between two entries. Only those in the WAL count. */
  afterApply(): void {
    const { storage, applied, ahead, membership, config } = this.#parts;
    const appliedIndex = ahead.durableIndex;
    storage.archive(appliedIndex);
    // While entries from before the last stop are replayed, the membership in the backend is newer than the index.
    if (applied.index < this.#parts.consistentIndex.index || appliedIndex < this.#memoryIndex) return;
    const { appendedBytes } = storage;
    const isDue =
      appliedIndex - this.#diskIndex > config.snapshotCount ||
      (appendedBytes - this.#diskBytes > config.memory.walReplayBytes && appliedIndex > this.#memoryIndex);
    const toDisk = (isDue || (this.#isForced && appliedIndex !== this.#diskIndex)) && this.#saving === undefined;
    const { raftLogBytes } = config.memory;
    const isLogLarge =
      appendedBytes - this.#memoryBytes > raftLogBytes * LOG_COMPACTION_SHARE && appliedIndex > this.#memoryIndex;
    if (!toDisk && !isLogLarge && appliedIndex - this.#memoryIndex < LOG_COMPACTION_ENTRIES) return;
    this.#memoryBytes = appendedBytes;
    // The log may have been compacted at this index while the previous snapshot was being saved.
    const hasSnapshot = appliedIndex === this.#memoryIndex;
    const snapshot = hasSnapshot
      ? storage.snapshot()
      : storage.createSnapshot(appliedIndex, applied.confState, membership.toV2Store());
    this.#memoryIndex = appliedIndex;
    this.#compactLog(appliedIndex, raftLogBytes);
    if (!toDisk) return;
    const isForced = this.#isForced;
    this.#isForced = false;
    this.#diskBytes = appendedBytes;
    this.#saving = this.#save(snapshot, this.#parts.backend.commit(), isForced).then((isSaved) => {
      this.#saving = undefined;
      if (!isSaved) return;
      // Handle a request made during the save now, because the next entry may be far off.
      if (this.#isForced) this.afterApply();
      this.onSaved();
    });
  }

  /** Stops purging. */
  stop(): void {
    this.#purgeTimer.cancel();
  }

  /** Resolves when the snapshot that is being saved, if any, is saved. */
  async settled(): Promise<void> {
    await this.#saving;
  }

  #shrinkWhenIdle(): void {
    const { storage, config } = this.#parts;
    const isIdle = storage.appendedBytes - this.#purgeBytes < IDLE_BYTES;
    this.#purgeBytes = storage.appendedBytes;
    if (isIdle) this.#compactLog(this.#memoryIndex, config.memory.raftLogBytes * IDLE_SHARE);
  }

  #compactLog(appliedIndex: number, retainedBytes: number): void {
    const { storage, config, catchUp } = this.#parts;
    const byBytes = Math.min(storage.firstWithin(retainedBytes), appliedIndex) - 1;
    const index = Math.max(appliedIndex - Math.max(1, config.snapshotCatchUpEntries), byBytes);
    if (index < storage.firstIndex()) return;
    const allowedIndex = catchUp.beforeCompaction(index);
    if (allowedIndex >= storage.firstIndex()) storage.compact(allowedIndex);
  }

  /** @returns false after a fatal error, or if the snapshot must wait until the member's files are back in place. */
  async #save(snapshot: Snapshot, committed: Promise<void>, isForced: boolean): Promise<boolean> {
    const { config, dirs, dataDir, disk, clock, log, wal, failpoints, fatal } = this.#parts;
    const { index, term, confState } = snapshot.metadata;
    const lastIndex = this.#diskIndex;
    this.#diskIndex = index;
    log.info("triggering snapshot", {
      "local-member-applied-index": index,
      "local-member-snapshot-index": lastIndex,
      "local-member-snapshot-count": config.snapshotCount,
      "snapshot-forced": isForced,
    });
    try {
      await committed;
      if ((await dataDir.check()) === "displaced") return this.#postpone(index, lastIndex);
      await saveSnapshot(disk, dirs.snapDir, snapshot, { clock, metrics: this.metrics });
      await failpoints.raftBeforeWALSaveSnaphot?.pass();
      await promised((done) => wal.saveSnapshot({ index, term, confState }, done));
      wal.releaseTo(index);
      await removeOrphanedDatabases(disk, log, dirs.snapDir, index);
      this.saved++;
      log.info("saved snapshot to disk", { "snapshot-index": index });
      return true;
    } catch (error) {
      if (error instanceof DisplacedFileError || (isDisplacement(error) && (await dataDir.check()) === "displaced"))
        return this.#postpone(index, lastIndex);
      fatal(asError(error));
      return false;
    }
  }

  #postpone(index: number, lastIndex: number): false {
    if (this.#diskIndex === index) this.#diskIndex = lastIndex;
    this.#isForced = true;
    return false;
  }

  /** etcd exits if a purge fails. This member reports the failure through its health checks, and tries again. */
  async #purge(): Promise<void> {
    const { dataDir, log } = this.#parts;
    // On a hung disk, purges must not pile up.
    if (this.#isPurging) return;
    this.#isPurging = true;
    try {
      if ((await dataDir.check()) === "displaced") return;
      const results = [await this.#purgeSegments(), await this.#purgeSnapshots()];
      this.#failedScans = 0;
      dataDir.isPurgeFailing = results.includes(false);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      log.error("failed to scan for obsolete files", { path: error.path, error });
      if (++this.#failedScans >= FAILED_SCANS_MAX) dataDir.isPurgeFailing = true;
    } finally {
      this.#isPurging = false;
    }
  }

  /** @returns false if a file could not be deleted. */
  async #purgeSegments(): Promise<boolean> {
    const { config, dirs, log, wal, catchUp } = this.#parts;
    if (config.maxWals === 0) return true;
    const { purged, keptCount, isComplete } = await wal.purge(config.maxWals, catchUp.heldIndex);
    for (const name of purged) log.info("purged", { path: join(dirs.walDir, name) });
    await catchUp.afterPurge(keptCount * wal.segmentSize);
    return isComplete;
  }

  /** @returns false if a file could not be deleted. */
  async #purgeSnapshots(): Promise<boolean> {
    const { config, dirs, disk, log, applied } = this.#parts;
    if (config.maxSnapshots === 0) return true;
    let isComplete = true;
    for (const suffix of [".snap", ".snap.db"]) {
      const names = (await disk.listAsync(dirs.snapDir)).filter((name) => name.endsWith(suffix));
      for (const name of names.slice(0, Math.max(0, names.length - config.maxSnapshots))) {
        // Raft may have accepted that snapshot, whose installation then needs the file.
        if ((parseSnapshotDatabaseName(name) ?? 0) > applied.index) continue;
        const path = join(dirs.snapDir, name);
        if (await tryRemoveAsync(disk, path, log)) log.info("purged", { path });
        else isComplete = false;
      }
    }
    return isComplete;
  }
}
