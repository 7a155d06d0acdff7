/** Global setup of the suite: installs the API server and strace unless they are present. The sample needs neither. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { root } from "../support/process.ts";

export function setup(): void {
  if (process.env["QUORATE_SAMPLE"] === "1") return;
  execFileSync("bash", [join(root, ".ci", "install-tools"), "kubernetes-server", "strace"], { stdio: "inherit" });
}
