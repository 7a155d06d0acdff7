/** Installs the pinned Python packages into a cached virtual environment. */
import { execFile } from "node:child_process";
import { copyFileSync, existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { root } from "../../support/process.ts";

const run = promisify(execFile);

/** @returns the interpreter. @throws without python3 and its venv module, or if the download fails. */
export async function installGrpcio(): Promise<string> {
  const folder = join(root, "node_modules/.cache/tools/grpcio");
  const python = join(folder, "bin/python");
  const [wanted, installed] = [import.meta.dirname, folder].map((parent) => join(parent, "requirements.txt"));
  if (existsSync(python) && existsSync(installed) && readFileSync(installed).equals(readFileSync(wanted)))
    return python;
  await run("python3", ["-m", "venv", "--clear", folder]);
  await run(python, ["-m", "pip", "install", "--no-deps", "--only-binary=:all:", `--requirement=${wanted}`]);
  copyFileSync(wanted, installed);
  return python;
}
