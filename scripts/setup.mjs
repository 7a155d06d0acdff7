// Shared by `npm start` and `npm test`: installs if the lock file changed, and builds if a source changed.
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";

export const root = dirname(dirname(fileURLToPath(import.meta.url)));

/** Runs a command with inherited output and ends this process with its exit code when it fails. */
export function run(command, args, options = {}) {
  const result = spawnSync(command, args, { cwd: root, stdio: "inherit", ...options });
  if (result.error) throw result.error;
  if (result.status !== 0) process.exit(result.status ?? 1);
}

function modifiedAt(path) {
  return existsSync(path) ? statSync(path).mtimeMs : 0;
}

/** Identifies what dist/ is built from. Modification times would miss a deleted file, or one that was restored from a copy. */
export function sourcesDigest() {
  const under = (folder) => readdirSync(join(root, folder), { recursive: true }).map((name) => join(folder, name));
  const paths = [
    ...under("src").filter((path) => !path.endsWith(".test.ts")),
    ...under("scripts/sbom"),
    ...["build", "bundle-options", "bundle-libraries", "bundle-tools"].map((name) => `scripts/${name}.mjs`),
    ...["package", "package-lock", "tsconfig", "tsconfig.build"].map((name) => `${name}.json`),
  ];
  const digest = createHash("sha256");
  for (const path of paths.sort()) {
    if (statSync(join(root, path), { throwIfNoEntry: false })?.isFile())
      digest.update(`\0${path}\0`).update(readFileSync(join(root, path)));
  }
  return digest.digest("hex");
}

export function hasBuildTools() {
  return existsSync(join(root, "node_modules", "esbuild"));
}

/** Installs the locked dependencies unless node_modules is already newer than the lock file. */
export function install({ quiet = false } = {}) {
  const installed = modifiedAt(join(root, "node_modules", ".package-lock.json"));
  if (hasBuildTools() && installed >= modifiedAt(join(root, "package-lock.json"))) return;
  // An enclosing npm command passes its options on through the environment, as in `npm pack --dry-run`.
  const overrides = "--include=dev --global=false --location=project --dry-run=false";
  // On Windows npm is a batch file, which needs a shell.
  run(`npm ci --no-audit --no-fund ${overrides}`, [], {
    shell: true,
    stdio: quiet ? "ignore" : ["ignore", "ignore", "inherit"],
  });
}

/** Builds dist/ unless it was built from the current sources. */
export function build() {
  const marker = join(root, "dist", ".built");
  if (existsSync(marker) && readFileSync(marker, "utf8") === sourcesDigest()) return;
  run(process.execPath, [join(root, "scripts", "build.mjs")]);
}
