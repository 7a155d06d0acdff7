/** The real file system. Every system error becomes a `DiskError`. */
import * as fs from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";
import type { Disk, DiskFile, FileStatus, OpenMode, VolumeSpace } from "../disk.ts";
import type { Logger } from "../logger.ts";
import { blocking, diskError, ignoring, inPool } from "./disk-calls.ts";
import { NodeFile } from "./disk-file.ts";

const open = promisify(fs.open);
const { O_RDONLY, O_RDWR, O_CREAT, O_EXCL } = fs.constants;
const OPEN_FLAGS: Readonly<Record<OpenMode, number>> = {
  read: O_RDONLY,
  write: O_RDWR,
  create: O_RDWR | O_CREAT,
  createNew: O_RDWR | O_CREAT | O_EXCL,
};

export class NodeDisk implements Disk {
  readonly #log: Logger;
  readonly #usesThread: boolean;

  /** @param usesThread - false: durable writes go the way of the pool, and no thread is left behind. */
  constructor(log: Logger, usesThread = true) {
    this.#log = log;
    this.#usesThread = usesThread;
  }

  open(path: string, mode: OpenMode, permissions = 0o600): DiskFile {
    const descriptor = blocking(path, () => fs.openSync(path, OPEN_FLAGS[mode], permissions));
    return new NodeFile(path, descriptor, this.#log, this.#usesThread);
  }

  async openAsync(path: string, mode: OpenMode, permissions = 0o600): Promise<DiskFile> {
    const descriptor = await inPool(path, () => open(path, OPEN_FLAGS[mode], permissions));
    return new NodeFile(path, descriptor, this.#log, this.#usesThread);
  }

  exists(path: string): boolean {
    return fs.existsSync(path);
  }

  stat(path: string): FileStatus {
    return toStatus(blocking(path, () => fs.statSync(path)));
  }

  statAsync(path: string): Promise<FileStatus | undefined> {
    return inPool(path, () => fs.promises.stat(path).then(toStatus, ignoring("ENOENT", "ENOTDIR")));
  }

  async volume(path: string): Promise<VolumeSpace | undefined> {
    // Not `bfree`: root in a container lacks the capability to use the reserved blocks.
    const { bsize, blocks, bavail } = await inPool(path, () => fs.promises.statfs(path));
    // Some network file systems report only zeros.
    return blocks > 0 ? { freeBytes: bavail * bsize, totalBytes: blocks * bsize } : undefined;
  }

  list(path: string): string[] {
    return blocking(path, () => fs.readdirSync(path)).sort();
  }

  async listAsync(path: string): Promise<string[]> {
    return (await inPool(path, () => fs.promises.readdir(path))).sort();
  }

  makeDirectory(path: string, permissions = 0o700): void {
    // Not Node's own recursion: it never returns where a parent exists and still ENOENT is the answer, as below /proc.
    const missing: string[] = [];
    for (let at = path; !fs.existsSync(at) && at !== dirname(at); at = dirname(at)) missing.push(at);
    for (const at of missing.reverse()) {
      try {
        fs.mkdirSync(at, { mode: permissions });
      } catch (error) {
        // It may be there by now: made by another process, or by this loop under another name (`a/.` is `a`).
        if (!this.exists(at) || !this.stat(at).isDirectory) throw diskError(at, error);
      }
    }
  }

  async makeDirectoryAsync(path: string): Promise<void> {
    if ((await this.statAsync(path)) !== undefined) return;
    if (path !== dirname(path)) await this.makeDirectoryAsync(dirname(path));
    await inPool(path, () => fs.promises.mkdir(path, 0o700).catch(ignoring("EEXIST")));
  }

  rename(from: string, to: string): void {
    blocking(from, () => fs.renameSync(from, to));
  }

  renameAsync(from: string, to: string): Promise<void> {
    return inPool(from, () => fs.promises.rename(from, to));
  }

  async copy(from: string, to: string): Promise<void> {
    const mode = fs.constants.COPYFILE_EXCL | fs.constants.COPYFILE_FICLONE;
    await inPool(to, () => fs.promises.copyFile(from, to, mode));
    // It came with the permissions of the other one.
    await inPool(to, () => fs.promises.chmod(to, 0o600));
  }

  link(from: string, to: string): void {
    blocking(to, () => fs.linkSync(from, to));
  }

  remove(path: string, options?: { recursive?: boolean }): void {
    if (options?.recursive === true) blocking(path, () => fs.rmSync(path, { recursive: true, force: true }));
    else blocking(path, () => fs.unlinkSync(path));
  }

  removeAsync(path: string, options?: { recursive?: boolean }): Promise<void> {
    if (options?.recursive !== true) return inPool(path, () => fs.promises.unlink(path));
    return inPool(path, () => fs.promises.rm(path, { recursive: true, force: true }));
  }

  async syncDirectory(path: string): Promise<void> {
    if (!canSyncDirectories()) return;
    const directory = await this.openAsync(path, "read");
    try {
      await directory.sync();
    } finally {
      await directory.closeAsync();
    }
  }

  syncDirectorySync(path: string): void {
    if (!canSyncDirectories()) return;
    const descriptor = blocking(path, () => fs.openSync(path, O_RDONLY));
    try {
      blocking(path, () => fs.fsyncSync(descriptor));
    } finally {
      fs.closeSync(descriptor);
    }
  }
}

function toStatus(status: fs.Stats): FileStatus {
  return {
    size: status.size,
    isDirectory: status.isDirectory(),
    permissions: status.mode & 0o7777,
    modifiedMs: status.mtimeMs,
    device: status.dev,
    links: status.nlink,
  };
}

/** On Windows fsync is FlushFileBuffers, which rejects the read-only handle of a directory. NTFS journals names itself. */
function canSyncDirectories(): boolean {
  return process.platform !== "win32";
}
