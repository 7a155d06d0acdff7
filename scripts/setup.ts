// Shared by `npm start` and `npm test`: installs if the lock file changed, and builds if a source changed.
import { spawnSync, type SpawnSyncOptions } from "node:child_process";
import { createHash } from "node:crypto";
import { existsSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";

export const root = dirname(import.meta.dirname);

/** Runs a command with inherited output and ends this process with its exit code when it fails. */
export function run(command: string, args: readonly string[], options: SpawnSyncOptions = {}): void {
  const result = spawnSync(command, args, { cwd: root, stdio: "inherit", ...options });
  if (result.error) throw result.error;
  if (result.status !== 0) process.exit(result.status ?? 1);
}

function modifiedAt(path: string): number {
  return existsSync(path) ? statSync(path).mtimeMs : 0;
}

const sourceFolders = ["src", "scripts/sbom"];
const sourceFiles = [
  ...["build", "bundle-options", "bundle-libraries", "bundle-tools"].map((name) => `scripts/${name}.ts`),
  ...["package", "package-lock", "tsconfig", "tsconfig.build"].map((name) => `${name}.json`),
];

/** Identifies what dist/ is built from. Modification times would miss a deleted file, or one that was restored from a copy. */
export function sourcesDigest(): string {
  const under = (folder: string) =>
    readdirSync(join(root, folder), { recursive: true, encoding: "utf8" }).map((name) => join(folder, name));
  const paths = [...sourceFolders.flatMap(under).filter((path) => !path.endsWith(".test.ts")), ...sourceFiles];
  const digest = createHash("sha256");
  for (const path of paths.sort()) {
    if (statSync(join(root, path), { throwIfNoEntry: false })?.isFile())
      digest.update(`\0${path}\0`).update(readFileSync(join(root, path)));
  }
  return digest.digest("hex");
}

export function hasBuildTools(): boolean {
  return existsSync(join(root, "node_modules", "esbuild"));
}

/** Installs the locked dependencies unless node_modules is already newer than the lock file. */
export function install(): void {
  const installed = modifiedAt(join(root, "node_modules", ".package-lock.json"));
  if (hasBuildTools() && installed >= modifiedAt(join(root, "package-lock.json"))) return;
  // An enclosing npm command passes its options on through the environment, as in `npm pack --dry-run`.
  const overrides = "--include=dev --global=false --location=project --dry-run=false";
  // On Windows npm is a batch file, which needs a shell.
  run(`npm ci --no-audit --no-fund ${overrides}`, [], {
    shell: true,
    stdio: ["ignore", "ignore", "inherit"],
  });
}

/** Whether this is the temporary copy in which npm builds a git URL. */
export const isNpmClone = /[\\/]_cacache[\\/]tmp[\\/]git-clone[^\\/]*$/.test(root);

/** The commit of the current sources, followed by `-dirty` if they differ from it. */
function currentCommit(): string | undefined {
  // From GitHub and similar hosts, npm downloads the files without .git. The last line is the URL that it builds.
  if (isNpmClone) return /#([\da-f]{40,})$/.exec(process.env["_PACOTE_NO_PREPARE_"] ?? "")?.[1];
  const git = (...args: string[]) => {
    // Without --git-dir, git would find a repository that merely contains this folder.
    const options = ["--git-dir=.git", "--work-tree=.", "--no-optional-locks"];
    const { status, stdout } = spawnSync("git", [...options, ...args], { cwd: root, encoding: "utf8" });
    return status === 0 ? stdout.trim() : undefined;
  };
  const commit = git("rev-parse", "--verify", "HEAD");
  if (commit === undefined) return undefined;
  const paths = ["bin", ...sourceFolders, ...sourceFiles, ":(exclude)*.test.ts"];
  return git("status", "--porcelain", "--untracked-files=all", "--", ...paths) === "" ? commit : `${commit}-dirty`;
}

/** src/cli/etcd/build-commit.ts reads this file. */
export const commitPath = join(root, "dist", "tools", "commit.txt");

function contentOf(path: string): string | undefined {
  return existsSync(path) ? readFileSync(path, "utf8") : undefined;
}

function isBuilt(): boolean {
  return contentOf(join(root, "dist", ".built")) === sourcesDigest();
}

/** The commit that dist/ records, if dist/ was built from the current sources. */
export function recordedCommit(): string | undefined {
  return isBuilt() ? contentOf(commitPath)?.trim() : undefined;
}

/** Records the commit of the current sources, if it is known. Call it only if dist/ was built from them. */
export function recordCommit(): void {
  const commit = currentCommit();
  if (commit !== undefined && contentOf(commitPath) !== `${commit}\n`) writeFileSync(commitPath, `${commit}\n`);
}

/** Builds dist/ unless it was built from the current sources. A commit that changes no source only updates the record. */
export function build(): void {
  if (isBuilt()) recordCommit();
  else run(process.execPath, [join(root, "scripts", "build.ts")]);
}
