/** Gathers what `doctor` and `preflight` check: two observations of the cluster, and the local files that the user names. */
import { existsSync } from "node:fs";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { CertificateUse } from "../../../tools/diagnosis/checks/certificates.ts";
import type { Inspector, WindowOption } from "../../../tools/diagnosis/inspector.ts";
import { isRunning, type Observation } from "../../../tools/diagnosis/observation.ts";
import { readExpiry } from "../../../platform/node/certificate-expiry.ts";
import type { Context } from "../../etcdctl/connect.ts";

/** A little more than the second that the library needs between two samples. */
export const samplePauseMs = 1_100;

/** Lag, and every rate of an upstream member, is the difference between two observations. */
export async function observeTwice(inspector: Inspector, options: WindowOption): Promise<Observation> {
  const first = await inspector.observe(options);
  if (!first.members.some(isRunning)) return first;
  await sleep(samplePauseMs);
  return inspector.observe(options);
}

/** The certificates that kubeadm issues for etcd, by their use. */
const kubeadmFiles = {
  "--cert-file": "etcd/server.crt",
  "--peer-cert-file": "etcd/peer.crt",
  "health check client": "etcd/healthcheck-client.crt",
  "API server's --etcd-certfile": "apiserver-etcd-client.crt",
};

export async function ownCertificates(context: Pick<Context, "security" | "distribution">): Promise<CertificateUse[]> {
  const { security } = context;
  const files = [
    ["--cert", security?.certFile, "chain"],
    ["--cacert", security?.caFile, "authorities"],
  ] as const;
  const uses: CertificateUse[] = [];
  for (const [use, path, kind] of files) {
    const expiry = path === undefined ? undefined : await readExpiry(path, kind);
    if (expiry !== undefined) uses.push({ use, path, ...expiry });
  }
  return [...uses, ...(await nodeCertificates(context))];
}

/** No member can report these if it is down, is upstream etcd, or has no connection from the API server. */
async function nodeCertificates(context: Pick<Context, "security" | "distribution">): Promise<CertificateUse[]> {
  const { caFile = "", certFile = "" } = context.security ?? {};
  const [, directory] = /^(.*)\/etcd\/ca\.crt$/.exec(resolve(caFile)) ?? [];
  if (directory === undefined) return [];
  if (context.distribution !== "kubeadm" && !existsSync(join(directory, "../manifests/etcd.yaml"))) return [];
  const uses: CertificateUse[] = [];
  for (const [use, file] of Object.entries(kubeadmFiles)) {
    const path = join(directory, file);
    const expiry = path === resolve(certFile) ? undefined : await readExpiry(path, "chain");
    if (expiry !== undefined) uses.push({ use, path, ...expiry, note: path, isNodeFile: true });
  }
  return uses;
}
