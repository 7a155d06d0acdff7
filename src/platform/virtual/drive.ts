/**
 * A virtual drive that tracks both its current state and what would survive a power failure.
 *
 * ```text
 * file:       durable contents  +  pending writes and truncations  =  current contents
 * directory:  durable entries   +  pending entry changes           =  current entries
 * ```
 *
 * An fsync makes durable the changes to that file or directory that preceded its start. In a crash, the seed decides
 * which pending changes survive: any subset of a write's 512-byte sectors, and a prefix of the truncations and entry
 * changes, because a journaling file system keeps their order. This is exactly the contract of `Disk`. A real file
 * system may keep more, so code that survives here also survives there.
 *
 * Writes go to the page cache, and reads come from it. An fsync transfers the file's dirty bytes at the drive's bandwidth.
 */
import { posix } from "node:path";
import { assert } from "../../base/assert.ts";
import { DiskError } from "../disk.ts";
import { Bandwidth } from "./bandwidth.ts";
import { Contents } from "./contents.ts";
import { SeededRandom } from "./random.ts";

const SECTOR_SIZE = 512;

type FileChange =
  | { readonly kind: "write"; readonly position: number; readonly bytes: Uint8Array }
  | { readonly kind: "truncate"; readonly size: number };

/** Directory entries that are set or removed atomically. */
type NameChange = ReadonlyMap<string, Inode | undefined>;

export class FileInode {
  static #count = 0;
  readonly kind = "file";
  /** Only for comparisons: it depends on earlier runs in the process. */
  readonly number = ++FileInode.#count;
  current = new Contents();
  durable = new Contents();
  pending: FileChange[] = [];
  /** The number of changes made durable so far. With `pending.length`, it identifies the changes that an fsync covers. */
  committed = 0;
  /** Bytes written since the last fsync began. */
  dirtyBytes = 0;
  permissions: number;
  modifiedMs = 0;
  lock: object | undefined;
  /** The number of hard links created. */
  links = 1;
  readonly openFiles = new Set<object>();

  constructor(permissions: number) {
    this.permissions = permissions;
  }

  write(bytes: Uint8Array, position: number): void {
    this.current.write(bytes, position);
    this.dirtyBytes += bytes.length;
    this.pending.push({ kind: "write", position, bytes: new Uint8Array(bytes) });
  }

  truncate(size: number): void {
    this.current.truncate(size);
    this.pending.push({ kind: "truncate", size });
  }

  /** Makes the first `end` changes of the file's history durable. An overlapping fsync may already have done so. */
  commitTo(end: number): void {
    const changes = this.pending.splice(0, Math.max(0, end - this.committed));
    this.committed += changes.length;
    for (const change of changes) {
      if (change.kind === "write") this.durable.write(change.bytes, change.position);
      else this.durable.truncate(change.size);
    }
  }

  /** Simulates power failure; the seed decides what is lost. */
  crash(random: SeededRandom): void {
    const outcome = random.below(3); // all lost, all kept, or decided per sector
    const truncations = this.pending.filter((change) => change.kind === "truncate").length;
    let truncationsLeft = outcome === 0 ? 0 : outcome === 1 ? truncations : random.below(truncations + 1);
    for (const change of this.pending) {
      if (change.kind === "truncate") {
        if (truncationsLeft > 0) this.durable.truncate(change.size);
        truncationsLeft -= 1;
      } else if (outcome === 1) this.durable.write(change.bytes, change.position);
      else if (outcome === 2) this.#writeSectors(change.bytes, change.position, random);
    }
    this.pending = [];
    this.dirtyBytes = 0;
    this.current = this.durable;
    this.durable = this.current.clone();
    this.lock = undefined;
    this.openFiles.clear();
  }

  #writeSectors(bytes: Uint8Array, position: number, random: SeededRandom): void {
    for (let start = 0; start < bytes.length;) {
      const end = Math.min(bytes.length, start + SECTOR_SIZE - ((position + start) % SECTOR_SIZE));
      if (random.below(2) === 1) this.durable.write(bytes.subarray(start, end), position + start);
      start = end;
    }
  }
}

export class DirectoryInode {
  readonly kind = "directory";
  readonly current = new Map<string, Inode>();
  readonly durable = new Map<string, Inode>();
  pending: NameChange[] = [];
  committed = 0;
  permissions: number;
  modifiedMs = 0;
  lock: object | undefined;

  constructor(permissions: number) {
    this.permissions = permissions;
  }

  change(names: NameChange): void {
    apply(this.current, names);
    this.pending.push(names);
  }

  commitTo(end: number): void {
    const changes = this.pending.splice(0, Math.max(0, end - this.committed));
    this.committed += changes.length;
    for (const names of changes) apply(this.durable, names);
  }

  crash(random: SeededRandom): void {
    this.commitTo(this.committed + random.below(this.pending.length + 1));
    this.pending = [];
    this.current.clear();
    for (const [name, inode] of this.durable) {
      this.current.set(name, inode);
      inode.crash(random);
    }
    this.lock = undefined;
  }
}

export type Inode = FileInode | DirectoryInode;

function apply(target: Map<string, Inode>, names: NameChange): void {
  for (const [name, inode] of names) {
    if (inode === undefined) target.delete(name);
    else target.set(name, inode);
  }
}

export interface DriveOptions {
  /** Determines what survives a crash. */
  readonly seed: number;
  /** The size in bytes; unlimited by default. */
  readonly capacity?: number;
}

/** The operations that modify or fsync the drive, which are counted as crash points. */
export type Operation =
  | "create"
  | "write"
  | "truncate"
  | "sync"
  | "rename"
  | "remove"
  | "makeDirectory"
  | "syncDirectory";

/** Thrown by synchronous calls during and after a crash, because their process is dead. */
export class CrashedError extends Error {
  override readonly name = "CrashedError";
}

export class VirtualDrive {
  /** The size in bytes. It may be changed during a run. */
  capacity: number;
  /** The number of operations started so far. */
  operationCount = 0;
  /** Incremented by each crash or kill. A `VirtualDisk` from an earlier generation is dead. */
  generation = 0;
  /** Called before each operation. Throw a {@link DiskError} to make the operation fail. */
  fault: ((operation: Operation, path: string) => void) | undefined;
  /**
   * The operations that fail with `EACCES` if they affect an open file, as on Windows shares. `rename`: over such a file, or of a
   * directory that has one.
   */
  deniedWhileOpen: readonly ("rename" | "remove")[] = [];
  /** The device number of the current mount. */
  device = 0;
  /** The write bandwidth, which all files share. Unlimited by default. */
  readonly bandwidth = new Bandwidth();
  readonly root = new DirectoryInode(0o755);
  readonly #random: SeededRandom;
  #crashAt = Infinity;
  #onCrash: (() => void) | undefined;

  constructor({ seed, capacity = Infinity }: DriveOptions) {
    this.#random = new SeededRandom(seed);
    this.capacity = capacity;
  }

  /** Crashes right after operation number `operation` (starting at 1) is issued, before it completes. */
  crashAt(operation: number, onCrash: () => void): void {
    this.#crashAt = operation;
    this.#onCrash = onCrash;
  }

  /** Simulates a power failure now. Existing `VirtualDisk`s become unusable; create a new one to see what survived. */
  crash(): void {
    this.generation += 1;
    this.#crashAt = Infinity;
    this.bandwidth.cancelAll();
    this.root.crash(this.#random);
    const onCrash = this.#onCrash;
    this.#onCrash = undefined;
    onCrash?.();
  }

  /**
   * Simulates a process kill without a power failure: its disks become unusable, its locks are released, and all writes
   * survive.
   */
  killProcess(): void {
    this.generation += 1;
    this.#crashAt = Infinity;
    this.#onCrash = undefined;
    this.bandwidth.cancelAll();
    unlock(this.root);
  }

  /** Gives the drive a new device number. Open files keep the old one, and their locks do not affect the new mount. */
  remount(): void {
    this.device += 1;
    unlock(this.root);
  }

  /**
   * Applies the change of one operation. At the crash point it applies the change, which the crash may keep or lose,
   * then crashes and throws.
   */
  perform(operation: Operation, path: string, change: () => void): void {
    this.fault?.(operation, path);
    this.operationCount += 1;
    change();
    if (this.operationCount < this.#crashAt) return;
    this.crash();
    throw new CrashedError(`power failed at operation ${this.operationCount}, ${operation} ${path}`);
  }

  /** @throws {DiskError} `EACCES` according to {@link deniedWhileOpen}. */
  checkClosed(operation: "rename" | "remove", path: string): void {
    if (this.deniedWhileOpen.includes(operation) && hasOpenFile(this.find(path)))
      throw new DiskError("EACCES", path, `${operation} ${path}: permission denied`);
  }

  /** Bytes in use, in whole pages. */
  get allocated(): number {
    return allocatedBelow(this.root);
  }

  /** @throws {DiskError} `ENOSPC` if `bytes` additional bytes do not fit. */
  reserve(path: string, bytes: number): void {
    if (bytes === 0 || this.capacity === Infinity) return;
    if (this.allocated + bytes > this.capacity) {
      throw new DiskError("ENOSPC", path, `ENOSPC: no space left on device, write '${path}'`);
    }
  }

  find(path: string): Inode | undefined {
    let inode: Inode | undefined = this.root;
    for (const name of partsOf(path)) {
      if (inode?.kind !== "directory") return undefined;
      inode = inode.current.get(name);
    }
    return inode;
  }

  /** The parent directory and base name of `path`. @throws {DiskError} `ENOENT`. */
  parent(path: string): { directory: DirectoryInode; name: string } {
    const parts = partsOf(path);
    const name = parts.pop();
    assert(name !== undefined, "the root has no name");
    const directory = this.find(parts.join("/"));
    if (directory?.kind !== "directory") throw new DiskError("ENOENT", path, `ENOENT: no such directory, '${path}'`);
    return { directory, name };
  }
}

/** Callers build paths with `node:path`, so on Windows they have backslashes and may have a drive letter, which is ignored. */
export function partsOf(path: string): string[] {
  return posix
    .resolve("/", path.replace(/^[a-z]:(?=[\\/])/i, "").replaceAll("\\", "/"))
    .split("/")
    .filter((part) => part !== "");
}

function unlock(directory: DirectoryInode): void {
  directory.lock = undefined;
  for (const inode of directory.current.values()) {
    if (inode.kind === "directory") unlock(inode);
    else {
      inode.lock = undefined;
      inode.openFiles.clear();
    }
  }
}

function hasOpenFile(inode: Inode | undefined): boolean {
  return inode?.kind === "file" ? inode.openFiles.size > 0 : [...(inode?.current.values() ?? [])].some(hasOpenFile);
}

/** A file with several names counts once. */
function allocatedBelow(directory: DirectoryInode, counted = new Set<FileInode>()): number {
  let bytes = 0;
  for (const inode of directory.current.values()) {
    if (inode.kind === "directory") bytes += allocatedBelow(inode, counted);
    else if (!counted.has(inode)) bytes += inode.current.allocated;
    if (inode.kind === "file") counted.add(inode);
  }
  return bytes;
}
