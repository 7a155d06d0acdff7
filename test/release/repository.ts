/** A temporary git repository with copies of some of this one's files. */
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { removeFolder, root, runAsync, type RunResult, temporaryFolder } from "../support/process.ts";

/** The files that can state the version. */
export const versionedPaths = [
  "package.json",
  "package-lock.json",
  "README.md",
  "src/embed/version.ts",
  "deploy",
  "docs",
];

export class Repository implements Disposable {
  readonly folder = temporaryFolder();

  constructor(paths: readonly string[]) {
    for (const path of paths) cpSync(join(root, path), join(this.folder, path), { recursive: true });
    this.git("init", "--quiet");
  }

  git(...args: string[]): string {
    const identity = ["-c", "user.name=test", "-c", "user.email=test@example.com"];
    const env = { PATH: process.env["PATH"] };
    return execFileSync("git", [...identity, ...args], { cwd: this.folder, env, encoding: "utf8" }).trim();
  }

  /** Commits every file. @returns the commit. */
  commit(): string {
    this.git("add", "--all");
    this.git("commit", "--quiet", "--allow-empty", "--message=test");
    return this.git("rev-parse", "HEAD");
  }

  read(path: string): string {
    return readFileSync(join(this.folder, path), "utf8");
  }

  write(path: string, text: string): void {
    mkdirSync(dirname(join(this.folder, path)), { recursive: true });
    writeFileSync(join(this.folder, path), text);
  }

  /** Runs a file of scripts/release on this repository. @param wrapper - a command that runs its remaining arguments. */
  script(
    name: string,
    args: readonly string[],
    env: Record<string, string> = {},
    wrapper: readonly string[] = [],
  ): Promise<RunResult> {
    const [program, ...command] = [...wrapper, process.execPath, join(root, `scripts/release/${name}.ts`)];
    return runAsync(program, [...command, ...args], env, this.folder, 300_000);
  }

  [Symbol.dispose](): void {
    removeFolder(this.folder);
  }
}
