/** Global setup of the suite: installs the API server, the controller manager and kubectl unless they are present. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { root } from "../support/process.ts";

export function setup(): void {
  execFileSync("bash", [join(root, ".ci", "install-tools"), "kubernetes-server"], { stdio: "inherit" });
}
