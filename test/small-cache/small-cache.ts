/** Builds member.ts, and checks that the members of a run missed the page cache. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { bundleServer } from "../support/bundle-server.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";

export class SmallCache {
  readonly #folder = temporaryFolder();
  readonly #missFile = join(this.#folder, "misses");
  readonly command = bundleServer("test/small-cache/member.ts", this.#folder);
  readonly env: Record<string, string>;

  constructor(cacheBytes: number) {
    this.env = {
      SMALL_CACHE_BYTES: String(cacheBytes),
      SMALL_CACHE_MISSES: this.#missFile,
    };
    process.once("exit", () => removeFolder(this.#folder));
    this.reset();
  }

  reset(): void {
    writeFileSync(this.#missFile, "");
  }

  /** The misses since the last reset. Commits, which read pages in any run, are not counted. */
  misses(): { readonly summary: string; readonly hasBothKinds: boolean } {
    const lines = readFileSync(this.#missFile, "utf8").split("\n");
    const [lookups, scans] = ["lookup", "scan"].map((kind) => lines.filter((line) => line === kind).length);
    return { summary: `${lookups} misses in lookups, ${scans} in scans`, hasBothKinds: lookups > 0 && scans > 0 };
  }
}
