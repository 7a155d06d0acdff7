/** Describes the user's shell and machine, so that the commands in findings work when they are pasted. */
import { existsSync } from "node:fs";
import { networkInterfaces } from "node:os";
import { join, resolve } from "node:path";
import { parseEndpoint } from "../../../client/endpoint.ts";
import { type ChartPod, chartPodAt } from "../../../tools/diagnosis/chart-pods.ts";
import type { Shell, Supervisor } from "../../../tools/diagnosis/shell.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import type { ConnectionFlag, Context } from "../../etcdctl/connect.ts";
import { variableOf } from "../../etcdctl/global-flags.ts";

const unitDirectories = [
  "/etc/systemd/system",
  "/run/systemd/system",
  "/usr/lib/systemd/system",
  "/lib/systemd/system",
];

/**
 * @param mayLackVariables - the commands may be pasted into another shell. They then set the variables themselves, because a flag
 * would be rejected in a shell that has its variable.
 */
export function shellOf(context: Context, { mayLackVariables = false } = {}): Shell {
  const source = context.connectionFlags.find(({ name }) => name === "endpoints")?.source;
  const settings = context.connectionFlags.filter(({ name }) => name !== "endpoints" && name !== "password");
  const variables = settings.filter((flag) => flag.source === "variable" && mayLackVariables);
  return {
    flags: settings.filter((flag) => flag.source !== "variable").map((flag) => `--${flag.name}=${quotedValue(flag)}`),
    variables: variables.map((flag) => `${variableOf(flag.name)}=${quotedValue(flag)}`),
    endpoints: source === undefined || (source === "variable" && !mayLackVariables) ? [] : context.endpoints,
    hasEndpointsVariable: source === "variable",
    supervisor: localSupervisor(context),
    pod: ownPod(),
  };
}

/** The chart sets both variables. After `kubectl scale`, the member list may omit this pod. */
function ownPod(): ChartPod | undefined {
  const name = process.env["POD_NAME"] ?? "";
  const first = chartPodAt(process.env["ETCD_INITIAL_CLUSTER"]?.split("=").at(1));
  return first !== undefined && /^[a-z\d][a-z\d-]*$/.test(name) ? { ...first, name } : undefined;
}

/** Secrets are never printed: the command asks for the password, and takes a token from `$TOKEN`. */
function quotedValue({ name, value, source }: ConnectionFlag): string {
  if (name === "auth-jwt-token")
    return `"\${${source === "variable" ? variableOf(name) : "TOKEN"}:?set it to your token}"`;
  if (name === "user") return shellQuote(value.split(":")[0]);
  return shellQuote(["cacert", "cert", "key"].includes(name) ? resolve(value) : value);
}

function localSupervisor({ security, endpoints, distribution }: Context): Supervisor | undefined {
  const caFile = security?.caFile === undefined ? "" : resolve(security.caFile);
  const rancher = distribution?.toLowerCase() ?? rancherDistributionOf(caFile);
  if (rancher === "k3s") return { kind: "distribution", unit: "k3s" };
  if (rancher === "rke2") {
    const [, dataDir = "/var/lib/rancher/rke2"] = /^(.*)\/server\/tls\/etcd\//.exec(caFile) ?? [];
    return { kind: "distribution", unit: "rke2-server", dataDir };
  }
  const hasManifest = (directory: string): boolean => existsSync(join(directory, "manifests/etcd.yaml"));
  const [, kubeadmDirectory] = /^(.*)\/pki\/etcd\/ca\.crt$/.exec(caFile) ?? [];
  if (kubeadmDirectory !== undefined && hasManifest(kubeadmDirectory)) return { kind: "kubeadm" };
  if (!endpoints.some(isLocal)) return undefined;
  if (hasManifest("/etc/kubernetes")) return { kind: "kubeadm" };
  const directories = [...(process.env["SYSTEMD_UNIT_PATH"] ?? "").split(":"), ...unitDirectories];
  const hasUnit = directories.some((directory) => directory !== "" && existsSync(join(directory, "etcd.service")));
  if (hasUnit) return { kind: "systemd", unit: "etcd.service" };
  // The manifest has been moved away. kubeadm issues a server certificate only for an etcd that it runs.
  const isStopped =
    kubeadmDirectory !== undefined &&
    ["manifests", "pki/etcd/server.crt"].every((name) => existsSync(join(kubeadmDirectory, name)));
  return isStopped ? { kind: "kubeadm" } : undefined;
}

/** A custom data directory need not have the distribution's name, but its configuration directory does. */
function rancherDistributionOf(caFile: string): string | undefined {
  const [, dataDirName] = /([^/]*)\/server\/tls\/etcd\//.exec(caFile) ?? [];
  if (dataDirName === undefined) return undefined;
  const names = ["k3s", "rke2"];
  return names.includes(dataDirName) ? dataDirName : names.find((name) => existsSync(join("/etc/rancher", name)));
}

function isLocal(endpoint: string): boolean {
  const { address } = parseEndpoint(endpoint);
  if ("path" in address || address.host === "localhost" || address.host.startsWith("127.")) return true;
  try {
    return Object.values(networkInterfaces()).some((list) => list?.some((one) => one.address === address.host));
  } catch {
    return false; // a sandbox may forbid the netlink socket
  }
}
