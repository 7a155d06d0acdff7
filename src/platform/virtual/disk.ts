/** One process's `Disk` on a {@link VirtualDrive}. Calls take virtual time, and the disk is unusable after a crash. */
import { resolve } from "node:path";
import { assert } from "../../base/assert.ts";
import type { Clock } from "../clock.ts";
import {
  type DirectoryLock,
  type Disk,
  DiskError,
  type DiskFile,
  type DurableWrite,
  type FileStatus,
  type LinkStatus,
  type OpenMode,
  type VolumeSpace,
  type WriteTimes,
} from "../disk.ts";
import { writeThenSync } from "../write-then-sync.ts";
import { PAGE_SIZE } from "./contents.ts";
import { CrashedError, DirectoryInode, FileInode, type Inode, partsOf, type VirtualDrive } from "./drive.ts";

/** Device latencies in virtual milliseconds. They may be changed during a run. */
export interface DiskTimes {
  readMs: number;
  writeMs: number;
  syncMs: number;
  /** While true, no fsync completes. Stalled fsyncs complete in order after {@link VirtualDisk.resumeSyncs}. */
  isSyncStalled: boolean;
}

export class VirtualDisk implements Disk {
  readonly drive: VirtualDrive;
  readonly clock: Clock;
  readonly times: DiskTimes = { readMs: 0.02, writeMs: 0.02, syncMs: 0.2, isSyncStalled: false };
  /** Replaces `times.readMs`, or throws to fail the read. The read then returns the bytes that the file had when it began. */
  readDelay: ((path: string, position: number, length: number) => number) | undefined;
  onBlockingRead: ((path: string) => void) | undefined;
  readonly #generation: number;
  #stalled: (() => void)[] = [];
  #stalledDirectory: string | undefined;

  constructor(drive: VirtualDrive, clock: Clock) {
    this.drive = drive;
    this.clock = clock;
    this.#generation = drive.generation;
  }

  get isDead(): boolean {
    return this.drive.generation !== this.#generation;
  }

  open(path: string, mode: OpenMode, permissions = 0o600): DiskFile {
    this.checkAlive();
    const found = this.drive.find(path);
    if (found === undefined) {
      if (mode === "read" || mode === "write") throw failure("ENOENT", path);
      const { directory, name } = this.drive.parent(path);
      const inode = new FileInode(permissions);
      this.drive.perform("create", path, () => directory.change(new Map([[name, inode]])));
      return new VirtualFile(this, path, inode);
    }
    if (mode === "createNew") throw failure("EEXIST", path);
    if (found.kind === "directory" && mode !== "read") throw failure("EISDIR", path);
    return new VirtualFile(this, path, found);
  }

  exists(path: string): boolean {
    this.checkAlive();
    return this.drive.find(path) !== undefined;
  }

  realPath(path: string): string {
    this.#find(path);
    return resolve("/", path);
  }

  stat(path: string): FileStatus {
    return statusOf(this.#find(path), this.drive.device);
  }

  volume(): Promise<VolumeSpace | undefined> {
    const { capacity, allocated } = this.drive;
    if (capacity === Infinity) return Promise.resolve(undefined);
    return Promise.resolve({ freeBytes: Math.max(0, capacity - allocated), totalBytes: capacity });
  }

  tryLockDirectory(path: string): Promise<DirectoryLock | undefined> {
    return attempt(() => {
      const directory = this.open(path, "read");
      return directory.tryLock().then((isLocked) => (isLocked ? { release: () => directory.close() } : undefined));
    });
  }

  hasRecordLock(): Promise<boolean> {
    return Promise.resolve(false);
  }

  /** Virtual files have no owner. */
  inheritOwner(): () => void {
    return () => undefined;
  }

  list(path: string): string[] {
    const inode = this.#find(path);
    if (inode.kind !== "directory") throw failure("ENOTDIR", path);
    return [...inode.current.keys()].sort();
  }

  makeDirectory(path: string, permissions = 0o700): void {
    this.checkAlive();
    let directory = this.drive.root;
    for (const name of partsOf(path)) {
      let next = directory.current.get(name);
      if (next === undefined) {
        const created = new DirectoryInode(permissions);
        const parent = directory;
        this.drive.perform("makeDirectory", path, () => parent.change(new Map([[name, created]])));
        next = created;
      }
      if (next.kind !== "directory") throw failure("ENOTDIR", path);
      directory = next;
    }
  }

  rename(from: string, to: string): void {
    const inode = this.#find(from);
    const source = this.drive.parent(from);
    const target = this.drive.parent(to);
    this.drive.checkClosed("rename", inode.kind === "directory" ? from : to);
    this.drive.perform("rename", from, () => {
      if (source.directory === target.directory) {
        source.directory.change(new Map<string, Inode | undefined>([[source.name, undefined]]).set(target.name, inode));
      } else {
        source.directory.change(new Map([[source.name, undefined]]));
        target.directory.change(new Map([[target.name, inode]]));
      }
    });
  }

  async copy(from: string, to: string): Promise<void> {
    const source = this.#find(from);
    if (source.kind !== "file") throw failure("EISDIR", from);
    const target = this.open(to, "createNew");
    target.truncate(source.current.size);
    for (const [position, page] of source.current.allocatedPages()) {
      await target.write(page.subarray(0, source.current.size - position), position);
    }
    target.close();
  }

  link(from: string, to: string): void {
    const inode = this.#find(from);
    if (this.exists(to)) throw failure("EEXIST", to);
    const { directory, name } = this.drive.parent(to);
    if (inode.kind === "file") inode.links++;
    this.drive.perform("create", to, () => directory.change(new Map([[name, inode]])));
  }

  remove(path: string, options?: { recursive?: boolean }): void {
    this.checkAlive();
    const inode = this.drive.find(path);
    if (inode === undefined && options?.recursive === true) return;
    if (inode === undefined) throw failure("ENOENT", path);
    if (inode.kind === "directory" && options?.recursive !== true) throw failure("EISDIR", path);
    const { directory, name } = this.drive.parent(path);
    this.drive.checkClosed("remove", path);
    this.drive.perform("remove", path, () => directory.change(new Map([[name, undefined]])));
  }

  openAsync(path: string, mode: OpenMode, permissions?: number): Promise<DiskFile> {
    return this.after(0, () => this.open(path, mode, permissions));
  }

  statAsync(path: string): Promise<FileStatus | undefined> {
    return this.after(0, () => (this.exists(path) ? this.stat(path) : undefined));
  }

  listAsync(path: string): Promise<string[]> {
    return this.after(0, () => this.list(path));
  }

  makeDirectoryAsync(path: string): Promise<void> {
    return this.after(0, () => this.makeDirectory(path));
  }

  renameAsync(from: string, to: string): Promise<void> {
    return this.after(0, () => this.rename(from, to));
  }

  removeAsync(path: string, options?: { recursive?: boolean }): Promise<void> {
    return this.after(0, () => this.remove(path, options));
  }

  removeEmptyDirectory(path: string): Promise<void> {
    return this.after(0, () => {
      if (this.list(path).length > 0) throw new DiskError("ENOTEMPTY", path, `rmdir ${path}: directory not empty`);
      this.remove(path, { recursive: true });
    });
  }

  syncDirectory(path: string): Promise<void> {
    return attempt(() => {
      const { directory, end } = this.#beginDirectorySync(path);
      return this.afterSync(() => directory.commitTo(end));
    });
  }

  syncDirectorySync(path: string): void {
    const { directory, end } = this.#beginDirectorySync(path);
    directory.commitTo(end);
  }

  /** Like {@link DiskTimes.isSyncStalled}, for the files of one volume. */
  stallSyncsBelow(directory: string): void {
    this.#stalledDirectory = `${directory}/`;
  }

  /** Ends the stall. The waiting fsyncs complete in order. */
  resumeSyncs(): void {
    this.times.isSyncStalled = false;
    this.#stalledDirectory = undefined;
    for (const resume of this.#stalled.splice(0)) resume();
  }

  /** @throws {CrashedError} if this disk's process is dead. */
  checkAlive(): void {
    if (this.isDead) throw new CrashedError("the process of this disk is dead");
  }

  /** Runs `action` after `delayMs`. Never settles if the process dies first. */
  after<T>(delayMs: number, action: () => T): Promise<T> {
    return new Promise((resolve, reject) => {
      const act = (): void => {
        if (this.isDead) return;
        try {
          resolve(action());
        } catch (error) {
          if (!(error instanceof CrashedError)) reject(error);
        }
      };
      // On a real clock, a timer with no delay waits for a millisecond.
      if (delayMs === 0) this.clock.nextIteration(act);
      else this.clock.setTimer(act, delayMs);
    });
  }

  async afterSync(action: () => void, path = ""): Promise<void> {
    const isOnStalledVolume = this.#stalledDirectory !== undefined && path.startsWith(this.#stalledDirectory);
    if (this.times.isSyncStalled || isOnStalledVolume)
      await new Promise<void>((resolve) => this.#stalled.push(resolve));
    await this.after(this.times.syncMs, action);
  }

  /** Transfers the dirty bytes of `file` to the drive. Returns undefined if that takes no time. */
  writeBack(file: FileInode): Promise<void> | undefined {
    const { bandwidth } = this.drive;
    const size = file.dirtyBytes;
    file.dirtyBytes = 0;
    if (bandwidth.isUnlimited) return undefined;
    return new Promise((resolve) => {
      bandwidth.transfer(
        file,
        size,
        (delayMs, callback) => void this.after(delayMs, callback),
        (_start, end) => {
          if (end === size) resolve();
        },
      );
    });
  }

  #beginDirectorySync(path: string): { directory: DirectoryInode; end: number } {
    const directory = this.#find(path);
    if (directory.kind !== "directory") throw failure("ENOTDIR", path);
    const end = directory.committed + directory.pending.length;
    this.drive.perform("syncDirectory", path, () => undefined);
    return { directory, end };
  }

  #find(path: string): Inode {
    this.checkAlive();
    const inode = this.drive.find(path);
    if (inode === undefined) throw failure("ENOENT", path);
    return inode;
  }
}

class VirtualFile implements DiskFile {
  readonly path: string;
  readonly #disk: VirtualDisk;
  #inode: Inode;
  #device: number;
  #isOpen = true;

  constructor(disk: VirtualDisk, path: string, inode: Inode) {
    this.#disk = disk;
    this.path = path;
    this.#inode = inode;
    this.#device = disk.drive.device;
    if (inode.kind === "file") inode.openFiles.add(this);
  }

  size(): number {
    return this.#file().current.size;
  }

  statAsync(): Promise<FileStatus> {
    return attempt(() => Promise.resolve(statusOf(this.#file(), this.#device)));
  }

  readSync(target: Uint8Array, position: number): number {
    this.#disk.onBlockingRead?.(this.path);
    return this.#file().current.read(target, position);
  }

  read(target: Uint8Array, position: number): Promise<number> {
    return attempt(() => {
      const file = this.#file();
      const delayMs = this.#disk.readDelay?.(this.path, position, target.length);
      if (delayMs === undefined)
        return this.#disk.after(this.#disk.times.readMs, () => file.current.read(target, position));
      const count = file.current.read(target, position);
      return this.#disk.after(delayMs, () => count);
    });
  }

  write(source: Uint8Array, position: number): Promise<void> {
    return this.writeMany([source], position);
  }

  writeMany(sources: readonly Uint8Array[], position: number): Promise<void> {
    return attempt(() => {
      this.#file();
      // The bytes are read only when the delay ends, which the `DiskFile.write` contract allows.
      return this.#disk.after(this.#disk.times.writeMs, () => {
        let offset = position;
        for (const source of sources) {
          this.writeSync(source, offset);
          offset += source.length;
        }
      });
    });
  }

  writeSync(source: Uint8Array, position: number): void {
    const file = this.#file();
    const { drive, clock } = this.#disk;
    drive.reserve(this.path, file.current.missingPages(position, source.length) * PAGE_SIZE);
    drive.perform("write", this.path, () => {
      file.write(source, position);
      file.modifiedMs = clock.now();
    });
  }

  datasync(): Promise<void> {
    return attempt(() => {
      const file = this.#file();
      const end = file.committed + file.pending.length;
      this.#disk.drive.perform("sync", this.path, () => undefined);
      const sync = (): Promise<void> => this.#disk.afterSync(() => file.commitTo(end), this.path);
      return this.#disk.writeBack(file)?.then(sync) ?? sync();
    });
  }

  datasyncSync(): void {
    const file = this.#file();
    this.#disk.drive.perform("sync", this.path, () => undefined);
    // A synchronous call cannot wait in virtual time, but its bytes delay other files.
    void this.#disk.writeBack(file);
    file.commitTo(file.committed + file.pending.length);
  }

  writeDurably(write: DurableWrite): Promise<WriteTimes> {
    return writeThenSync(this, write, () => this.#disk.clock.monotonic());
  }

  sync(): Promise<void> {
    return this.datasync();
  }

  syncSync(): void {
    this.datasyncSync();
  }

  truncate(size: number): void {
    const file = this.#file();
    this.#disk.drive.perform("truncate", this.path, () => file.truncate(size));
  }

  truncateAsync(size: number): Promise<void> {
    return attempt(() => {
      this.#file();
      return this.#disk.after(this.#disk.times.writeMs, () => this.truncate(size));
    });
  }

  tryLock(): Promise<boolean> {
    return attempt(() => {
      this.#disk.checkAlive();
      this.#inode.lock ??= this;
      return Promise.resolve(this.#inode.lock === this);
    });
  }

  linkStatus(path: string, comparesDevice = false): Promise<LinkStatus> {
    return attempt(() => {
      const file = this.#file();
      const named = file.links === 1 ? "only" : "shared";
      const { drive } = this.#disk;
      return Promise.resolve(
        drive.find(path) === file && (!comparesDevice || drive.device === this.#device) ? named : "none",
      );
    });
  }

  /** Virtual files have no owner, and nothing changes their mode. */
  copyOwnerAndMode(): Promise<void> {
    return Promise.resolve();
  }

  takeOver(other: DiskFile): void {
    assert(other instanceof VirtualFile, "only a file of the same disk is taken over");
    this.#file().openFiles.delete(this);
    other.#file().openFiles.add(this);
    this.#inode = other.#inode;
    this.#device = other.#device;
    other.close();
  }

  closeAsync(): Promise<void> {
    this.close();
    return Promise.resolve();
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    if (this.#inode.kind === "file") this.#inode.openFiles.delete(this);
    if (this.#inode.lock === this) this.#inode.lock = undefined;
  }

  #file(): FileInode {
    this.#disk.checkAlive();
    if (!this.#isOpen) throw failure("EBADF", this.path);
    if (this.#inode.kind !== "file") throw failure("EISDIR", this.path);
    return this.#inode;
  }
}

/** Runs the synchronous part of an asynchronous call. After a crash the promise never settles; other errors reject it. */
function attempt<T>(call: () => Promise<T>): Promise<T> {
  try {
    return call();
  } catch (error) {
    return error instanceof CrashedError ? new Promise(() => undefined) : Promise.reject(error);
  }
}

function statusOf(inode: Inode, device: number): FileStatus {
  return {
    size: inode.kind === "file" ? inode.current.size : 0,
    isDirectory: inode.kind === "directory",
    permissions: inode.permissions,
    modifiedMs: inode.modifiedMs,
    device,
    inode: inode.kind === "file" ? inode.number : 0,
    links: inode.kind === "file" ? inode.links : 1,
  };
}

function failure(code: string, path: string): DiskError {
  return new DiskError(code, path, `${code}: '${path}'`);
}
