/**
 * An exclusive lock on a directory that is released when its process exits. See docs/decisions/0004-file-lock.md.
 *
 *     Linux     flock(2), and an abstract socket for the remote script of `quorate recover` and for release 0.8.0
 *     Windows   a named pipe
 *     others    flock(2)
 */
import * as fs from "node:fs";
import { connect, createServer, type Server } from "node:net";
import { type } from "node:os";
import { promisify } from "node:util";
import { type DirectoryLock, isLockSocket } from "../disk.ts";
import { diskError, hasCode, inPool } from "./disk-calls.ts";
import { openWithFlock, tryFlock } from "./flock.ts";

const fstat = promisify(fs.fstat);
const open = promisify(fs.open);

/** The size of `sun_path` on Linux. */
const abstractNameBytes = 108;

/**
 * @returns undefined when the directory is locked.
 * @throws {DiskError}
 */
export async function tryLockDirectory(path: string): Promise<DirectoryLock | undefined> {
  const system = type();
  const descriptor = await (system === "Darwin" ? openWithFlock(path) : inPool(path, () => open(path, "r")));
  if (descriptor === undefined) return undefined;
  const lock = new NodeDirectoryLock(path, descriptor);
  try {
    if ((await lock.acquire(system)) && (await lock.isCurrent())) return lock;
  } catch (error) {
    lock.release();
    throw diskError(path, error);
  }
  lock.release();
  return undefined;
}

class NodeDirectoryLock implements DirectoryLock {
  readonly #path: string;
  /** While the directory is open, no other directory can get its inode number. */
  readonly #descriptor: number;
  #server: Server | undefined;
  #isReleased = false;

  constructor(path: string, descriptor: number) {
    this.#path = path;
    this.#descriptor = descriptor;
  }

  /** @param system - as `os.type()`. */
  async acquire(system: string): Promise<boolean> {
    if (system === "Darwin") return true;
    if (system === "Windows_NT") return this.#bind(`\\\\.\\pipe\\${await this.#name()}`);
    if (system === "Linux") {
      // Some versions of libuv pad an abstract name and others do not. All agree on a name of the full size.
      const address = `\0${await this.#name()}`.padEnd(abstractNameBytes, "-");
      // A sandbox may forbid abstract sockets, and Bun rejects this size.
      if (!(await this.#bind(address).catch(() => true)) || (await this.#hasListeningSocket())) return false;
    }
    return tryFlock(this.#path, () => this.#descriptor);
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
    this.#server?.close();
    // Last, because a new directory can then get the inode number, and with it the name.
    try {
      fs.closeSync(this.#descriptor);
    } catch {
      // The server of an earlier mount may have exited. The descriptor is closed regardless.
    }
  }

  /** The same for every path, symbolic link and bind mount that leads to the directory. */
  async #name(): Promise<string> {
    const { dev, ino } = await fstat(this.#descriptor, { bigint: true });
    return `quorate-lock-${dev.toString(16)}-${ino.toString(16)}`;
  }

  /** False when another socket has the address. */
  #bind(path: string): Promise<boolean> {
    return new Promise((resolve, reject) => {
      const server = createServer((socket) => socket.destroy());
      // This handler stays attached, because a failed accept does not affect the lock.
      server.on("error", (error) => (hasCode(error, "EADDRINUSE") ? resolve(false) : reject(error)));
      // Workers of node:cluster would otherwise share the socket.
      server.listen({ path, exclusive: true }, () => {
        this.#server = server.unref();
        resolve(true);
      });
    });
  }

  /** Without the `flock` program, this is all that another container can see of a running quorate 0.8.0. */
  async #hasListeningSocket(): Promise<boolean> {
    for (const name of (await inPool(this.#path, () => fs.promises.readdir(this.#path))).filter(isLockSocket)) {
      // The directory's own path may be too long for a socket address.
      if (await isListening(`/proc/self/fd/${this.#descriptor}/${name}`)) return true;
    }
    return false;
  }
}

function isListening(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect(path, () => {
      socket.destroy();
      resolve(true);
    });
    // Any other error, such as the full backlog of a stopped process, does not prove that the holder is dead.
    socket.on("error", (error) => resolve(!hasCode(error, "ECONNREFUSED", "ENOENT", "ENOTSOCK")));
  });
}
