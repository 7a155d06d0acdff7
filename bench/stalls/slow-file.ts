/** A database file whose reads can be delayed; see `slow-file-server.ts`. */
import { type ChildProcess, execFileSync, fork } from "node:child_process";
import { on, once } from "node:events";
import { existsSync } from "node:fs";
import { open } from "node:fs/promises";

export interface SlowFileSettings {
  /** The delay of every read. */
  readonly readMs?: number;
  /** The delay of the next read only. */
  readonly nextReadMs?: number;
  /** Opening the file drops its pages from the kernel's cache. */
  readonly dropsCache?: boolean;
}

/** Why a file cannot be slowed on this machine; undefined if it can. */
export const slowFilesMissing: string | undefined =
  process.getuid?.() === 0 && existsSync("/dev/fuse") ? undefined : "needs root and /dev/fuse";

export class SlowFile {
  /** Whether the read that `nextReadMs` delays has started. */
  hasHung = false;
  readonly #path: string;
  readonly #server: ChildProcess;

  private constructor(path: string) {
    this.#path = path;
    this.#server = fork(new URL("stalls-slow-file.mjs", import.meta.url), [path]);
    this.#server.on("message", (message) => (this.hasHung ||= message === "hung"));
  }

  /** Call before the file is opened. */
  static async mount(path: string): Promise<SlowFile> {
    const file = new SlowFile(path);
    await file.#done();
    return file;
  }

  async set(settings: SlowFileSettings): Promise<void> {
    this.#server.send(settings);
    await this.#done();
  }

  /** Drops the cached pages, mapped or not, as the kernel does when memory is short. */
  async evict(): Promise<void> {
    await this.set({ dropsCache: true });
    await (await open(this.#path)).close();
    await this.set({ dropsCache: false });
  }

  async unmount(): Promise<void> {
    this.#server.kill("SIGKILL");
    await once(this.#server, "exit");
    execFileSync("umount", ["--lazy", "--no-canonicalize", this.#path]);
  }

  async #done(): Promise<void> {
    for await (const [message] of on(this.#server, "message", { signal: AbortSignal.timeout(30_000) })) {
      if (message === "done") return;
    }
  }
}
