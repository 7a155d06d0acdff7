/** The addresses, files and image names that the build of the guest and its tests share. */
import { join } from "node:path";

export const checkout = join(import.meta.dirname, "..", "..");

/** The files in build/etc repeat these. */
export const [hostAddress, guestAddress, podSubnet] = ["192.168.0.1", "192.168.0.10", "10.244.0.0/24"];

export const images = {
  pause: "registry.example.com/pause:1",
  upstream: "registry.example.com/upstream/etcd:3.6.0-0",
  quorate: "registry.example.com/quorate/etcd:test",
} as const;

export const buildFolder = join(checkout, ".cache", "guest", "build");
export const logFolder = join(checkout, ".cache", "guest", "logs");

export const built = {
  disk: join(buildFolder, "disk"),
  sshKey: join(buildFolder, "key"),
  /** The unpacked release archive. */
  archive: join(buildFolder, "archive"),
  /** The unpacked archive of `npm run package -- --tools`. */
  tools: join(buildFolder, "tools"),
  /** A copy of the guest's /etc/kubernetes. */
  kubernetes: join(buildFolder, "kubernetes"),
  arm64Node: join(buildFolder, "node-arm64"),
} as const;

const etcdPki = join(built.kubernetes, "pki", "etcd");

/** For a member that uses kubeadm's certificates. */
export const clientTls = {
  caFile: join(etcdPki, "ca.crt"),
  certFile: join(etcdPki, "healthcheck-client.crt"),
  keyFile: join(etcdPki, "healthcheck-client.key"),
} as const;

/** A file of an installation by .ci/install-tools. */
export function toolPath(tool: string, path: string): string {
  return join(checkout, "node_modules", ".cache", "tools", tool, path);
}
