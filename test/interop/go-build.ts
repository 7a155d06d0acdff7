/** Builds the small Go programs that stand beside these tests. */
import { execFileSync, spawnSync } from "node:child_process";
import { join } from "node:path";

export const hasGo = spawnSync("go", ["version"]).status === 0;

/** With empty caches a build fetches modules and compiles Go's own library, beside other tests. */
export const buildMs = 600_000;

/** `source` is a folder below this one. Built as `scripts/fetch-peers.mjs` builds etcd, so that what it compiled is used again. */
export function buildGo(source: string, output: string): void {
  execFileSync("go", ["build", "-trimpath", "-buildvcs=false", "-o", output, "."], {
    cwd: join(import.meta.dirname, source),
    env: { ...process.env, CGO_ENABLED: "0" },
    timeout: buildMs,
  });
}
