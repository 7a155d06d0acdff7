/** A value that is loaded from files, and loaded again when they change. */
import type { BigIntStats } from "node:fs";
import { stat } from "node:fs/promises";
import type { FileLane } from "./file-lane.ts";

/** By path. A file that is missing or inaccessible has no entry. */
export type FileStats = ReadonlyMap<string, BigIntStats>;

export class ReloadedFiles<Value> {
  /** Why the files could not be loaded at the last check. */
  error: Error | undefined;
  readonly #lane: FileLane;
  readonly #paths: readonly string[];
  readonly #load: (stats: FileStats) => Promise<Value>;
  #loaded: { readonly value: Value; readonly stamp: string } | undefined;
  #lastCheck: Promise<void> = Promise.resolve();
  /** A check that has not started. It serves every caller that arrives until then. */
  #nextCheck: Promise<void> | undefined;

  /** @param load - reads the files through `lane`. */
  constructor(lane: FileLane, paths: readonly string[], load: (stats: FileStats) => Promise<Value>) {
    this.#lane = lane;
    this.#paths = paths;
    this.#load = load;
  }

  /**
   * Reflects every change made before the call. If the files cannot be loaded or their volume is stalled, returns the previous
   * value. Without a previous value it waits for the volume, and rejects with the error of `load`.
   */
  async current(): Promise<Value> {
    const check = (this.#nextCheck ??= this.#lastCheck = this.#lastCheck.then(() => this.#check()));
    await (this.#loaded === undefined ? check : this.#lane.unlessStalled(check));
    if (this.#loaded === undefined) throw this.error!;
    return this.#loaded.value;
  }

  async #check(): Promise<void> {
    this.#nextCheck = undefined;
    // Before reading, so that the next check detects a concurrent change.
    const stats = await this.#lane.run(() => statAll(this.#paths));
    const stamp = [...stats].map(([path, { ino, size, mtimeNs }]) => `${path} ${ino} ${size} ${mtimeNs}`).join();
    try {
      if (stamp !== this.#loaded?.stamp) this.#loaded = { value: await this.#load(stats), stamp };
      this.error = undefined;
    } catch (error) {
      this.error = error as Error;
    }
  }
}

async function statAll(paths: readonly string[]): Promise<FileStats> {
  const stats = new Map<string, BigIntStats>();
  for (const path of paths) {
    const found = await stat(path, { bigint: true }).catch(() => undefined);
    if (found !== undefined) stats.set(path, found);
  }
  return stats;
}
