/** Global setup of the suite: installs Chromium and upstream etcd unless they are present. */
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { delimiter, join } from "node:path";
import { externalProgram, root } from "../support/process.ts";

export function setup(): void {
  const options = { cwd: root, stdio: "inherit" } as const;
  if (findChromium() === undefined) execFileSync("bash", [".ci/install-tools", "chromium"], options);
  for (const release of ["3.6", "3.7"])
    if (externalProgram(`etcd${release.replace(".", "")}`) === undefined)
      execFileSync(process.execPath, ["scripts/fetch-peers.ts", release], options);
}

export function findChromium(): string | undefined {
  const folders = (process.env["PATH"] ?? "").split(delimiter);
  return folders.map((folder) => join(folder, "chromium")).find((path) => existsSync(path));
}
