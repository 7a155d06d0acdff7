/**
 * Temporary space for one recovery: copies of remote disks, and decrypted backups. The next recovery removes the files
 * that a killed one left over.
 */
import { join } from "node:path";
import { type DirectoryLock, type Disk } from "../../platform/disk.ts";
import type { Platform } from "../../platform/platform.ts";
import { tryRemove } from "../../platform/try-remove.ts";

const directoryName = "copies.tmp";

export class Workspace {
  readonly #disk: Disk;
  readonly #log: Platform["log"];
  readonly #parent: string;
  #lock: DirectoryLock | undefined;
  #isParentNew = false;
  #count = 0;

  /** @param parent - created on first use. */
  constructor({ disk, log }: Pick<Platform, "disk" | "log">, parent: string) {
    this.#disk = disk;
    this.#log = log;
    this.#parent = parent;
  }

  /** Creates a private directory. @throws {Error} while another recovery uses the workspace. */
  async directory(): Promise<string> {
    await this.#begin();
    const path = join(this.#parent, directoryName, String(++this.#count));
    this.#disk.makeDirectory(path);
    return path;
  }

  async freeBytes(): Promise<number> {
    return (await this.#disk.volume(this.#parent))?.freeBytes ?? Infinity;
  }

  remove(): void {
    if (this.#lock === undefined) return;
    tryRemove(this.#disk, join(this.#parent, directoryName), this.#log, { recursive: true });
    this.#lock.release();
    this.#lock = undefined;
    if (this.#isParentNew && this.#disk.list(this.#parent).length === 0) {
      tryRemove(this.#disk, this.#parent, this.#log, { recursive: true });
    }
  }

  async #begin(): Promise<void> {
    if (this.#lock !== undefined) return;
    const own = join(this.#parent, directoryName);
    this.#isParentNew = !this.#disk.exists(this.#parent);
    this.#disk.makeDirectory(own);
    this.#lock = await this.#disk.tryLockDirectory(own);
    if (this.#lock === undefined) throw new Error(`another recovery is running in ${own}: wait until it finishes`);
    for (const name of this.#disk.list(own)) {
      this.#disk.remove(join(own, name), { recursive: true });
    }
  }
}
