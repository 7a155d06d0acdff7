/** Global setup of the suite: installs the S3 servers and the API server unless they are present. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { isSample } from "../support/nightly-files.ts";
import { root } from "../support/process.ts";

export function setup(): void {
  const tools = ["seaweedfs", "garage", "kubernetes-server", ...(isSample ? [] : ["ceph"])];
  execFileSync("bash", [join(root, ".ci", "install-tools"), ...tools], { stdio: "inherit" });
}
