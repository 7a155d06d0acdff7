/**
 * The file system. Methods that return no promise block the event loop, and are for startup and command-line tools.
 *
 * Durability contract, which the virtual disk enforces: written bytes survive a crash only after `datasync` or `sync`
 * of that file has resolved; a created, renamed or removed name only after `syncDirectory` of its parent has resolved.
 */
export interface Disk {
  /** Opens a file. @throws {DiskError} with the system's code (`ENOENT`, `EACCES`, `ENOSPC`, ...). */
  open(path: string, mode: OpenMode, permissions?: number): DiskFile;
  openAsync(path: string, mode: OpenMode, permissions?: number): Promise<DiskFile>;
  exists(path: string): boolean;
  stat(path: string): FileStatus;
  /** The path of an existing file or directory, with symbolic links resolved. */
  realPath(path: string): string;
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
   * Copies a file to a new path with mode 0600, without fsync. Uses a reflink if the file system supports it.
   * @throws {DiskError} A partial copy may remain.
   */
  copy(from: string, to: string): Promise<void>;
  /** Creates a hard link. @throws {DiskError} `EXDEV` across file systems. */
  link(from: string, to: string): void;
  /** Removes a file, or with `recursive` a directory tree. */
  remove(path: string, options?: { recursive?: boolean }): void;
  removeAsync(path: string, options?: { recursive?: boolean }): Promise<void>;
  /** rmdir(2). @throws {DiskError} `ENOTEMPTY` if the directory has an entry. */
  removeEmptyDirectory(path: string): Promise<void>;
  syncDirectory(path: string): Promise<void>;
  syncDirectorySync(path: string): void;
  /** Space on the file system that holds `path`; undefined if it is not reported. */
  volume(path: string): Promise<VolumeSpace | undefined>;
  /** Takes an exclusive lock on a directory without waiting. Undefined when another quorate program, or this one, holds it. */
  tryLockDirectory(path: string): Promise<DirectoryLock | undefined>;
  /** Whether a process holds an fcntl(2) lock on the file. False where the system does not show such locks. */
  hasRecordLock(path: string): Promise<boolean>;
  /**
   * If this process runs as root, the files and directories that it creates in `roots` get the owner of `model`.
   * @returns a function that stops the inheritance.
   */
  inheritOwner(model: string, roots: readonly string[]): () => void;
}

/** Held until `release` is called or the process exits. */
export interface DirectoryLock {
  /** Idempotent. */
  release(): void;
}

/** Releases up to 0.8.0 locked some directories with a socket file, which remains if their process was killed. */
export function isLockSocket(name: string): boolean {
  return /^lock-[0-9a-f]{12}\.sock$/.test(name);
}

/**
 * How a path relates to an open file. `only`: it is the file's only name. `shared`: it is one of several. `none`: it
 * refers to another file or to nothing. `deleted`: like `none`, and the file is known to have no name at all.
 */
export type LinkStatus = "only" | "shared" | "none" | "deleted";

/** The space available to this process, and the size of the volume. */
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
  /** The device ID. Paths with the same ID are on the same file system. */
  readonly device: number;
  /** Distinguishes the files of a device that exist at the same time. */
  readonly inode: number;
  /** The number of hard links. With more than one, the contents are shared with another path. */
  readonly links: number;
}

/** `needed` (the default) has priority over `ahead`, which is for read-ahead. */
export type ReadUrgency = "needed" | "ahead";

export interface DiskFile {
  readonly path: string;
  size(): number;
  /** fstat(2). */
  statAsync(): Promise<FileStatus>;
  /** Reads up to `target.length` bytes at `position`; returns the count, short only at the end of the file. */
  readSync(target: Uint8Array, position: number): number;
  /** As {@link readSync}. Reads run in parallel, and hung ones delay no other kind of call. */
  read(target: Uint8Array, position: number, urgency?: ReadUrgency): Promise<number>;
  /** Writes all of `source` at `position`. The caller must not modify it until the promise settles. */
  write(source: Uint8Array, position: number): Promise<void>;
  /** Writes all of `sources` consecutively at `position`, with one `writev`. */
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
   * Takes an exclusive flock(2) without waiting; false when another process holds it. Released by `close`. Windows
   * takes no lock, so this does not replace {@link Disk.tryLockDirectory}.
   */
  tryLock(): Promise<boolean>;
  /** @param comparesDevice - distinguishes the file from its copy on a mounted snapshot of the volume, which has the same inode number. */
  linkStatus(path: string, comparesDevice?: boolean): Promise<LinkStatus>;
  /** Durably copies the owner and mode, as far as permitted. Does nothing unless `path` is this file's only name. */
  copyOwnerAndMode(model: DiskFile, path: string): Promise<void>;
  /**
   * Sends later calls to the descriptor of `other`, which is the same file on another mount and counts as closed afterwards. The
   * previous descriptor stays open until {@link close}, for the reads in flight.
   */
  takeOver(other: DiskFile): void;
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

/** A failed disk call. `code` is the system's error code (`ENOSPC`, `EIO`, ...). */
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

/** Besides missing permissions, this is how Windows and its shares reject a rename over an open file, or of a directory with one. */
export function isDenied(error: unknown): boolean {
  return error instanceof DiskError && (error.code === "EACCES" || error.code === "EPERM");
}
