/** An open file of the real file system. */
import * as fs from "node:fs";
import { promisify } from "node:util";
import { DiskError, type DiskFile, type DurableWrite, type WriteTimes } from "../disk.ts";
import type { Logger } from "../logger.ts";
import { writeThenSync } from "../write-then-sync.ts";
import { blocking, diskError, inPool } from "./disk-calls.ts";
import { tryFlock } from "./flock.ts";
import { syncThread, type SystemFailure } from "./sync-thread.ts";

const close = promisify(fs.close);
const fdatasync = promisify(fs.fdatasync);
const fsync = promisify(fs.fsync);
const ftruncate = promisify(fs.ftruncate);
const read = promisify(fs.read);
const writev = promisify(fs.writev);

export class NodeFile implements DiskFile {
  readonly path: string;
  readonly #number: number;
  readonly #log: Logger;
  readonly #usesThread: boolean;
  #isOpen = true;

  constructor(path: string, descriptor: number, log: Logger, usesThread: boolean) {
    this.path = path;
    this.#number = descriptor;
    this.#log = log;
    this.#usesThread = usesThread;
  }

  size(): number {
    return blocking(this.path, () => fs.fstatSync(this.#descriptor).size);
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
    return inPool(this.path, async () => {
      let count = 0;
      while (count < target.length) {
        const { bytesRead } = await read(this.#descriptor, target, count, target.length - count, position + count);
        if (bytesRead === 0) break;
        count += bytesRead;
      }
      return count;
    });
  }

  write(source: Uint8Array, position: number): Promise<void> {
    return this.writeMany([source], position);
  }

  writeMany(sources: readonly Uint8Array[], position: number): Promise<void> {
    return inPool(this.path, async () => {
      // A write can be short, after a signal or on a nearly full disk.
      for (let rest = sources, offset = position; rest.length > 0;) {
        const { bytesWritten } = await writev(this.#descriptor, rest, offset);
        rest = dropFirst(rest, bytesWritten);
        offset += bytesWritten;
      }
    });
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

  tryLock(): boolean {
    return tryFlock({ path: this.path, descriptor: this.#descriptor, log: this.#log });
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    blocking(this.path, () => fs.closeSync(this.#number));
  }

  async closeAsync(): Promise<void> {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    try {
      await inPool(this.path, () => close(this.#number));
    } catch (error) {
      this.#log.warn("failed to close a file", { path: this.path, error });
    }
  }

  /** A call that was queued when the file closed must not reach the next file with the same number. */
  get #descriptor(): number {
    if (!this.#isOpen) throw new DiskError("EBADF", this.path, `${this.path}: file already closed`);
    return this.#number;
  }

  readonly #toError = ({ message, ...fields }: SystemFailure): Error =>
    diskError(this.path, Object.assign(new Error(message), fields));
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
