/**
 * Reads the endpoint and certificates of etcd from the files of a Kubernetes control-plane node.
 *
 * @see kubernetes cmd/kubeadm/app/phases/etcd/local.go; k3s pkg/etcd/etcd.go and pkg/daemons/control/deps, which RKE2 shares
 */
import { closeSync, constants, openSync, readdirSync } from "node:fs";
import { dirname, join } from "node:path/posix";
import { parse } from "yaml";
import { messageOf } from "../../../base/errors.ts";
import { readExpiry } from "../../../platform/node/certificate-expiry.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { readUserText } from "../../../platform/node/user-file.ts";

/** Values of the connection flags, by name. */
export type FlagValues = Readonly<Record<string, string>>;

interface Connection {
  readonly flags: FlagValues;
  /** The likely client URLs of the other members. */
  readonly peers?: readonly string[];
}

export type NodeFiles = { readonly distribution: string } & (
  | (Connection & { readonly problem?: undefined })
  | { readonly problem: string }
);

type Pair = readonly [cert: string, key: string];

const standardEndpoint = "https://127.0.0.1:2379";

/** One entry for each distribution that has files under `root`, which is `/` except in tests. */
export async function readNodeFiles(root: string): Promise<NodeFiles[]> {
  const readers = {
    kubeadm: () => kubeadm(root),
    k3s: () => rancher(root, "k3s"),
    RKE2: () => rancher(root, "rke2"),
  };
  const found: NodeFiles[] = [];
  for (const [distribution, read] of Object.entries(readers)) {
    try {
      const connection = await read();
      if (connection !== undefined) found.push({ distribution, ...connection });
    } catch (error) {
      found.push({ distribution, problem: messageOf(error) });
    }
  }
  return found;
}

async function kubeadm(root: string): Promise<Connection | undefined> {
  const manifests = join(root, "etc/kubernetes/manifests");
  const pairsNear = (ca: string): Pair[] =>
    ["healthcheck-client", "../apiserver-etcd-client", "server"].map((name) => pairOf(dirname(ca), name));
  const etcd = readManifest(root, join(manifests, "etcd.yaml"), "etcd");
  if (etcd !== undefined) {
    const ca = etcd.path("trusted-ca-file") ?? join(root, "etc/kubernetes/pki/etcd/ca.crt");
    const endpoint = localUrl(etcd.flag("listen-client-urls"));
    const flags = await flagsFor(endpoint, ca, [...pairsNear(ca), ...etcd.pair("cert-file", "key-file")]);
    return { flags, peers: peerEndpoints(endpoint, etcd.flag("listen-peer-urls"), etcd.flag("initial-cluster")) };
  }
  // With external etcd, or while etcd's manifest has been moved away to stop it.
  const api = readManifest(root, join(manifests, "kube-apiserver.yaml"), "kube-apiserver");
  const servers = api?.flag("etcd-servers");
  if (api !== undefined && servers !== undefined) {
    return { flags: await flagsFor(servers, api.path("etcd-cafile"), api.pair("etcd-certfile", "etcd-keyfile")) };
  }
  const ca = join(root, "etc/kubernetes/pki/etcd/ca.crt");
  return exists(ca) ? { flags: await flagsFor(standardEndpoint, ca, pairsNear(ca)) } : undefined;
}

async function rancher(root: string, name: "k3s" | "rke2"): Promise<Connection | undefined> {
  const server = join(root, configuredDataDir(join(root, "etc/rancher", name)) ?? `/var/lib/rancher/${name}`, "server");
  const config = readYaml(join(server, "db/etcd/config"));
  const trusted = textAt(config, "client-transport-security", "trusted-ca-file");
  const ca = trusted === undefined ? join(server, "tls/etcd/server-ca.crt") : join(root, trusted);
  if (config === undefined && !exists(ca)) return undefined;
  const sqlite = join(server, "db/state.db");
  if (config === undefined && exists(sqlite)) throw new Error(`it stores its data in SQLite (${sqlite}), not in etcd`);
  const pairs = ["client", "server-client"].map((pair) => pairOf(join(server, "tls/etcd"), pair));
  const endpoint = localUrl(textAt(config, "listen-client-urls"));
  const peers = peerEndpoints(endpoint, textAt(config, "listen-peer-urls"), textAt(config, "initial-cluster"));
  return { flags: await flagsFor(endpoint, ca, pairs), ...(peers.length > 0 && { peers }) };
}

/**
 * Assumes that each initial member's client port is as far from its peer port as this member's. A host may have left
 * the cluster since, so this needs TLS, which verifies it.
 */
function peerEndpoints(endpoint: string, listenPeerUrls = "https://localhost:2380", initialCluster = ""): string[] {
  if (!endpoint.startsWith("https://")) return [];
  const portOf = (url: string): number => Number(/:(\d+)\/?$/.exec(url)?.[1]);
  const offset = portOf(endpoint) - portOf(localUrl(listenPeerUrls));
  const urls = initialCluster.split(",").flatMap((entry) => {
    const [, host, peerPort] = /=https:\/\/([^/]+):(\d+)\/?$/.exec(entry.trim()) ?? [];
    const port = Number(peerPort) + offset;
    return port > 0 && port <= 0xffff ? [`https://${host}:${port}`] : [];
  });
  return [...new Set(urls)].filter((url) => url !== endpoint);
}

/** The last `data-dir` in `config.yaml` and its drop-in files. */
function configuredDataDir(folder: string): string | undefined {
  const dropIns = join(folder, "config.yaml.d");
  const names = exists(dropIns) ? readdirSync(dropIns).filter((name) => /\.ya?ml$/i.test(name)) : [];
  const files = [join(folder, "config.yaml"), ...names.sort().map((name) => join(dropIns, name))];
  return files.flatMap((file) => textAt(readYaml(file), "data-dir") ?? []).at(-1);
}

function pairOf(folder: string, name: string): Pair {
  return [join(folder, `${name}.crt`), join(folder, `${name}.key`)];
}

/** Takes the first readable pair that has not expired, or else the first readable one. */
async function flagsFor(endpoints: string, ca: string | undefined, pairs: readonly Pair[]): Promise<FlagValues> {
  if (endpoints.startsWith("http://")) return { endpoints };
  if (ca !== undefined && !exists(ca)) throw new Error(`${ca} does not exist`);
  const tls = { endpoints, ...(ca !== undefined && { cacert: ca }) };
  let expired: FlagValues | undefined;
  let denied: Error | undefined;
  for (const [cert, key] of pairs) {
    try {
      if (!exists(cert) || !exists(key)) continue;
    } catch (error) {
      denied ??= error as Error;
      continue;
    }
    const expiry = await readExpiry(cert, "chain");
    if (expiry !== undefined && expiry.notAfter > new NodeClock().now()) return { ...tls, cert, key };
    expired ??= { ...tls, cert, key };
  }
  if (expired === undefined && denied !== undefined) throw denied;
  return expired ?? tls;
}

/** The listen URL to connect to: a loopback address if there is one. */
function localUrl(listenUrls: string | undefined): string {
  const urls = (listenUrls ?? standardEndpoint)
    .split(",")
    .map((url) => url.trim().replace(/\/\/(0\.0\.0\.0|\[::\])?:/, "//127.0.0.1:"));
  return urls.find((url) => /\/\/(127\.|\[::1\]|localhost:)/.test(url)) ?? urls[0];
}

interface Manifest {
  flag(name: string): string | undefined;
  /** A flag's value as a path on the host. */
  path(name: string): string | undefined;
  /** Empty unless both flags are set. */
  pair(certFlag: string, keyFlag: string): Pair[];
}

/** The flags of a static pod's container. */
function readManifest(root: string, file: string, containerName: string): Manifest | undefined {
  const pod = readYaml(file);
  if (pod === undefined) return undefined;
  const containers = listAt(pod, "spec", "containers");
  const container = containers.find((each) => textAt(each, "name") === containerName) ?? containers.at(0);
  const words = [...listAt(container, "command"), ...listAt(container, "args")].map(String);
  const flag = (name: string): string | undefined => {
    const values = words.flatMap((word, index) => {
      if (word === `--${name}`) return words.slice(index + 1, index + 2);
      return word.startsWith(`--${name}=`) ? [word.slice(name.length + 3)] : [];
    });
    const variable = `ETCD_${name.toUpperCase().replaceAll("-", "_")}`;
    const setting = listAt(container, "env").find((each) => textAt(each, "name") === variable);
    return values.at(-1) ?? textAt(setting, "value");
  };
  const mounts = listAt(container, "volumeMounts")
    .flatMap((mount) => {
      const volume = listAt(pod, "spec", "volumes").find((each) => textAt(each, "name") === textAt(mount, "name"));
      const [inside, outside] = [textAt(mount, "mountPath"), textAt(volume, "hostPath", "path")];
      return inside === undefined || outside === undefined ? [] : [{ inside: inside.replace(/\/$/, ""), outside }];
    })
    .sort((a, b) => b.inside.length - a.inside.length);
  const path = (name: string): string | undefined => {
    const value = flag(name);
    if (value === undefined || value === "") return undefined;
    const mount = mounts.find(({ inside }) => `${value}/`.startsWith(`${inside}/`));
    return join(root, mount === undefined ? value : join(mount.outside, value.slice(mount.inside.length)));
  };
  return {
    flag,
    path,
    pair(certFlag, keyFlag) {
      const [cert, key] = [path(certFlag), path(keyFlag)];
      return cert === undefined || key === undefined ? [] : [[cert, key]];
    },
  };
}

/** @throws {Error} that recommends sudo, if the file or its directory is not readable. */
function exists(path: string): boolean {
  try {
    closeSync(openSync(path, constants.O_RDONLY | constants.O_NONBLOCK));
    return true;
  } catch (cause) {
    const { code } = cause as NodeJS.ErrnoException;
    if (code === "ENOENT" || code === "ENOTDIR") return false;
    if (code !== "EACCES") throw cause;
    throw new Error(`cannot read ${path}: permission denied; run the command with sudo`, { cause });
  }
}

/** Undefined if the file does not exist. */
function readYaml(path: string): unknown {
  if (!exists(path)) return undefined;
  const text = readUserText(path);
  try {
    return parse(text, { uniqueKeys: false, merge: true, logLevel: "error" }) as unknown;
  } catch (cause) {
    // The following lines quote the file, which may contain a token.
    throw new Error(`${path} is not valid YAML: ${messageOf(cause).replace(/:?\n.*/s, "")}`, { cause });
  }
}

function valueAt(value: unknown, keys: readonly string[]): unknown {
  return keys.reduce((parent, key) => (parent as Record<string, unknown> | null | undefined)?.[key], value);
}

function textAt(value: unknown, ...keys: string[]): string | undefined {
  const found = valueAt(value, keys);
  return typeof found === "string" ? found : undefined;
}

function listAt(value: unknown, ...keys: string[]): unknown[] {
  const found = valueAt(value, keys);
  return Array.isArray(found) ? found : [];
}
