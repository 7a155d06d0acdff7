/**
 * An exclusive lock on a directory that is released when its process exits. See docs/decisions/0004-file-lock.md.
 *
 *     Windows   a named pipe
 *     Linux     an abstract socket, and for other network namespaces flock(2) or, without the `flock` program, a socket file
 *     others    a socket file
 *
 * Linux avoids the socket file where it can, because programs that copy a directory by opening each entry fail on it.
 */
import * as fs from "node:fs";
import { type } from "node:os";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import { promisify } from "node:util";
import { messageOf } from "../../base/errors.ts";
import { type DirectoryLock, type DirectoryLockOptions, DiskError, isLockSocket } from "../disk.ts";
import type { Logger } from "../logger.ts";
import { diskError, inPool } from "./disk-calls.ts";
import { tryFlock } from "./flock.ts";
import { bindKernelName, SocketFiles } from "./lock-sockets.ts";

const fstat = promisify(fs.fstat);
const open = promisify(fs.open);

/** Time for a holder that uses flock to respond to a new socket file with its own. */
const RESPONSE_MS = 1_000;

/**
 * @param system - as `os.type()`.
 * @returns undefined when the directory is locked.
 * @throws {DiskError}
 */
export async function tryLockDirectory(
  path: string,
  options: DirectoryLockOptions,
  log: Logger,
  system = type(),
): Promise<DirectoryLock | undefined> {
  const lock = new NodeDirectoryLock(path, await inPool(path, () => open(path, "r")), log);
  try {
    if ((await lock.acquire(system, options)) && (await lock.isCurrent())) return lock;
  } catch (error) {
    lock.release();
    throw diskError(path, error);
  }
  lock.release();
  return undefined;
}

class NodeDirectoryLock implements DirectoryLock {
  readonly #path: string;
  readonly #log: Logger;
  /** While the directory is open, no other directory can get its inode number. */
  readonly #descriptor: number;
  readonly #sockets: SocketFiles;
  readonly #resources: { close(): unknown }[] = [];
  #isReleased = false;

  constructor(path: string, descriptor: number, log: Logger) {
    this.#path = path;
    this.#log = log;
    this.#descriptor = descriptor;
    this.#sockets = new SocketFiles(path, this.#descriptor);
  }

  async acquire(system: string, options: DirectoryLockOptions): Promise<boolean> {
    if (system === "Windows_NT") return this.#bindName(true);
    const isAcquired = await (system === "Linux" ? this.#acquireOnLinux(options) : this.#acquireSocketFile(options, 0));
    if (isAcquired && options.isReadOnly !== true) await this.#sockets.removeStale();
    return isAcquired;
  }

  /** False when the directory was replaced while it was being locked. */
  async isCurrent(): Promise<boolean> {
    // The device numbers are not compared, because stat and fstat can report different ones on Windows.
    const named = await fs.promises.stat(this.#path, { bigint: true });
    return named.ino === (await fstat(this.#descriptor, { bigint: true })).ino;
  }

  release(): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#sockets.close();
    for (const resource of this.#resources) resource.close();
    // Last, because a new directory can then get the inode number, and with it the kernel name.
    try {
      fs.closeSync(this.#descriptor);
    } catch {
      // The server of an earlier mount may have exited. The descriptor is closed regardless.
    }
  }

  async #acquireOnLinux(options: DirectoryLockOptions): Promise<boolean> {
    // A sandbox may forbid abstract sockets. The locks below suffice then.
    if (!(await this.#bindName(false).catch(() => true))) return false;
    const flock = await tryFlock(this.#path, this.#descriptor);
    if (flock === "busy") return false;
    const isShared = options.mayBeShared === true;
    if (flock === "unavailable") {
      const hasData = isShared && !(await fs.promises.readdir(this.#path)).every(isLockSocket);
      return this.#acquireSocketFile(options, hasData ? RESPONSE_MS : 0);
    }
    if (isShared) this.#respondToSocketFiles();
    return !(await this.#sockets.isContended());
  }

  async #bindName(isWindows: boolean): Promise<boolean> {
    const server = await bindKernelName(await this.#id(), isWindows);
    if (server !== undefined) this.#resources.push(server);
    return server !== undefined;
  }

  async #acquireSocketFile({ isReadOnly }: DirectoryLockOptions, waitMs: number): Promise<boolean> {
    if (await this.#sockets.isContended()) return false;
    try {
      await this.#sockets.publish();
    } catch (error) {
      // A reader may be given a read-only directory, and some file systems cannot hold sockets.
      if (this.#resources.length > 0 || isReadOnly === true) {
        if (isReadOnly !== true) this.#warnAboutContainers(error);
        return true;
      }
      throw new DiskError("ENOLCK", this.#path, `cannot lock ${this.#path}: ${messageOf(error)}`, { cause: error });
    }
    if (waitMs > 0) await delay(waitMs);
    return !(await this.#sockets.isContended());
  }

  /** A contender in another container that lacks the `flock` program can see only a socket file. */
  #respondToSocketFiles(): void {
    const warn = (error: unknown): void => this.#warnAboutContainers(error);
    let hasResponded = false;
    const respond = async (name: string): Promise<void> => {
      // The removal of a stale socket is an event too.
      const status = await fs.promises.lstat(join(this.#path, name)).catch(() => undefined);
      if (status === undefined || hasResponded || this.#isReleased) return;
      hasResponded = true;
      await this.#sockets.publish();
    };
    try {
      const watcher = fs.watch(this.#path, { persistent: false }, (_event, name) => {
        if (name !== null && isLockSocket(name)) respond(name).catch(warn);
      });
      this.#resources.push(watcher.on("error", warn));
    } catch (error) {
      warn(error);
    }
  }

  #warnAboutContainers(error: unknown): void {
    const message = "the directory lock excludes a process in another container only if both have the flock program";
    this.#log.warn(message, { path: this.#path, error });
  }

  /** The same for every path, symbolic link and bind mount that leads to the directory. */
  async #id(): Promise<string> {
    const { dev, ino } = await fstat(this.#descriptor, { bigint: true });
    return `${dev.toString(16)}-${ino.toString(16)}`;
  }
}
