/** Builds the previous release from the repository's history. */
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { root } from "../support/process.ts";

export const previousRelease = { version: "0.2.0", commit: "b2c089c6" } as const;

/** Returns the release's `bin/`. The build is cached. @throws in a shallow clone that lacks the commit. */
export function buildPreviousRelease(): string {
  const folder = join(root, "node_modules", ".cache", "releases", previousRelease.commit);
  if (!existsSync(join(folder, "dist", ".built"))) {
    rmSync(folder, { recursive: true, force: true });
    mkdirSync(folder, { recursive: true });
    execFileSync("git", ["archive", `--output=${join(folder, "source.tar")}`, previousRelease.commit], { cwd: root });
    execFileSync("tar", ["-xf", "source.tar"], { cwd: folder });
    const script = 'import { build, install } from "./scripts/setup.mjs"; install(); build();';
    execFileSync(process.execPath, ["--input-type=module", "--eval", script], { cwd: folder });
  }
  return join(folder, "bin");
}
