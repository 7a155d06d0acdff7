/** Fsyncs a large file while it is being written. One fsync at the end would add its whole duration, and delay the WAL's fsyncs. */
import type { DiskFile } from "./disk.ts";

const bytesPerSync = 32 << 20;

export class Writeback {
  #unsyncedBytes = 0;
  #syncing: Promise<void> | undefined;

  /** Call after each write. Never waits, so a slow fsync does not stall the writer. */
  wrote(file: Pick<DiskFile, "datasync">, bytes: number): void {
    this.#unsyncedBytes += bytes;
    if (this.#unsyncedBytes < bytesPerSync || this.#syncing !== undefined) return;
    this.#unsyncedBytes = 0;
    // A rejected promise stays for `finish`.
    this.#syncing = file.datasync().then(() => (this.#syncing = undefined));
    this.#syncing.catch(() => undefined);
  }

  /**
   * Call before the final fsync, and before closing the file.
   *
   * @throws {DiskError} of any earlier fsync. The kernel reports it only once, so the final fsync would succeed.
   */
  async finish(): Promise<void> {
    await this.#syncing;
  }
}
