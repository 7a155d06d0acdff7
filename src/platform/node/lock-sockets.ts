/**
 * Listening sockets as locks. The kernel closes them when the process dies, and they need no external program.
 *
 * A kernel name (an abstract socket on Linux, a named pipe on Windows) can be bound once. A socket file outlives its process,
 * so each contender binds a name of its own and then connects to the others: of two contenders, at least one sees the other.
 */
import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { connect, createServer, type ListenOptions, type Server } from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { isLockSocket, lockSocketName } from "../disk.ts";
import { hasCode } from "./disk-calls.ts";

/** The size of `sun_path` on Linux. */
const ABSTRACT_NAME_BYTES = 108;
/** `sun_path` has 104 bytes on macOS, and libuv 1.46 silently truncates a longer path. */
const PATH_BYTES_MAX = 103;

/** @returns undefined when another socket has the name. */
export async function bindKernelName(id: string, isWindows: boolean): Promise<Server | undefined> {
  const name = `quorate-lock-${id}`;
  // Some versions of libuv pad an abstract name and others do not. All agree on a name of the full size.
  const path = isWindows ? `\\\\.\\pipe\\${name}` : `\0${name}`.padEnd(ABSTRACT_NAME_BYTES, "-");
  try {
    return await listen({ path });
  } catch (error) {
    if (hasCode(error, "EADDRINUSE")) return undefined;
    throw error;
  }
}

function listen(options: ListenOptions): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer((socket) => socket.destroy());
    // This handler stays attached, because a failed accept does not affect the lock.
    server.on("error", reject);
    // Workers of node:cluster would otherwise share the socket.
    server.listen({ ...options, exclusive: true }, () => resolve(server.unref()));
  });
}

/** The socket files in one directory. */
export class SocketFiles {
  readonly #directory: string;
  readonly #descriptor: number;
  readonly #ownName = lockSocketName(randomBytes(6).toString("hex"));
  #server: Server | undefined;
  #isClosed = false;

  /** @param descriptor - the open directory; borrowed until {@link close}. */
  constructor(directory: string, descriptor: number) {
    this.#directory = resolve(directory);
    this.#descriptor = descriptor;
  }

  /** Creates this process's socket. Any user who can enter the directory can connect to it. */
  async publish(): Promise<void> {
    const server = await this.#withShortPath(this.#ownName, (path) => listen({ path, writableAll: true }));
    this.#server = server;
    if (this.#isClosed) this.close();
  }

  /** Whether another process listens here, or has removed this process's socket as stale. */
  async isContended(): Promise<boolean> {
    const names = await this.#names();
    for (const name of names) if (name !== this.#ownName && (await this.#isListening(name))) return true;
    return this.#server !== undefined && !(await this.#names()).includes(this.#ownName);
  }

  /**
   * Removes the sockets of dead processes. Only the lock holder may call this, because a live socket also refuses
   * connections between bind and listen.
   */
  async removeStale(): Promise<void> {
    for (const name of await this.#names()) {
      if (name === this.#ownName || (await this.#isListening(name))) continue;
      // A stale socket in a read-only directory blocks no process.
      await fs.promises.unlink(join(this.#directory, name)).catch(() => undefined);
    }
  }

  close(): void {
    this.#isClosed = true;
    if (this.#server === undefined) return;
    this.#server.close();
    this.#server = undefined;
    try {
      // libuv unlinks the path that it bound, which may have led through a temporary link.
      fs.unlinkSync(join(this.#directory, this.#ownName));
    } catch {
      // It was already removed, or the next holder removes it.
    }
  }

  async #names(): Promise<string[]> {
    return (await fs.promises.readdir(this.#directory)).filter(isLockSocket);
  }

  #isListening(name: string): Promise<boolean> {
    return this.#withShortPath(
      name,
      (path) =>
        new Promise((resolve) => {
          const socket = connect(path, () => {
            socket.destroy();
            resolve(true);
          });
          // Any other error, such as the full backlog of a stopped process, does not prove that the holder is dead.
          socket.on("error", (error) => resolve(!hasCode(error, "ECONNREFUSED", "ENOENT", "ENOTSOCK")));
        }),
    );
  }

  async #withShortPath<T>(name: string, use: (path: string) => Promise<T>): Promise<T> {
    const fits = (directory: string): boolean => Buffer.byteLength(join(directory, name)) <= PATH_BYTES_MAX;
    if (fits(this.#directory)) return use(join(this.#directory, name));
    const alias = `/proc/self/fd/${this.#descriptor}`;
    if (fs.existsSync(alias)) return use(join(alias, name));
    const linkName = `quorate-${randomBytes(6).toString("hex")}`;
    const link = join(fits(join(tmpdir(), linkName)) ? tmpdir() : "/tmp", linkName);
    await fs.promises.symlink(this.#directory, link);
    try {
      return await use(join(link, name));
    } finally {
      await fs.promises.unlink(link);
    }
  }
}
