// Shared by `npm start` and `npm test`: installs if the lock file changed, and builds if a source changed.
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, statSync } from "node:fs";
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

function newestUnder(folder) {
  let newest = 0;
  for (const entry of readdirSync(folder, { withFileTypes: true, recursive: true })) {
    if (entry.isFile()) newest = Math.max(newest, modifiedAt(join(entry.parentPath ?? entry.path, entry.name)));
  }
  return newest;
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

/** Builds dist/ unless it is already newer than every source. */
export function build() {
  const built = modifiedAt(join(root, "dist", ".built"));
  const sources = Math.max(
    newestUnder(join(root, "src")),
    newestUnder(join(root, "scripts", "sbom")),
    modifiedAt(join(root, "package.json")),
    modifiedAt(join(root, "package-lock.json")),
    ...["build.mjs", "bundle-options.mjs", "bundle-libraries.mjs", "bundle-tools.mjs"].map((script) =>
      modifiedAt(join(root, "scripts", script)),
    ),
    modifiedAt(join(root, "tsconfig.build.json")),
  );
  if (built > sources) return;
  run(process.execPath, [join(root, "scripts", "build.mjs")]);
}
