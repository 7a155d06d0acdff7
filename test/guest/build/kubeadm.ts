/** Lets kubeadm write the certificates, the kubeconfig files and upstream etcd's static pod. */
import { cpSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import { run } from "../commands.ts";
import { built, guestAddress, hostAddress, images, toolPath } from "../layout.ts";

const kubeadm = toolPath("kubeadm", "bin/kubeadm");
const apiVersion = "kubeadm.k8s.io/v1beta4";

/** @param tree - the guest's root directory. The static pod is left in /share/etcd.yaml, where the kubelet ignores it. */
export async function runKubeadm(tree: string): Promise<void> {
  const [imageRepository, imageTag] = images.upstream.split("/etcd:");
  const documents = [
    {
      apiVersion,
      kind: "InitConfiguration",
      localAPIEndpoint: { advertiseAddress: guestAddress },
      nodeRegistration: { name: "guest", criSocket: "unix:///unused.sock" },
    },
    {
      apiVersion,
      kind: "ClusterConfiguration",
      kubernetesVersion: await run(kubeadm, ["version", "--output=short"]),
      controlPlaneEndpoint: `${hostAddress}:6443`,
      encryptionAlgorithm: "ECDSA-P256",
      etcd: { local: { imageRepository, imageTag } },
    },
  ];
  writeFileSync(join(tree, "share", "kubeadm.yaml"), documents.map((document) => stringify(document)).join("---\n"));
  for (const phase of ["certs all", "kubeconfig super-admin", "kubeconfig kubelet", "etcd local"]) {
    const flags = [`--rootfs=${tree}`, "--config=/share/kubeadm.yaml"];
    await run("unshare", ["--net", kubeadm, "init", "phase", ...phase.split(" "), ...flags]);
  }
  const folder = join(tree, "etc", "kubernetes");
  renameSync(join(folder, "manifests", "etcd.yaml"), join(tree, "share", "etcd.yaml"));
  // kubeadm points the kubelet at its own node's API server.
  const kubeconfig = join(folder, "kubelet.conf");
  writeFileSync(kubeconfig, readFileSync(kubeconfig, "utf8").replace(`${guestAddress}:6443`, `${hostAddress}:6443`));
  cpSync(folder, built.kubernetes, { recursive: true });
}
