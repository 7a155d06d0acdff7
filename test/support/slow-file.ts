/** A file whose reads can be delayed and whose bandwidth can be limited; see `slow-file-server.ts`. */
import { type ChildProcess, execFileSync, spawn } from "node:child_process";
import { on } from "node:events";
import { existsSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";

export interface SlowFileSettings {
  /** The delay of every read. */
  readonly readMs?: number;
  /** The delay of the next read only. */
  readonly nextReadMs?: number;
  /** Opening the file drops its pages from the kernel's cache. */
  readonly dropsCache?: boolean;
  /** The bandwidth that reads and writes share; 0 for no limit. */
  readonly bytesPerSecond?: number;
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
    this.#server = spawn(process.execPath, [join(import.meta.dirname, "slow-file-server.ts"), path], {
      stdio: ["ignore", "inherit", "inherit", "ipc"],
    });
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

  /** Later operations on the open file fail. */
  unmount(): void {
    this.#server.kill("SIGKILL");
    execFileSync("umount", ["--lazy", "--no-canonicalize", this.#path]);
  }

  async #done(): Promise<void> {
    for await (const [message] of on(this.#server, "message", { signal: AbortSignal.timeout(30_000) })) {
      if (message === "done") return;
    }
  }
}
