/**
 * A database on its way to disk: written as it comes under a temporary name, it gets its own, `<index>.snap.db`, when it
 * is complete and durable. Source: etcd snap/db.go, `SaveDBFrom`.
 */
import { join } from "node:path";
import type { FailpointSlots } from "../base/failpoints.ts";
import type { Clock } from "../platform/clock.ts";
import type { Disk, DiskFile } from "../platform/disk.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { tryRemoveAsync } from "../platform/try-remove.ts";
import { snapshotDatabaseName } from "../storage/snap/snap-files.ts";
import { snapshotWaitingBytesMax } from "./limits.ts";
import type { ReceivedDatabaseMetrics } from "./metrics.ts";

/** The mode of Go's `os.CreateTemp`; the file is as sensitive as the member's database. */
const permissions = 0o600;

/** Names tried for the temporary file before giving up. */
const nameAttemptsMax = 16;

export class SnapshotFile {
  /** Bytes taken so far. */
  size = 0;
  readonly #disk: Disk;
  readonly #failpoints: FailpointSlots | undefined;
  readonly #log: Logger;
  readonly #directory: string;
  readonly #file: Promise<DiskFile>;
  readonly #progress: () => void;
  readonly #clock: Clock;
  readonly #metrics: ReceivedDatabaseMetrics;
  readonly #startedMs: number;
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  #written = 0;
  #isWriting = false;
  #error: Error | undefined;
  #whenIdle: (() => void) | undefined;

  /** @param progress - called when waiting bytes have been written, or a write has failed. */
  constructor(platform: Platform, directory: string, metrics: ReceivedDatabaseMetrics, progress: () => void) {
    this.#clock = platform.clock;
    this.#metrics = metrics;
    this.#startedMs = platform.clock.monotonic();
    this.#disk = platform.disk;
    this.#failpoints = platform.failpoints;
    this.#log = platform.log;
    this.#directory = directory;
    this.#progress = progress;
    this.#file = createTemporary(platform, directory);
    // The first write, or `finish`, reports the error.
    this.#file.catch(() => undefined);
  }

  /** More waits for the disk than should: stop the sender until `progress`. */
  get isFull(): boolean {
    return this.#waitingBytes > snapshotWaitingBytesMax;
  }

  /** The write error, if any; {@link finish} also reports it. */
  get error(): Error | undefined {
    return this.#error;
  }

  /** Takes owned bytes. */
  append(piece: Uint8Array): void {
    if (piece.length === 0 || this.#error !== undefined) return;
    this.size += piece.length;
    this.#waiting.push(piece);
    this.#waitingBytes += piece.length;
    if (!this.#isWriting) void this.#write();
  }

  /**
   * Makes all of it durable under its final name. An older file of that name wins: it holds the same state.
   *
   * @param check - throws when it is not a database that can be used.
   * @throws {DiskError} by rejection, or what `check` threw; nothing is left behind.
   */
  async finish(index: number, check: (path: string, index: number) => void | Promise<void>): Promise<void> {
    const file = await this.#file;
    try {
      await this.#idle();
      if (this.#error !== undefined) throw this.#error;
      const syncedMs = this.#clock.monotonic();
      await file.sync();
      this.#metrics.fsyncSeconds.observe((this.#clock.monotonic() - syncedMs) / 1000);
      await check(file.path, index);
      await this.#publish(file, join(this.#directory, snapshotDatabaseName(index)));
    } catch (error) {
      await this.#remove(file);
      throw error;
    }
    const injected = await this.#failpoints?.snapDBDirSyncError?.pass();
    if (injected !== undefined) throw new Error(injected);
    // Also for one that was there: the process that named it may have ended before this.
    await this.#disk.syncDirectory(this.#directory);
    this.#metrics.saveSeconds.observe((this.#clock.monotonic() - this.#startedMs) / 1000);
  }

  async #publish(file: DiskFile, path: string): Promise<void> {
    if ((await this.#disk.statAsync(path)) !== undefined) return this.#remove(file);
    await file.closeAsync();
    await this.#disk.renameAsync(file.path, path);
    await this.#failpoints?.snapDBRenameBeforeDirSync?.pass();
  }

  /** Gives up and removes the temporary file. */
  async abandon(): Promise<void> {
    this.#waiting = [];
    await this.#idle();
    const file = await this.#file.catch(() => undefined);
    if (file !== undefined) await this.#remove(file);
  }

  async #remove(file: DiskFile): Promise<void> {
    await file.closeAsync();
    await tryRemoveAsync(this.#disk, file.path, this.#log);
  }

  #idle(): Promise<void> {
    if (!this.#isWriting) return Promise.resolve();
    return new Promise((resolve) => (this.#whenIdle = resolve));
  }

  /** Writes what waits, in order; what comes meanwhile goes in one piece next. Never rejects. */
  async #write(): Promise<void> {
    this.#isWriting = true;
    while (this.#waiting.length > 0 && this.#error === undefined) {
      const pieces = this.#waiting;
      this.#waiting = [];
      const bytes = pieces.reduce((sum, piece) => sum + piece.length, 0);
      try {
        await (await this.#file).writeMany(pieces, this.#written);
        this.#written += bytes;
      } catch (error) {
        this.#error = error as Error;
        this.#waiting = [];
      }
      this.#waitingBytes -= bytes;
      this.#progress();
    }
    this.#isWriting = false;
    this.#whenIdle?.();
  }
}

/** `tmp` and digits: etcd removes such names when it starts. */
async function createTemporary({ disk, random }: Platform, directory: string): Promise<DiskFile> {
  for (let attempt = 1; ; attempt++) {
    const path = join(directory, `tmp${random.uint32()}`);
    try {
      return await disk.openAsync(path, "createNew", permissions);
    } catch (error) {
      if ((error as { code?: unknown }).code !== "EEXIST" || attempt === nameAttemptsMax) throw error;
    }
  }
}
