/** An open file of the real file system. */
import * as fs from "node:fs";
import { type } from "node:os";
import { promisify } from "node:util";
import { assert } from "../../base/assert.ts";
import {
  DiskError,
  type DiskFile,
  type DurableWrite,
  type FileStatus,
  type LinkStatus,
  type ReadUrgency,
  type WriteTimes,
} from "../disk.ts";
import type { Logger } from "../logger.ts";
import { writeThenSync } from "../write-then-sync.ts";
import { blocking, diskError, ignoring, inPool } from "./disk-calls.ts";
import { flushStepBytes, freeStepBytes, isFreedInSteps, isPaced } from "./disk-pacing.ts";
import { readAsync, type ReadSource } from "./disk-reads.ts";
import { countFileBytes } from "./file-activity.ts";
import { openWithFlock, tryFlock } from "./flock.ts";
import { unlessDenied } from "./inherited-owners.ts";
import { syncThread, type SystemFailure } from "./sync-thread.ts";
import { filterMayKill } from "./system-call-filter.ts";

const close = promisify(fs.close);
const fchmod = promisify(fs.fchmod);
const fchown = promisify(fs.fchown);
const fstat = promisify(fs.fstat);
const fdatasync = promisify(fs.fdatasync);
const fsync = promisify(fs.fsync);
const ftruncate = promisify(fs.ftruncate);

/** Not `promisify(fs.writev)`, whose result has another shape on Deno. @returns the number of bytes written. */
function writev(descriptor: number, sources: readonly Uint8Array[], position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    fs.writev(descriptor, sources, position, (error, count) => (error ? reject(error) : resolve(count)));
  });
}

export class NodeFile implements DiskFile {
  readonly path: string;
  #fd: number;
  readonly #log: Logger;
  readonly #usesThread: boolean;
  readonly #source: ReadSource;
  #isOpen = true;
  /** Counted only in a paced process. */
  #unflushedBytes = 0;
  /** On macOS, a second descriptor holds the lock. */
  #lockDescriptor: number | undefined;
  /** The descriptors on earlier mounts, which may have failed since. */
  readonly #formerDescriptors: number[] = [];

  constructor(path: string, descriptor: number, log: Logger, usesThread: boolean) {
    this.path = path;
    this.#fd = descriptor;
    this.#log = log;
    this.#usesThread = usesThread;
    this.#source = { path, descriptor: () => this.#descriptor };
  }

  size(): number {
    return blocking(this.path, () => fs.fstatSync(this.#descriptor).size);
  }

  async statAsync(): Promise<FileStatus> {
    return toStatus(await inPool(this.path, () => fstat(this.#descriptor)));
  }

  readSync(target: Uint8Array, position: number): number {
    try {
      let count = 0;
      while (count < target.length) {
        const read = fs.readSync(this.#descriptor, target, count, target.length - count, position + count);
        if (read === 0) break;
        count += read;
      }
      countFileBytes(count);
      return count;
    } catch (error) {
      throw diskError(this.path, error);
    }
  }

  read(target: Uint8Array, position: number, urgency: ReadUrgency = "needed"): Promise<number> {
    countFileBytes(target.length);
    return readAsync(this.#source, target, position, urgency);
  }

  write(source: Uint8Array, position: number): Promise<void> {
    return this.writeMany([source], position);
  }

  writeMany(sources: readonly Uint8Array[], position: number): Promise<void> {
    return inPool(this.path, async () => {
      // A write can be short, after a signal or on a nearly full disk.
      for (let rest = sources, offset = position; rest.length > 0;) {
        const bytesWritten = await writev(this.#descriptor, isPaced() ? takeFirst(rest, flushStepBytes) : rest, offset);
        rest = dropFirst(rest, bytesWritten);
        offset += bytesWritten;
        countFileBytes(bytesWritten);
        if (this.#isFlushDue(bytesWritten)) await fdatasync(this.#descriptor);
      }
    });
  }

  writeSync(source: Uint8Array, position: number): void {
    try {
      let count = 0;
      while (count < source.length) {
        count += fs.writeSync(this.#descriptor, source, count, source.length - count, position + count);
      }
      countFileBytes(count);
      if (this.#isFlushDue(count)) fs.fdatasyncSync(this.#descriptor);
    } catch (error) {
      throw diskError(this.path, error);
    }
  }

  datasync(): Promise<void> {
    return inPool(this.path, () => fdatasync(this.#descriptor));
  }

  datasyncSync(): void {
    blocking(this.path, () => fs.fdatasyncSync(this.#descriptor));
  }

  writeDurably(write: DurableWrite): Promise<WriteTimes> {
    const target = { descriptor: this.#descriptor, toError: this.#toError, log: this.#log };
    const inThread = this.#usesThread ? syncThread.write(target, write) : undefined;
    return inThread ?? writeThenSync(this, write, () => performance.now());
  }

  sync(): Promise<void> {
    return inPool(this.path, () => fsync(this.#descriptor));
  }

  syncSync(): void {
    blocking(this.path, () => fs.fsyncSync(this.#descriptor));
  }

  truncate(size: number): void {
    blocking(this.path, () => fs.ftruncateSync(this.#descriptor, size));
  }

  truncateAsync(size: number): Promise<void> {
    return inPool(this.path, () => ftruncate(this.#descriptor, size));
  }

  async tryLock(): Promise<boolean> {
    const { path } = this;
    if (type() === "Windows_NT") return true;
    if (type() === "Darwin") {
      this.#lockDescriptor ??= await openWithFlock(path);
      return this.#lockDescriptor !== undefined;
    }
    return tryFlock(path, () => this.#descriptor);
  }

  linkStatus(path: string, comparesDevice = false): Promise<LinkStatus> {
    return inPool(path, async () => {
      const own = await fstat(this.#descriptor, { bigint: true });
      const named = await fs.promises.stat(path, { bigint: true }).catch(ignoring("ENOENT", "ENOTDIR"));
      // On Windows, stat and fstat can report different device numbers.
      const isElsewhere = comparesDevice && process.platform !== "win32" && named?.dev !== own.dev;
      if (named?.ino !== own.ino || isElsewhere) return own.nlink === 0n ? "deleted" : "none";
      return named.nlink === 1n && !(await fs.promises.lstat(path)).isSymbolicLink() ? "only" : "shared";
    });
  }

  async copyOwnerAndMode(model: DiskFile, path: string): Promise<void> {
    // Root must not chown a file that the directory's owner has hard-linked or symlinked into it.
    if (!(model instanceof NodeFile) || (await this.linkStatus(path)) !== "only") return;
    await inPool(path, async () => {
      const { uid, gid, mode } = await fstat(model.#descriptor);
      const own = await fstat(this.#descriptor);
      if (own.uid === uid && own.gid === gid && own.mode === mode) return;
      await fchmod(this.#descriptor, mode & 0o777).catch(unlessDenied);
      if (!filterMayKill("chown")) {
        // A user who cannot change the owner may still change the group.
        await fchown(this.#descriptor, uid, gid)
          .catch(() => fchown(this.#descriptor, own.uid, gid))
          .catch(unlessDenied);
      }
      await fsync(this.#descriptor);
    });
  }

  takeOver(other: DiskFile): void {
    assert(other instanceof NodeFile && other.#lockDescriptor === undefined, "only an unlocked file is taken over");
    const [former, next] = [this.#descriptor, other.#descriptor];
    this.#formerDescriptors.push(former);
    this.#fd = next;
    other.#isOpen = false;
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    void this.#closeFormerDescriptors();
    blocking(this.path, () => {
      if (this.#lockDescriptor !== undefined) fs.closeSync(this.#lockDescriptor);
      fs.closeSync(this.#fd);
    });
  }

  async closeAsync(): Promise<void> {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    void this.#closeFormerDescriptors();
    try {
      await inPool(this.path, async () => {
        if (this.#lockDescriptor !== undefined) await close(this.#lockDescriptor);
        // After a failure, such as with a read-only descriptor, the close frees the rest.
        if (isFreedInSteps(this.path)) await freeIfDeleted(this.#fd).catch(() => undefined);
        await close(this.#fd);
      });
    } catch (error) {
      this.#log.warn("failed to close a file", { path: this.path, error });
    }
  }

  #isFlushDue(writtenBytes: number): boolean {
    if (!isPaced()) return false;
    this.#unflushedBytes += writtenBytes;
    if (this.#unflushedBytes < flushStepBytes) return false;
    this.#unflushedBytes = 0;
    return true;
  }

  async #closeFormerDescriptors(): Promise<void> {
    for (const former of this.#formerDescriptors) await inPool(this.path, () => close(former)).catch(() => undefined);
  }

  /** A call that was queued when the file closed must not use the descriptor, which may have been reused. */
  get #descriptor(): number {
    if (!this.#isOpen) throw new DiskError("EBADF", this.path, `${this.path}: file already closed`);
    return this.#fd;
  }

  readonly #toError = ({ message, ...fields }: SystemFailure): Error =>
    diskError(this.path, Object.assign(new Error(message), fields));
}

export function toStatus(status: fs.Stats): FileStatus {
  return {
    size: status.size,
    isDirectory: status.isDirectory(),
    permissions: status.mode & 0o7777,
    modifiedMs: status.mtimeMs,
    device: status.dev,
    inode: status.ino,
    links: status.nlink,
  };
}

/** Each fsync ends a transaction of the file system's journal. */
async function freeIfDeleted(descriptor: number): Promise<void> {
  const { nlink, size } = await fstat(descriptor);
  if (nlink > 0) return;
  for (let rest = size - freeStepBytes; rest > 0; rest -= freeStepBytes) {
    await ftruncate(descriptor, rest);
    await fsync(descriptor);
  }
}

/** The first `count` bytes of `sources`. */
function takeFirst(sources: readonly Uint8Array[], count: number): readonly Uint8Array[] {
  const taken: Uint8Array[] = [];
  let rest = count;
  for (const source of sources) {
    if (rest <= 0) break;
    taken.push(source.subarray(0, rest));
    rest -= source.length;
  }
  return taken;
}

/** `sources` without the first `count` bytes; empty in the usual case of a complete write. */
function dropFirst(sources: readonly Uint8Array[], count: number): readonly Uint8Array[] {
  let index = 0;
  let rest = count;
  while (index < sources.length && rest >= sources[index].length) {
    rest -= sources[index].length;
    index += 1;
  }
  if (index === sources.length) return [];
  return [sources[index].subarray(rest), ...sources.slice(index + 1)];
}
