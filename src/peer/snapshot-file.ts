/**
 * Saves a received database. It is streamed to a temporary file, which is renamed to `<index>.snap.db` when it is
 * complete and fsynced. Source: etcd snap/db.go, `SaveDBFrom`.
 */
import { join } from "node:path";
import { bufferPool } from "../base/buffer-pool.ts";
import type { FailpointSlots } from "../base/failpoints.ts";
import type { Clock } from "../platform/clock.ts";
import type { Disk, DiskFile } from "../platform/disk.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { tryRemoveAsync } from "../platform/try-remove.ts";
import { Writeback } from "../platform/writeback.ts";
import { snapshotDatabaseName } from "../storage/snap/snap-files.ts";
import { snapshotWaitingBytesMax } from "./limits.ts";
import type { ReceivedDatabaseMetrics } from "./metrics.ts";

/** The mode of Go's `os.CreateTemp`; the file is as sensitive as the member's database. */
const permissions = 0o600;

/** Maximum attempts to find an unused name for the temporary file. */
const nameAttemptsMax = 16;

/** Received bytes are collected in reused blocks, because TLS delivers them 16 KiB at a time. */
const blockBytes = 1 << 20;

export class SnapshotFile {
  /** Bytes appended so far. */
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
  readonly #writeback = new Writeback();
  /** The block that is being filled. */
  #block: Uint8Array | undefined;
  /** Full blocks. */
  #waiting: Uint8Array[] = [];
  #waitingBytes = 0;
  #written = 0;
  #isWriting = false;
  #error: Error | undefined;
  #whenIdle: (() => void) | undefined;

  /** @param progress - called when buffered bytes have been written, or a write has failed. */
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

  /** Too much is buffered: pause the sender until `progress` is called. */
  get isFull(): boolean {
    return this.#waitingBytes >= snapshotWaitingBytesMax;
  }

  /** The write error, if any; {@link finish} also reports it. */
  get error(): Error | undefined {
    return this.#error;
  }

  append(chunk: Uint8Array): void {
    for (let at = 0; at < chunk.length && this.#error === undefined;) {
      const offset = this.size % blockBytes;
      const part = chunk.subarray(at, at + blockBytes - offset);
      (this.#block ??= bufferPool.take(blockBytes)).set(part, offset);
      at += part.length;
      this.size += part.length;
      if (offset + part.length < blockBytes) return;
      this.#waiting.push(this.#block);
      this.#waitingBytes += blockBytes;
      this.#block = undefined;
      if (!this.#isWriting) void this.#write();
    }
  }

  /**
   * Makes the file durable under its final name. An existing file of that name is kept, because it holds the same
   * state.
   *
   * @param check - throws if the database is unusable.
   * @throws {DiskError} or the error from `check`. The temporary file is removed.
   */
  async finish(index: number, check: (path: string, index: number) => void | Promise<void>): Promise<void> {
    const file = await this.#file;
    try {
      await this.#idle();
      if (this.#error !== undefined) throw this.#error;
      if (this.#block !== undefined) await file.write(this.#block.subarray(0, this.size % blockBytes), this.#written);
      const fsyncStartMs = this.#clock.monotonic();
      await this.#writeback.finish();
      await file.sync();
      this.#metrics.fsyncSeconds.observe((this.#clock.monotonic() - fsyncStartMs) / 1000);
      await check(file.path, index);
      await this.#publish(file, join(this.#directory, snapshotDatabaseName(index)));
    } catch (error) {
      await this.#remove(file);
      throw error;
    }
    const injected = await this.#failpoints?.snapDBDirSyncError?.pass();
    if (injected !== undefined) throw new Error(injected);
    // Also if the file already existed: the process that renamed it may have crashed before this fsync.
    await this.#disk.syncDirectory(this.#directory);
    this.#metrics.saveSeconds.observe((this.#clock.monotonic() - this.#startedMs) / 1000);
  }

  async #publish(file: DiskFile, path: string): Promise<void> {
    if ((await this.#disk.statAsync(path)) !== undefined) return this.#remove(file);
    await file.closeAsync();
    await this.#disk.renameAsync(file.path, path);
    await this.#failpoints?.snapDBRenameBeforeDirSync?.pass();
  }

  /** Aborts the transfer and removes the temporary file. */
  async abandon(): Promise<void> {
    this.#waiting = [];
    await this.#idle();
    const file = await this.#file.catch(() => undefined);
    if (file !== undefined) await this.#remove(file);
  }

  async #remove(file: DiskFile): Promise<void> {
    await this.#writeback.finish().catch(() => undefined);
    await file.closeAsync();
    await tryRemoveAsync(this.#disk, file.path, this.#log);
  }

  #idle(): Promise<void> {
    if (!this.#isWriting) return Promise.resolve();
    return new Promise((resolve) => (this.#whenIdle = resolve));
  }

  /** Writes the buffered blocks in order. Blocks that arrive meanwhile form the next batch. Never rejects. */
  async #write(): Promise<void> {
    this.#isWriting = true;
    while (this.#waiting.length > 0 && this.#error === undefined) {
      const blocks = this.#waiting;
      this.#waiting = [];
      const bytes = blocks.length * blockBytes;
      try {
        const file = await this.#file;
        await file.writeMany(blocks, this.#written);
        for (const block of blocks) bufferPool.release(block);
        this.#writeback.wrote(file, bytes);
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

/** The name is `tmp` plus digits, a pattern that etcd removes at startup. */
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
