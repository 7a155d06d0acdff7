/** The real file system. Every system error becomes a `DiskError`. */
import * as fs from "node:fs";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import type { DirectoryLock, Disk, DiskFile, FileStatus, OpenMode, VolumeSpace } from "../disk.ts";
import type { Logger } from "../logger.ts";
import { tryLockDirectory } from "./directory-lock.ts";
import { blocking, diskError, hasCode, ignoring, inPool } from "./disk-calls.ts";
import { NodeFile, toStatus } from "./disk-file.ts";
import { freeStepBytes, isFreedInSteps } from "./disk-pacing.ts";
import { hasRecordLock } from "./flock.ts";
import { InheritedOwners, unlessDenied } from "./inherited-owners.ts";

const fchown = promisify(fs.fchown);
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
  readonly #owners = new InheritedOwners();

  /** @param usesThread - false: durable writes use the libuv pool, and no thread is started. */
  constructor(log: Logger, usesThread = true) {
    this.#log = log;
    this.#usesThread = usesThread;
  }

  open(path: string, mode: OpenMode, permissions = 0o600): DiskFile {
    const owner = mode.startsWith("create") ? this.#owners.of(path) : undefined;
    let descriptor;
    try {
      // O_EXCL proves that the file is new: only then does it change owner.
      descriptor = fs.openSync(path, OPEN_FLAGS[owner === undefined ? mode : "createNew"], permissions);
    } catch (error) {
      if (mode === "create" && hasCode(error, "EEXIST")) return this.open(path, "write");
      throw diskError(path, error);
    }
    const file = new NodeFile(path, descriptor, this.#log, this.#usesThread);
    try {
      if (owner !== undefined) changeOwner(() => fs.fchownSync(descriptor, owner.uid, owner.gid));
    } catch (error) {
      file.close();
      throw diskError(path, error);
    }
    return file;
  }

  async openAsync(path: string, mode: OpenMode, permissions = 0o600): Promise<DiskFile> {
    const owner = mode.startsWith("create") ? this.#owners.of(path) : undefined;
    let descriptor;
    try {
      descriptor = await inPool(path, () =>
        open(path, OPEN_FLAGS[owner === undefined ? mode : "createNew"], permissions),
      );
    } catch (error) {
      if (mode === "create" && hasCode(error, "EEXIST")) return this.openAsync(path, "write");
      throw error;
    }
    const file = new NodeFile(path, descriptor, this.#log, this.#usesThread);
    try {
      if (owner !== undefined) await inPool(path, () => fchown(descriptor, owner.uid, owner.gid).catch(unlessDenied));
    } catch (error) {
      await file.closeAsync();
      throw error;
    }
    return file;
  }

  tryLockDirectory(path: string): Promise<DirectoryLock | undefined> {
    return tryLockDirectory(path);
  }

  hasRecordLock(path: string): Promise<boolean> {
    return hasRecordLock(path);
  }

  inheritOwner(model: string, roots: readonly string[]): () => void {
    return this.#owners.add(model, roots);
  }

  exists(path: string): boolean {
    return fs.existsSync(path);
  }

  realPath(path: string): string {
    return blocking(path, () => fs.realpathSync(path));
  }

  stat(path: string): FileStatus {
    return toStatus(blocking(path, () => fs.statSync(path)));
  }

  statAsync(path: string): Promise<FileStatus | undefined> {
    return inPool(path, () => fs.promises.stat(path).then(toStatus, ignoring("ENOENT", "ENOTDIR")));
  }

  async volume(path: string): Promise<VolumeSpace | undefined> {
    // Not `bfree`: root in a container lacks the capability to use the reserved blocks.
    const { bsize, frsize, blocks, bavail } = await inPool(path, () => fs.promises.statfs(path));
    // The counts are in units of `frsize`, which Bun and Deno may lack. `bsize` is the transfer size: 256 blocks on virtiofs.
    const blockBytes = frsize || bsize;
    // Some network file systems report only zeros.
    return blocks > 0 ? { freeBytes: bavail * blockBytes, totalBytes: blocks * blockBytes } : undefined;
  }

  list(path: string): string[] {
    return blocking(path, () => fs.readdirSync(path)).sort();
  }

  async listAsync(path: string): Promise<string[]> {
    return (await inPool(path, () => fs.promises.readdir(path))).sort();
  }

  makeDirectory(path: string, permissions = 0o700): void {
    // Node's recursive mkdir never returns if a parent exists but mkdir still fails with ENOENT, as below /proc.
    const missing: string[] = [];
    for (let at = path; !fs.existsSync(at) && at !== dirname(at); at = dirname(at)) missing.push(at);
    for (const at of missing.reverse()) {
      try {
        fs.mkdirSync(at, { mode: permissions });
      } catch (error) {
        // It may exist by now, created by another process or by this loop under another name (`a/.` is `a`).
        if (!this.exists(at) || !this.stat(at).isDirectory) throw diskError(at, error);
        continue;
      }
      const owner = this.#owners.of(at);
      if (owner !== undefined) blocking(at, () => changeOwner(() => fs.lchownSync(at, owner.uid, owner.gid)));
    }
  }

  async makeDirectoryAsync(path: string): Promise<void> {
    if ((await this.statAsync(path)) !== undefined) return;
    if (path !== dirname(path)) await this.makeDirectoryAsync(dirname(path));
    await inPool(path, () => fs.promises.mkdir(path, 0o700).catch(ignoring("EEXIST")));
    await this.#applyOwner(path);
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
    // The copy has the source's permissions.
    await inPool(to, () => fs.promises.chmod(to, 0o600));
    await this.#applyOwner(to);
  }

  link(from: string, to: string): void {
    blocking(to, () => fs.linkSync(from, to));
  }

  remove(path: string, options?: { recursive?: boolean }): void {
    if (options?.recursive === true) blocking(path, () => fs.rmSync(path, { recursive: true, force: true }));
    else blocking(path, () => fs.unlinkSync(path));
  }

  async removeAsync(path: string, options?: { recursive?: boolean }): Promise<void> {
    if (isFreedInSteps(path) && (await this.#removeLargeFiles(path, options?.recursive === true))) return;
    if (options?.recursive !== true) return inPool(path, () => fs.promises.unlink(path));
    return inPool(path, () => fs.promises.rm(path, { recursive: true, force: true }));
  }

  removeEmptyDirectory(path: string): Promise<void> {
    return inPool(path, () => fs.promises.rmdir(path));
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

  /** Deletes them while they are open, so that the close frees them in steps. @returns whether `path` itself is gone. */
  async #removeLargeFiles(path: string, isRecursive: boolean): Promise<boolean> {
    // The ordinary removal follows, and reports the errors.
    try {
      const status = await inPool(path, () => fs.promises.lstat(path));
      if (status.isDirectory() && isRecursive)
        for (const name of await this.listAsync(path)) await this.#removeLargeFiles(join(path, name), true);
      if (!status.isFile() || status.size <= freeStepBytes) return false;
      const file = await this.openAsync(path, "write");
      await inPool(path, () => fs.promises.unlink(path)).finally(() => file.closeAsync());
      return true;
    } catch {
      return false;
    }
  }

  async #applyOwner(path: string): Promise<void> {
    const owner = this.#owners.of(path);
    if (owner !== undefined)
      await inPool(path, () => fs.promises.lchown(path, owner.uid, owner.gid).catch(unlessDenied));
  }
}

function changeOwner(call: () => void): void {
  try {
    call();
  } catch (error) {
    unlessDenied(error);
  }
}

/** On Windows fsync is FlushFileBuffers, which rejects the read-only handle of a directory. NTFS journals names itself. */
function canSyncDirectories(): boolean {
  return process.platform !== "win32";
}
