/** The lock on a directory holds for one mount of its volume, so it is taken again on each new mount. */
import { type DirectoryLock, type Disk, DiskError } from "./disk.ts";

export class RemountableLock implements DirectoryLock {
  readonly #disk: Disk;
  readonly #path: string;
  /** By device. An earlier mount stays locked, because another container may still use it. */
  readonly #locks = new Map<number, DirectoryLock>();
  #isReleased = false;

  private constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
  }

  /** As {@link Disk.tryLockDirectory}. For startup: it blocks the event loop. */
  static async tryAcquire(disk: Disk, path: string): Promise<RemountableLock | undefined> {
    const lock = await disk.tryLockDirectory(path);
    if (lock === undefined) return undefined;
    const held = new RemountableLock(disk, path);
    try {
      held.#locks.set(disk.stat(path).device, lock);
    } catch (error) {
      lock.release();
      throw error;
    }
    return held;
  }

  /**
   * Runs `verify` with the directory locked on its current mount. Keeps that lock unless `verify` throws.
   *
   * @throws {DiskError} `EWOULDBLOCK` if another process holds it.
   */
  async extend(verify: () => Promise<void>): Promise<void> {
    const path = this.#path;
    const device = (await this.#disk.statAsync(path))?.device;
    if (device === undefined || this.#locks.has(device)) return verify();
    const lock = await this.#disk.tryLockDirectory(path);
    if (lock === undefined) throw new DiskError("EWOULDBLOCK", path, `${path} is locked by another process`);
    try {
      await verify();
      if (!this.#isReleased) this.#locks.set(device, lock);
    } finally {
      if (!this.#locks.has(device)) lock.release();
    }
  }

  release(): void {
    this.#isReleased = true;
    for (const lock of this.#locks.values()) lock.release();
    this.#locks.clear();
  }
}
