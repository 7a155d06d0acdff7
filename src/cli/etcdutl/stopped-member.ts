/** Opens the database of a stopped member for writing. */
import { join } from "node:path";
import { failpointsOff } from "../../base/failpoints.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { removeTemporaryCopies } from "../../storage/backend/defrag.ts";
import { findMovedAside } from "../../storage/backend/moved-aside.ts";
import { DataDirLock } from "../../server/bootstrap/data-dir-lock.ts";
import { NodeClock } from "../../platform/node/clock.ts";
import { NodeDisk } from "../../platform/node/disk.ts";
import { failpointsOfProcess } from "../../platform/node/failpoints.ts";
import type { Disk } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Terminal } from "../shared/terminal.ts";

/** A running member holds the lock. After this delay, a message explains the wait. */
const lockHintMs = 1_000;
/** The tools read each page about once. */
const pageCacheBytes = 4 << 20;

export interface StoppedMember {
  readonly disk: Disk;
  readonly log: Logger;
  readonly backend: Backend;
  readonly walDir: string;
  /** Closes the database and unlocks the data directory. */
  close(): Promise<void>;
}

export interface OpenOptions {
  /** Advice that is printed while the lock is held by another process. */
  readonly hint?: string;
  /** Default: in the data directory. */
  readonly walDir?: string | undefined;
  /** `--timeout`; 0 waits indefinitely. */
  readonly lockTimeoutMs: number;
}

/**
 * Waits for the data directory lock.
 *
 * @throws {Error} if there is no database, or the lock is not released in time.
 * @throws {CorruptionError}
 */
export async function openStoppedMember(
  dataDir: string,
  terminal: Terminal,
  log: Logger,
  { hint, walDir = join(dataDir, "member", "wal"), lockTimeoutMs }: OpenOptions,
): Promise<StoppedMember> {
  const disk = new NodeDisk(log);
  const clock = new NodeClock();
  const snapDir = join(dataDir, "member", "snap");
  const path = join(snapDir, "db");
  // Taking the lock restores a database that an interrupted replacement has moved aside.
  if (!disk.exists(path) && findMovedAside(disk, snapDir).database === undefined) disk.stat(path);
  const timer = clock.setTimer(() => {
    const next = hint === undefined ? "" : ` ${hint}`;
    terminal.error.write(`waiting for etcd to close and release its lock on "${path}".${next}\n`);
  }, lockHintMs);
  const lock = await DataDirLock.acquire({ disk, clock, log }, { dataDir, walDir }, lockTimeoutMs).finally(() =>
    timer.cancel(),
  );
  try {
    // The previous holder may have moved the database.
    disk.stat(path);
    removeTemporaryCopies(disk, snapDir, log);
    const failpoints = failpointsOfProcess(process.env)?.slots ?? failpointsOff;
    const backend = await Backend.open(disk, clock, log, path, { failpoints, lock, pageCacheBytes });
    return { disk, log, backend, walDir, close: () => backend.close().finally(() => lock.release()) };
  } catch (error) {
    lock.release();
    throw error;
  }
}
