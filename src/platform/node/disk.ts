/**
 * Files of the Node binding. Names are plain paths; every error of the system becomes a {@link DiskError}.
 *
 * Waiting calls run on libuv's thread pool, or in a thread of their own (`sync-thread.ts`), so a device that needs 100 ms for
 * a sync never stops the event loop.
 */
import * as fs from "node:fs";
import { statfs } from "node:fs/promises";
import { dirname } from "node:path";
import { getSystemErrorMap } from "node:util";
import { messageOf } from "../../base/errors.ts";
import {
  type Disk,
  DiskError,
  type DiskFile,
  type DurableWrite,
  type FileStatus,
  type OpenMode,
  type VolumeSpace,
} from "../disk.ts";
import type { Logger } from "../logger.ts";
import { tryFlock } from "./flock.ts";
import { syncThread, type SystemFailure } from "./sync-thread.ts";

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
    const descriptor = translate(path, () => fs.openSync(path, OPEN_FLAGS[mode], permissions));
    return new NodeFile(path, descriptor, this.#log, this.#usesThread);
  }

  exists(path: string): boolean {
    return fs.existsSync(path);
  }

  stat(path: string): FileStatus {
    const status = translate(path, () => fs.statSync(path));
    return {
      size: status.size,
      isDirectory: status.isDirectory(),
      permissions: status.mode & 0o7777,
      modifiedMs: status.mtimeMs,
      device: status.dev,
      links: status.nlink,
    };
  }

  async volume(path: string): Promise<VolumeSpace | undefined> {
    const { bsize, blocks, bavail, bfree } = await statfs(path).catch((error: unknown) => {
      throw diskError(path, error);
    });
    // Some network file systems say nothing but zeros. What is kept for root is there for root.
    const free = process.getuid?.() === 0 ? bfree : bavail;
    return blocks > 0 ? { freeBytes: free * bsize, totalBytes: blocks * bsize } : undefined;
  }

  list(path: string): string[] {
    return translate(path, () => fs.readdirSync(path)).sort();
  }

  makeDirectory(path: string, permissions = 0o700): void {
    // Not Node's own recursion: it never returns where a parent exists and still ENOENT is the answer, as below /proc.
    const missing: string[] = [];
    for (let at = path; !fs.existsSync(at); at = dirname(at)) missing.push(at);
    for (const at of missing.reverse()) {
      try {
        fs.mkdirSync(at, { mode: permissions });
      } catch (error) {
        // It may be there by now: made by another process, or by this loop under another name (`a/.` is `a`).
        if (!this.exists(at) || !this.stat(at).isDirectory) throw diskError(at, error);
      }
    }
  }

  rename(from: string, to: string): void {
    translate(from, () => fs.renameSync(from, to));
  }

  async copy(from: string, to: string): Promise<void> {
    const mode = fs.constants.COPYFILE_EXCL | fs.constants.COPYFILE_FICLONE;
    await settle(to, (done) => fs.copyFile(from, to, mode, done));
    // It came with the permissions of the other one.
    translate(to, () => fs.chmodSync(to, 0o600));
  }

  link(from: string, to: string): void {
    translate(to, () => fs.linkSync(from, to));
  }

  remove(path: string, options?: { recursive?: boolean }): void {
    if (options?.recursive === true) translate(path, () => fs.rmSync(path, { recursive: true, force: true }));
    else translate(path, () => fs.unlinkSync(path));
  }

  removeLater(path: string): Promise<void> {
    return settle(path, (done) => fs.unlink(path, done));
  }

  async syncDirectory(path: string): Promise<void> {
    const descriptor = translate(path, () => fs.openSync(path, O_RDONLY));
    try {
      await settle(path, (done) => fs.fsync(descriptor, done));
    } finally {
      fs.closeSync(descriptor);
    }
  }

  syncDirectorySync(path: string): void {
    const descriptor = translate(path, () => fs.openSync(path, O_RDONLY));
    try {
      translate(path, () => fs.fsyncSync(descriptor));
    } finally {
      fs.closeSync(descriptor);
    }
  }
}

class NodeFile implements DiskFile {
  readonly path: string;
  readonly #descriptor: number;
  readonly #log: Logger;
  readonly #usesThread: boolean;
  #open = true;

  constructor(path: string, descriptor: number, log: Logger, usesThread: boolean) {
    this.path = path;
    this.#descriptor = descriptor;
    this.#log = log;
    this.#usesThread = usesThread;
  }

  size(): number {
    return translate(this.path, () => fs.fstatSync(this.#descriptor).size);
  }

  readSync(target: Uint8Array, position: number): number {
    try {
      let count = 0;
      while (count < target.length) {
        const read = fs.readSync(this.#descriptor, target, count, target.length - count, position + count);
        if (read === 0) break;
        count += read;
      }
      return count;
    } catch (error) {
      throw diskError(this.path, error);
    }
  }

  read(target: Uint8Array, position: number): Promise<number> {
    return new Promise((resolve, reject) => {
      const step = (count: number): void => {
        fs.read(this.#descriptor, target, count, target.length - count, position + count, (error, read) => {
          if (error !== null) reject(diskError(this.path, error));
          else if (read === 0 || count + read === target.length) resolve(count + read);
          else step(count + read);
        });
      };
      if (target.length === 0) resolve(0);
      else step(0);
    });
  }

  write(source: Uint8Array, position: number): Promise<void> {
    return settle(this.path, (done) => this.#write(source, 0, position, done));
  }

  writeMany(sources: readonly Uint8Array[], position: number): Promise<void> {
    return settle(this.path, (done) => this.#writeMany(sources, position, done));
  }

  writeSync(source: Uint8Array, position: number): void {
    try {
      let count = 0;
      while (count < source.length) {
        count += fs.writeSync(this.#descriptor, source, count, source.length - count, position + count);
      }
    } catch (error) {
      throw diskError(this.path, error);
    }
  }

  datasync(): Promise<void> {
    return settle(this.path, (done) => fs.fdatasync(this.#descriptor, done));
  }

  datasyncSync(): void {
    translate(this.path, () => fs.fdatasyncSync(this.#descriptor));
  }

  writeDurably(
    source: Uint8Array,
    position: number,
    zeros: number,
    bystanders?: number,
  ): Promise<DurableWrite> | undefined {
    if (!this.#usesThread) return undefined;
    const ofSmall = zeros === 0 ? bystanders : undefined;
    if (ofSmall !== undefined && syncThread.syncs.areLikely(performance.now())) {
      return this.#writeNow(source, position, ofSmall);
    }
    return syncThread.write({
      descriptor: this.#descriptor,
      source,
      position,
      zeros,
      bystanders: ofSmall,
      toError: this.#toError,
      log: this.#log,
    });
  }

  async #writeNow(source: Uint8Array, position: number, bystanders: number): Promise<DurableWrite> {
    await endOfMicrotasks();
    const begun = performance.now();
    this.writeSync(source, position);
    const written = performance.now();
    this.datasyncSync();
    const synced = performance.now();
    const syncMs = synced - written;
    syncThread.syncs.took(syncMs, synced, bystanders);
    return { writeMs: written - begun, syncMs };
  }

  sync(): Promise<void> {
    return settle(this.path, (done) => fs.fsync(this.#descriptor, done));
  }

  syncSync(): void {
    translate(this.path, () => fs.fsyncSync(this.#descriptor));
  }

  truncate(size: number): void {
    translate(this.path, () => fs.ftruncateSync(this.#descriptor, size));
  }

  shorten(size: number): Promise<void> {
    return settle(this.path, (done) => fs.ftruncate(this.#descriptor, size, done));
  }

  tryLock(): boolean {
    return tryFlock({ path: this.path, descriptor: this.#descriptor, log: this.#log });
  }

  close(): void {
    if (!this.#open) return;
    this.#open = false;
    translate(this.path, () => fs.closeSync(this.#descriptor));
  }

  release(): void {
    if (!this.#open) return;
    this.#open = false;
    fs.close(this.#descriptor, (error) => {
      if (error !== null && error !== undefined) this.#log.warn("failed to close a file", { path: this.path, error });
    });
  }

  readonly #toError = ({ message, ...fields }: SystemFailure): Error =>
    diskError(this.path, Object.assign(new Error(message), fields));

  /** A write may take only a part (a signal, a nearly full disk): the rest follows until an error says why not. */
  #write(source: Uint8Array, offset: number, position: number, done: Done): void {
    if (offset === source.length) {
      done(null);
      return;
    }
    fs.write(this.#descriptor, source, offset, source.length - offset, position + offset, (error, written) => {
      if (error !== null) done(error);
      else this.#write(source, offset + written, position, done);
    });
  }

  #writeMany(sources: readonly Uint8Array[], position: number, done: Done): void {
    if (sources.length === 0) {
      done(null);
      return;
    }
    fs.writev(this.#descriptor, sources, position, (error, written) => {
      if (error !== null) done(error);
      else this.#writeMany(dropFirst(sources, written), position + written, done);
    });
  }
}

/** What is left of `sources` after its first `count` bytes; empty in the usual case of a full write. */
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

type Done = (error: Error | null) => void;

function settle(path: string, start: (done: Done) => void): Promise<void> {
  return new Promise((resolve, reject) => {
    start((error) => {
      if (error === null || error === undefined) resolve();
      else reject(diskError(path, error));
    });
  });
}

function translate<T>(path: string, call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw diskError(path, error);
  }
}

function diskError(path: string, cause: unknown): DiskError {
  if (cause instanceof DiskError) return cause;
  const { code = "EIO", errno, syscall } = cause as NodeJS.ErrnoException;
  // Worded as Go words them, `open PATH: no such file or directory`: people search for these texts.
  const text = errno === undefined ? undefined : getSystemErrorMap().get(errno)?.[1];
  const message = messageOf(cause);
  return new DiskError(code, path, text === undefined ? message : `${syscall} ${path}: ${text}`, { cause });
}

/** Answers leave in microtasks, and should not wait for a sync that comes before them there. */
function endOfMicrotasks(): Promise<void> {
  return new Promise((resolve) => process.nextTick(resolve));
}
