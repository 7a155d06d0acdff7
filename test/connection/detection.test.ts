/** `quorate` finds the endpoint and certificates on a Kubernetes control-plane node, whose root is a temporary folder. */
import { chmodSync, mkdtempSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { stringify } from "yaml";
import { detectConnection } from "../../src/cli/quorate/connection/detect.ts";
import { createExplainer } from "../../src/cli/quorate/connection/explain.ts";
import { readNodeFiles } from "../../src/cli/quorate/connection/node-files.ts";
import { program } from "../../src/cli/quorate/program.ts";
import type { FlagSpec } from "../../src/cli/shared/flags.ts";
import { runInProcess } from "../support/command-line.ts";
import { freePorts, removeFolder, temporaryFolder } from "../support/process.ts";
import { TlsMember } from "../support/tls-member.ts";
import { authority, expired, issue, otherAuthority, writeFile, writePair } from "./pki.ts";

let folder: string;
let member: TlsMember;
/** The member's second client URL, without TLS. */
let plaintext: string;

beforeAll(async () => {
  folder = temporaryFolder();
  chmodSync(folder, 0o755);
  const { cert, key } = writePair(join(folder, "server"), issue());
  const [port, peerPort, plainPort] = await freePorts(3);
  plaintext = `127.0.0.1:${plainPort}`;
  const ca = writePair(join(folder, "ca"), authority).cert;
  const flags = [`--cert-file=${cert}`, `--key-file=${key}`, `--trusted-ca-file=${ca}`, "--client-cert-auth"];
  flags.push(`--listen-client-urls=https://127.0.0.1:${port},http://${plaintext}`);
  member = await TlsMember.start({ folder, ports: [port, peerPort], flags });
});

afterAll(async () => {
  await member.kill();
  removeFolder(folder);
});

/** @param files - contents by path. A certificate is written to PATH.crt and PATH.key. */
function node(files: Readonly<Record<string, string | Buffer | ReturnType<typeof issue>>>): string {
  const root = mkdtempSync(join(folder, "root-"));
  chmodSync(root, 0o755);
  for (const [path, content] of Object.entries(files)) {
    if (typeof content === "string" || Buffer.isBuffer(content)) writeFile(join(root, path), content);
    else writePair(join(root, path), content);
  }
  return root;
}

/** As on a real node, the default endpoint is the member's TLS port. */
async function quorate(root: string, args: string[], { environment = {}, initial = `127.0.0.1:${member.port}` } = {}) {
  const sharedFlags = (program.root.sharedFlags ?? []).map((spec): FlagSpec =>
    spec.type === "list" && spec.name === "endpoints" ? { ...spec, initial: [initial] } : spec,
  );
  const { exit, stdout, stderr } = await runInProcess(
    {
      ...program,
      root: { ...program.root, sharedFlags },
      connectionSupport: { detect: (invocation) => detectConnection(invocation, root), explainer: createExplainer },
    },
    args,
    { environment },
  );
  return { exit, stdout: stdout.toString(), stderr: stderr.toString().replaceAll(root, "") };
}

const read = ["get", "--prefix", "/", "-w", "json", "--dial-timeout=30s", "--command-timeout=30s"];

function pod(name: string, command: string[], mounts: Record<string, string> = {}): string {
  const volumeMounts = Object.keys(mounts).map((mountPath, at) => ({ name: `v${at}`, mountPath }));
  const volumes = Object.values(mounts).map((path, at) => ({ name: `v${at}`, hostPath: { path } }));
  return stringify({
    kind: "Pod",
    spec: { containers: [{ name, command: [name, ...command], volumeMounts }], volumes },
  });
}

const manifest = "etc/kubernetes/manifests/etcd.yaml";
const pki = "/etc/kubernetes/pki";

function kubeadm(directory = pki, mounts = {}) {
  const urls = `--listen-client-urls=https://192.0.2.1:2379,${member.endpoint}`;
  return {
    [manifest]: pod("etcd", [urls, "--trusted-ca-file", `${pki}/etcd/ca.crt`], mounts),
    [`${directory}/etcd/ca`]: authority,
    [`${directory}/etcd/healthcheck-client`]: issue(),
  };
}

function rancher(dataDir: string, ca = authority) {
  const tls = `${dataDir}/server/tls/etcd`;
  return {
    [`${dataDir}/server/db/etcd/config`]: stringify({
      "listen-client-urls": member.endpoint.replace("127.0.0.1", "0.0.0.0"),
      "client-transport-security": { "trusted-ca-file": `${tls}/server-ca.crt` },
    }),
    [`${tls}/server-ca`]: ca,
    [`${tls}/client`]: issue(),
  };
}

test.each([
  ["kubeadm", "kubeadm", () => kubeadm(), `${pki}/etcd/healthcheck-client`],
  [
    "a host path",
    "kubeadm",
    () => kubeadm("/srv/pki", { [`${pki}/etcd`]: "/srv/pki/etcd" }),
    "/srv/pki/etcd/healthcheck-client",
  ],
  [
    "a manifest in UTF-16",
    "kubeadm",
    () => ({ ...kubeadm(), [manifest]: Buffer.from(`\ufeff${kubeadm()[manifest]}`, "utf16le") }),
    `${pki}/etcd/healthcheck-client`,
  ],
  [
    "an expired certificate",
    "kubeadm",
    () => ({
      ...kubeadm(),
      [`${pki}/etcd/healthcheck-client`]: issue(expired),
      [`${pki}/apiserver-etcd-client`]: issue(),
    }),
    `${pki}/apiserver-etcd-client`,
  ],
  [
    "external etcd",
    "kubeadm",
    () => ({
      "etc/kubernetes/manifests/kube-apiserver.yaml": pod("kube-apiserver", [
        `--etcd-servers=${member.endpoint}`,
        ...["cafile=/x/ca.crt", "certfile=/x/api.crt", "keyfile=/x/api.key"].map((flag) => `--etcd-${flag}`),
      ]),
      "/x/ca": authority,
      "/x/api": issue(),
    }),
    "/x/api",
  ],
  ["k3s", "k3s", () => rancher("/var/lib/rancher/k3s"), "/var/lib/rancher/k3s/server/tls/etcd/client"],
  [
    "another data directory",
    "RKE2",
    () => ({
      ...rancher("/data"),
      "etc/rancher/rke2/config.yaml": "data-dir: /old",
      "etc/rancher/rke2/config.yaml.d/50-data.yaml": "<<: {data-dir: /data}",
    }),
    "/data/server/tls/etcd/client",
  ],
  [
    "the files of an earlier installation",
    "RKE2",
    () => ({ ...rancher("/var/lib/rancher/k3s", otherAuthority), ...rancher("/var/lib/rancher/rke2") }),
    "/var/lib/rancher/rke2/server/tls/etcd/client",
  ],
])("%s: connects, and prints the flags on stderr", async (_, distribution, files, pair) => {
  const { exit, stdout, stderr } = await quorate(node(files()), read);
  expect(stderr).toMatch(
    new RegExp(`^Using this ${distribution} node's etcd: --endpoints=${member.endpoint} --cacert=`),
  );
  expect(stderr).toContain(` --cert=${pair}.crt --key=${pair}.key\n`);
  expect(exit).toBe(0);
  expect(JSON.parse(stdout)).toMatchObject({ kvs: [] });
});

test.each([
  ["kubeadm", `${pki}/etcd/ca`, `${pki}/etcd/server`],
  ["RKE2", "/var/lib/rancher/rke2/server/tls/etcd/server-ca", "/var/lib/rancher/rke2/server/tls/etcd/server-client"],
])("%s with certificates alone has the standard endpoint", async (distribution, ca, pair) => {
  const root = node({ [ca]: authority, [pair]: issue() });
  const files = { cacert: `${root}${ca}.crt`, cert: `${root}${pair}.crt`, key: `${root}${pair}.key` };
  expect(await readNodeFiles(root)).toEqual([
    { distribution, flags: { endpoints: "https://127.0.0.1:2379", ...files } },
  ]);
});

test("a default that works, a flag and a variable each take precedence", async () => {
  const root = node(kubeadm());
  const quiet = { exit: 0, stderr: "" };
  expect(await quorate(root, read, { initial: plaintext })).toMatchObject(quiet);
  expect(await quorate(root, [...read, `--endpoints=${plaintext}`])).toMatchObject(quiet);
  expect(await quorate(root, read, { environment: { ETCDCTL_ENDPOINTS: plaintext } })).toMatchObject(quiet);
  const { exit, stderr } = await quorate(root, ["get", "k", `--cacert=${folder}/ca.crt`, "--command-timeout=1ms"]);
  expect(exit).toBe(1);
  expect(stderr).not.toContain("Using");
});

test("commands that do not connect ignore the node", async () => {
  const root = node({ [manifest]: "a: [" });
  for (const args of [["version"], ["get", "k", `--snapshot=${root}/absent`], ["backup", "verify", `${root}/absent`]]) {
    expect((await quorate(root, args)).stderr).not.toContain("kubeadm");
  }
});

test.each([
  [{ [manifest]: "token: secret\na: [" }, /kubeadm node, but \S+etcd.yaml is not valid YAML(?![^]*secret)/],
  [
    { "var/lib/rancher/k3s/server/tls/etcd/server-ca": authority, "var/lib/rancher/k3s/server/db/state.db": "" },
    /k3s node, but it stores its data in SQLite/,
  ],
])("unusable files are named: %#", async (files, message) => {
  const { exit, stderr } = await quorate(node(files), read);
  expect(stderr).toMatch(message);
  expect(exit).toBe(2);
});

test.each([
  [manifest, () => kubeadm()],
  [`${pki}/etcd/healthcheck-client.key`, () => kubeadm()],
  ["var/lib/rancher/k3s/server", () => rancher("/var/lib/rancher/k3s")],
])("an unreadable %s asks for sudo", async (path, files) => {
  const root = node(files());
  chmodSync(join(root, path), 0);
  // Permissions do not apply to root.
  const isRoot = process.geteuid?.() === 0;
  if (isRoot) process.seteuid?.(65_534);
  try {
    const { exit, stderr } = await quorate(root, read);
    expect(stderr).toMatch(new RegExp(`cannot read \\S*${path}\\S*: permission denied; run the command with sudo`));
    expect(exit).toBe(2);
  } finally {
    if (isRoot) process.seteuid?.(0);
    chmodSync(join(root, path), 0o700);
  }
});

test("a kubeadm node whose member is down uses another initial member", async () => {
  const [closed] = await freePorts(1);
  const urls = [
    `--listen-client-urls=https://127.0.0.1:${closed}`,
    `--listen-peer-urls=https://127.0.0.1:${closed - 1}`,
  ];
  const cluster = `--initial-cluster=a=https://127.0.0.1:${closed - 1},b=https://127.0.0.1:${member.port - 1}`;
  const { exit, stderr } = await quorate(node({ ...kubeadm(), [manifest]: pod("etcd", [...urls, cluster]) }), read);
  expect(stderr).toContain(`because this kubeadm node's etcd does not respond: --endpoints=${member.endpoint} `);
  expect(exit).toBe(0);
});
