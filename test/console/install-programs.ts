/** Global setup of the suite: installs Chromium and upstream etcd unless they are present. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { peer, root } from "../support/process.ts";

export function setup(): void {
  execFileSync("bash", [join(root, ".ci", "install-tools"), "chromium"], { stdio: "inherit" });
  if (peer("etcd36") !== undefined) return;
  execFileSync(process.execPath, [join(root, "scripts", "fetch-peers.mjs"), "3.6"], { stdio: "inherit" });
}
