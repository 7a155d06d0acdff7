/** Builds the small Go programs that these tests use. */
import { execFileSync, spawnSync } from "node:child_process";
import { join } from "node:path";

export const hasGo = spawnSync("go", ["version"]).status === 0;

/** With empty caches a build fetches modules and compiles the Go standard library, while other tests run. */
export const buildMs = 600_000;

/**
 * `source` is a subdirectory of this one. The flags match those of `scripts/fetch-peers.ts`, so that its build cache
 * is reused.
 */
export function buildGo(source: string, output: string, env: NodeJS.ProcessEnv = {}): void {
  execFileSync("go", ["build", "-trimpath", "-buildvcs=false", "-o", output, "."], {
    cwd: join(import.meta.dirname, source),
    env: { ...process.env, CGO_ENABLED: "0", ...env },
    timeout: buildMs,
  });
}
