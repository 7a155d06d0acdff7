/**
 * ext4 on a block device whose bandwidth can be limited: a loop device over a {@link SlowFile}. The limit applies below the page cache,
 * so it covers the journal and writeback too. A flush takes no time. Needs root, /dev/fuse, loop devices and `mkfs.ext4`.
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { SlowFile } from "./slow-file.ts";

/** The image is sparse. */
const imageBytes = 8 * 2 ** 30;
/** The unit of a block device's statistics. */
const sectorBytes = 512;

export class ThrottledDisk {
  readonly #directory: string;
  readonly #image: SlowFile;

  private constructor(directory: string, image: SlowFile) {
    this.#directory = directory;
    this.#image = image;
    // Before any listener that deletes the directory.
    process.prependListener("exit", this.remove);
  }

  /** Mounts an empty file system on `directory`, without a limit. Its image is the file `directory.img`. */
  static async mount(directory: string): Promise<ThrottledDisk> {
    const path = `${directory}.img`;
    mkdirSync(directory, { recursive: true });
    writeFileSync(path, "");
    truncateSync(path, imageBytes);
    // Otherwise the kernel would initialize the inode tables during the test.
    execFileSync("mkfs.ext4", ["-q", "-b", "4096", "-N", "2000", "-E", "lazy_itable_init=0,lazy_journal_init=0", path]);
    const image = await SlowFile.mount(path);
    try {
      execFileSync("mount", ["-t", "ext4", "-o", "loop", path, directory]);
    } catch (error) {
      image.unmount();
      throw error;
    }
    return new ThrottledDisk(directory, image);
  }

  /** @param bytesPerSecond - 0 for no limit. */
  limit(bytesPerSecond: number): Promise<void> {
    return this.#image.set({ bytesPerSecond });
  }

  /** The bytes written to the device so far, as the kernel counts them. */
  get writtenBytes(): number {
    const { dev } = statSync(this.#directory);
    const [major, minor] = [(dev >> 8) & 0xfff, (dev & 0xff) | ((dev >>> 20) << 8)];
    return sectorBytes * Number(readFileSync(`/sys/dev/block/${major}:${minor}/stat`, "latin1").trim().split(/ +/)[6]);
  }

  /** Discards the data. The kernel frees the loop device when the last file is closed. */
  readonly remove = (): void => {
    process.off("exit", this.remove);
    try {
      execFileSync("umount", ["--lazy", this.#directory]);
    } finally {
      this.#image.unmount();
      rmSync(`${this.#directory}.img`);
    }
  };
}
