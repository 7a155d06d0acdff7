/**
 * npm run audit:bundled [-- OPTIONS OF NPM AUDIT]: runs `npm audit` on a temporary project whose lock file holds exactly
 * the libraries of the SBOM. In the checkout, npm cannot tell them from the build and test tools.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { readSbom } from "./document.ts";

const dependencies: Record<string, string> = {};
const packages: Record<string, object> = { "": { dependencies } };
for (const { name, version } of readSbom().components) {
  // A second version of a library needs an alias.
  const alias = name in dependencies ? `${name}-${version}` : name;
  dependencies[alias] = `npm:${name}@${version}`;
  packages[`node_modules/${alias}`] = { name, version };
}

const project = mkdtempSync(join(tmpdir(), "quorate-audit-"));
try {
  writeFileSync(join(project, "package.json"), JSON.stringify({ private: true, dependencies }));
  writeFileSync(join(project, "package-lock.json"), JSON.stringify({ lockfileVersion: 3, packages }));
  const args = ["audit", `--prefix=${project}`, ...process.argv.slice(2)];
  const { status, error } = spawnSync("npm", args, { cwd: project, stdio: "inherit" });
  if (error !== undefined) throw error;
  process.exitCode = status ?? 1;
} finally {
  rmSync(project, { recursive: true, force: true });
}
