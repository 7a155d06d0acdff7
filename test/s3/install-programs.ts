/** Global setup of the suite: installs the S3 servers, Kubernetes' programs, age and upstream etcd unless they are present. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { isSample } from "../support/nightly-files.ts";
import { root } from "../support/process.ts";

export function setup(): void {
  const tools = ["seaweedfs", "garage", "kubernetes-server", "kubeadm", "age", ...(isSample ? [] : ["ceph"])];
  execFileSync("bash", [join(root, ".ci", "install-tools"), ...tools], { stdio: "inherit" });
  execFileSync(process.execPath, [join(root, "scripts", "fetch-peers.ts"), "3.6"], { stdio: "inherit" });
}
