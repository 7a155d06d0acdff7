/** Installs the pinned Python packages into a cached virtual environment. */
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { cachedTool } from "../../../scripts/tool-cache.mjs";

const run = (command: string, ...args: string[]): string =>
  execFileSync(command, args, { encoding: "utf8", stdio: "pipe" });

/** @returns the interpreter. @throws without python3 and its venv module, or if the download fails. */
export function installGrpcio(): string {
  const requirements = join(import.meta.dirname, "requirements.txt");
  const interpreter = run("python3", "-c", "import sys; print(sys.executable, sys.version)");
  const installed = cachedTool("grpcio", [interpreter, readFileSync(requirements, "utf8")], (folder) => {
    run("python3", "-m", "venv", folder);
    run(
      join(folder, "bin/python"),
      "-m",
      "pip",
      "install",
      "--no-deps",
      "--only-binary=:all:",
      `--requirement=${requirements}`,
    );
  });
  return join(installed, "bin/python");
}
