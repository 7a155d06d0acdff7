/**
 * Keeps a member and its child processes within one memory limit: on cgroup v2, Kubernetes kills all processes of a
 * container that exceeds it. A child starts only if its estimate fits, and is killed if the sum nears the limit anyway.
 */
import { readFileSync } from "node:fs";

const checkIntervalMs = 20;
/** For growth between two checks, and for the kernel's own memory. */
const marginBytes = 24 << 20;

/** A child process was not started, or was killed. That says nothing about the backup. */
export class MemoryLimitError extends Error {
  override readonly name = "MemoryLimitError";
}

export interface WatchedChild {
  readonly pid: number;
  readonly estimateBytes: number;
}

export class ChildMemory {
  readonly #limitBytes: number;
  readonly #parent: string;
  readonly #children = new Set<WatchedChild>();

  /** @param limitBytes - undefined for no limit. @param parent - names this process in an error. */
  constructor(limitBytes?: number, parent = "the member") {
    this.#parent = parent;
    this.#limitBytes = limitBytes ?? Infinity;
  }

  /** A running child counts with at least its estimate. @throws {MemoryLimitError} */
  requireFree(estimateBytes: number): void {
    if (this.#limitBytes === Infinity) return;
    const growth = [...this.#children].map((child) => Math.max(0, child.estimateBytes - anonymousBytes(child.pid)));
    const error = this.#excess(growth.reduce((sum, bytes) => sum + bytes, estimateBytes));
    if (error !== undefined) throw error;
  }

  /** @returns a function to call when the child has exited. */
  watch(child: WatchedChild, kill: (error: MemoryLimitError) => void): () => void {
    if (this.#limitBytes === Infinity) return () => undefined;
    this.#children.add(child);
    const timer = setInterval(() => {
      const error = this.#excess(0);
      if (error !== undefined) kill(error);
    }, checkIntervalMs);
    return () => {
      clearInterval(timer);
      this.#children.delete(child);
    };
  }

  #excess(additionalBytes: number): MemoryLimitError | undefined {
    // All descendants count, such as an AWS credential process. Not every kernel lists them.
    const pids = new Set([process.pid, ...[...this.#children].map(({ pid }) => pid)]);
    let usedBytes = 0;
    for (const pid of pids) {
      usedBytes += anonymousBytes(pid);
      for (const child of readProc(`${pid}/task/${pid}/children`).match(/\d+/g) ?? []) pids.add(Number(child));
    }
    const neededBytes = (usedBytes || process.memoryUsage.rss()) + additionalBytes + marginBytes;
    if (neededBytes <= this.#limitBytes) return undefined;
    const [needed, limit] = [neededBytes, this.#limitBytes].map((bytes) => Math.ceil(bytes / 2 ** 20));
    return new MemoryLimitError(
      `with a child process, ${this.#parent} needs at least ${needed} MiB, but its memory limit is ${limit} MiB`,
    );
  }
}

/** The memory that the kernel cannot reclaim; 0 after an exit, and on other systems than Linux. */
function anonymousBytes(pid: number): number {
  return 1024 * Number(/^RssAnon:\s*(\d+)/m.exec(readProc(`${pid}/status`))?.[1] ?? 0);
}

/** These files need no disk, whereas a read in the thread pool could wait for an fsync. */
function readProc(path: string): string {
  try {
    return readFileSync(`/proc/${path}`, "latin1");
  } catch {
    return "";
  }
}
