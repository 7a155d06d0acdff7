/**
 * Files. A method that returns no promise blocks the event loop, and is for startup and command-line tools.
 *
 * Durability contract, which the virtual disk enforces: written bytes survive a crash only after `datasync`/`sync` of
 * that file resolved; a created, renamed or removed name only after `syncDirectory` of its parent resolved.
 */
export interface Disk {
  /** Opens a file. @throws {DiskError} with the system's code (`ENOENT`, `EACCES`, `ENOSPC`, ...). */
  open(path: string, mode: OpenMode, permissions?: number): DiskFile;
  openAsync(path: string, mode: OpenMode, permissions?: number): Promise<DiskFile>;
  exists(path: string): boolean;
  stat(path: string): FileStatus;
  /** Undefined if the path does not exist. */
  statAsync(path: string): Promise<FileStatus | undefined>;
  /** Names in a directory, sorted. */
  list(path: string): string[];
  listAsync(path: string): Promise<string[]>;
  /** Creates a directory and its missing parents, each with `permissions` (default 0o700, as etcd). */
  makeDirectory(path: string, permissions?: number): void;
  makeDirectoryAsync(path: string): Promise<void>;
  rename(from: string, to: string): void;
  renameAsync(from: string, to: string): Promise<void>;
  /**
   * Copies a file to a name that is free, for the owner's eyes only, unsynced. Where the file system can, both share their blocks until one is changed.
   * @throws {DiskError} by rejection; a part of the copy may be left.
   */
  copy(from: string, to: string): Promise<void>;
  /** Gives a file a second name on the same file system. @throws {DiskError} `EXDEV` on another one. */
  link(from: string, to: string): void;
  /** Removes a file; `recursive` also a directory tree. */
  remove(path: string, options?: { recursive?: boolean }): void;
  removeAsync(path: string, options?: { recursive?: boolean }): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  syncDirectorySync(path: string): void;
  /** Space on the file system that holds `path`; undefined if it is not reported. */
  volume(path: string): Promise<VolumeSpace | undefined>;
  /** Takes an exclusive lock on a directory without waiting. Undefined when another quorate program, or this one, holds it. */
  tryLockDirectory(path: string, options?: DirectoryLockOptions): Promise<DirectoryLock | undefined>;
  /** Whether a process holds an fcntl(2) lock on the file. False where the system does not show such locks. */
  hasRecordLock(path: string): Promise<boolean>;
  /**
   * If this process runs as root, the files and directories that it creates in `roots` get the owner of `model`.
   * @returns a function that ends this.
   */
  inheritOwner(model: string, roots: readonly string[]): () => void;
}

/** Ends with `release` or with the process. */
export interface DirectoryLock {
  /** Idempotent. */
  release(): void;
}

export interface DirectoryLockOptions {
  /** The caller only reads, and may be unable to create files in the directory. */
  readonly isReadOnly?: boolean;
  /** Also excludes another container when only one of the two has the `flock` program. The one without it waits a second. */
  readonly mayBeShared?: boolean;
}

/** The name of a socket that a {@link DirectoryLock} may put in its directory. @param id - 12 hexadecimal digits. */
export function lockSocketName(id: string): string {
  return `lock-${id}.sock`;
}

export function isLockSocket(name: string): boolean {
  return /^lock-[0-9a-f]{12}\.sock$/.test(name);
}

/**
 * `only`: the path is the file's only name. `shared`: it is one of several. `none`: it leads to another file or to nothing.
 * `deleted`: as `none`, and the file is known to have no name at all.
 */
export type LinkStatus = "only" | "shared" | "none" | "deleted";

/** Bytes that this process may still write, and all there are. */
export interface VolumeSpace {
  readonly freeBytes: number;
  readonly totalBytes: number;
}

/** `read`: existing, read only. `write`: existing, read and write. `create`: read and write, created when missing. `createNew`: fails with `EEXIST`. */
export type OpenMode = "read" | "write" | "create" | "createNew";

export interface FileStatus {
  readonly size: number;
  readonly isDirectory: boolean;
  /** Permission bits, such as 0o600. */
  readonly permissions: number;
  readonly modifiedMs: number;
  /** Paths with the same number share their space. */
  readonly device: number;
  /** The number of hard links. With more than one, the contents are shared with another path. */
  readonly links: number;
}

/** `needed`, the default, overtakes `ahead`. */
export type ReadUrgency = "needed" | "ahead";

export interface DiskFile {
  readonly path: string;
  size(): number;
  /** Reads up to `target.length` bytes at `position`; returns the count, short only at the end of the file. */
  readSync(target: Uint8Array, position: number): number;
  /** As {@link readSync}. Reads run in parallel, and hung ones delay no other kind of call. */
  read(target: Uint8Array, position: number, urgency?: ReadUrgency): Promise<number>;
  /** Writes all of `source` at `position`. The bytes belong to the disk until the promise settles. */
  write(source: Uint8Array, position: number): Promise<void>;
  /** Writes all of `sources` one after the other at `position` (one `writev`). */
  writeMany(sources: readonly Uint8Array[], position: number): Promise<void>;
  writeSync(source: Uint8Array, position: number): void;
  /** fdatasync: contents and the size needed to read them. */
  datasync(): Promise<void>;
  datasyncSync(): void;
  /** `write` followed by `datasync`. */
  writeDurably(write: DurableWrite): Promise<WriteTimes>;
  /** fsync. */
  sync(): Promise<void>;
  syncSync(): void;
  truncate(size: number): void;
  truncateAsync(size: number): Promise<void>;
  /**
   * Takes an exclusive flock(2) without waiting; false when another process holds it. Released by `close`. Where flock is
   * unavailable this only checks for another holder, so it does not replace {@link Disk.tryLockDirectory}.
   */
  tryLock(): Promise<boolean>;
  linkAt(path: string): Promise<LinkStatus>;
  /** Copies as much as this process is allowed to, durably. Does nothing unless `path` is this file's only name. */
  copyOwnerAndMode(model: DiskFile, path: string): Promise<void>;
  close(): void;
  /** Closing can block: it frees the blocks of a deleted file, and flushes on NFS. Logs an error instead of rejecting. */
  closeAsync(): Promise<void>;
}

export interface DurableWrite {
  /** Borrowed until the write settles. */
  readonly source: Uint8Array;
  readonly position: number;
  /** Number of zero bytes to write after `source`. */
  readonly zeros: number;
}

export interface WriteTimes {
  readonly writeMs: number;
  readonly syncMs: number;
}

/** An operating-system error of a disk call; `code` is the system's (`ENOSPC`, `EIO`, ...). */
export class DiskError extends Error {
  override readonly name = "DiskError";
  readonly code: string;
  readonly path: string;
  constructor(code: string, path: string, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
    this.path = path;
  }
}
