/** Global setup of the suite: installs the API server, the controller manager, kubectl and upstream etcd unless they are present. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { releasesOr } from "../interop/upstream-etcd.ts";
import { root } from "../support/process.ts";

export function setup(): void {
  execFileSync("bash", [join(root, ".ci", "install-tools"), "kubernetes-server"], { stdio: "inherit" });
  execFileSync(process.execPath, [join(root, "scripts", "fetch-peers.ts"), ...releasesOr("3.7")], {
    stdio: "inherit",
  });
}
