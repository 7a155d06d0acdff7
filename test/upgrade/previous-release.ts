/** Builds the previous release from the repository's history. */
import { execFileSync } from "node:child_process";
import { cpSync, globSync } from "node:fs";
import { join } from "node:path";
import { cachedTool } from "../../scripts/tool-cache.mjs";
import { removeFolder, root, temporaryFolder } from "../support/process.ts";

/** Newest first. `hasLegacyMarkers`: the release writes files in `member/` that later ones ignore. */
export const releases = [
  { version: "0.8.0", commit: "19919d1e", hasChart: true, hasLegacyMarkers: false },
  { version: "0.7.0", commit: "813aeac7", hasChart: true, hasLegacyMarkers: false },
  { version: "0.6.0", commit: "2cfe350f", hasChart: true, hasLegacyMarkers: false },
  { version: "0.5.0", commit: "d45041fa", hasChart: true, hasLegacyMarkers: false },
  { version: "0.4.0", commit: "6a455489", hasChart: true, hasLegacyMarkers: false },
  { version: "0.3.0", commit: "29099ed2", hasChart: true, hasLegacyMarkers: true },
  { version: "0.2.0", commit: "b2c089c6", hasChart: false, hasLegacyMarkers: false },
];
const versions = releases.map(({ version }) => version);
const selected = releases.find(({ version }) => version === (process.env["QUORATE_UPGRADE_FROM"] ?? versions[0]));
if (selected === undefined) throw new Error(`QUORATE_UPGRADE_FROM must be one of ${versions.join(", ")}`);

export const previousRelease = selected;

/** Returns the release's `bin/`. The build is cached. @throws in a shallow clone that lacks the commit. */
export function buildPreviousRelease(): string {
  return join(cachedTool(`quorate-${previousRelease.version}`, [previousRelease.commit], buildInto), "bin");
}

function buildInto(folder: string): void {
  const cwd = temporaryFolder();
  try {
    execFileSync("git", ["archive", `--output=${join(cwd, "source.tar")}`, previousRelease.commit], { cwd: root });
    execFileSync("tar", ["-xf", "source.tar"], { cwd });
    const [setup] = globSync("scripts/setup.{mjs,ts}", { cwd });
    const script = `import { build, install } from "./${setup}"; install(); build();`;
    execFileSync(process.execPath, ["--input-type=module", "--eval", script], { cwd });
    for (const part of ["package.json", "bin", "dist"])
      cpSync(join(cwd, part), join(folder, part), { recursive: true });
  } finally {
    removeFolder(cwd);
  }
}
