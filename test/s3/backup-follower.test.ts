/**
 * Executes docs/operations/backup-follower.md on a kubeadm node with upstream etcd. Neither a kubelet nor systemd runs: the
 * follower gets the command, variables, user, capabilities and mounts that the installed static pod or unit specifies.
 */
import { chownSync, mkdirSync, readFileSync, statSync } from "node:fs";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { Container, type Mount } from "../helm/kubelet/container.ts";
import type { Pod } from "../helm/kubelet/pod-spec.ts";
import { eventually } from "../support/eventually.ts";
import { sampleOf } from "../support/nightly-files.ts";
import { shellBlocksOf } from "../support/shell-blocks.ts";
import { KubeadmNode } from "./kubeadm-node.ts";
import { accessKeyId, type S3Server, secretAccessKey, startS3Server } from "./servers.ts";

const [configure, addPod, addUnit, checkHealth, rehearse, ...untested] = shellBlocksOf(
  "docs/operations/backup-follower.md",
);

const pki = "/etc/kubernetes/pki/etcd";
const etcdUser = 65_532;

interface Probe {
  readonly httpGet: { readonly host: string; readonly port: number; readonly path: string };
}

interface StaticPod {
  readonly spec: {
    readonly securityContext: { readonly runAsUser: number };
    readonly volumes: readonly { readonly name: string; readonly hostPath: { path: string; type: string } }[];
    readonly containers: readonly {
      readonly command: readonly string[];
      readonly env: readonly { readonly name: string; readonly value: string }[];
      readonly volumeMounts: readonly { name: string; mountPath: string; readOnly?: boolean }[];
      readonly securityContext: { readonly capabilities: { readonly add: readonly string[] } };
      readonly livenessProbe: Probe;
      readonly readinessProbe: Probe;
    }[];
  };
}

interface Service {
  readonly command: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  readonly user: number;
  readonly capabilities: readonly string[];
  readonly mounts: readonly Mount[];
  readonly probes: readonly Probe[];
}

type Run = (script: string) => Promise<string>;

let s3: S3Server;
beforeAll(async () => void (s3 = await startS3Server("SeaweedFS")));
afterAll(() => s3?.stop());

async function installPod(node: KubeadmNode, run: Run): Promise<Service> {
  // test/installation/tools.test.ts imports the image.
  await run(addPod.replace(/^ctr .*\n/, ""));
  const { spec } = parse(readFileSync(node.path("/etc/kubernetes/manifests/quorate-backup.yaml"), "utf8")) as StaticPod;
  const [container] = spec.containers;
  const mounts = container.volumeMounts.map(({ name, mountPath, readOnly }) => {
    const { path, type } = spec.volumes.find((volume) => volume.name === name)!.hostPath;
    if (type === "DirectoryOrCreate") mkdirSync(node.path(path), { recursive: true });
    expect(statSync(node.path(path)).isFile(), path).toBe(type === "File");
    return { source: node.path(path), target: mountPath, isWritable: readOnly !== true };
  });
  return {
    command: container.command,
    env: Object.fromEntries(container.env.map(({ name, value }) => [name, value])),
    user: spec.securityContext.runAsUser,
    capabilities: container.securityContext.capabilities.add,
    mounts,
    probes: [container.livenessProbe, container.readinessProbe],
  };
}

/** Follows systemd.service(5) and systemd.exec(5) for the settings that the unit uses. */
async function installUnit(node: KubeadmNode, run: Run, user: number): Promise<Service> {
  await run(`
    install -d /etc/etcd/pki
    for file in ca.crt healthcheck-client.{crt,key}; do install -m 0600 -o ${user} ${pki}/$file /etc/etcd/pki/\${file#*-}; done
    systemctl() { test "$*" = "enable --now quorate-backup"; }
    ${addUnit.replace("etcd:etcd", `${user}:${user}`)}`);
  const unit = readFileSync(node.path("/etc/systemd/system/quorate-backup.service"), "utf8");
  const values = (key: string): string[] => unit.match(new RegExp(`(?<=^${key}=).*`, "gm")) ?? [];
  const assignments = [
    ...values("Environment").flatMap((line) => (line.startsWith('"') ? line.slice(1, -1) : line.split(" "))),
    ...readFileSync(node.path(values("EnvironmentFile")[0]), "utf8")
      .trim()
      .split("\n"),
  ];
  const env = Object.fromEntries(assignments.map((line) => line.split(/=(.*)/, 2) as [string, string]));
  const command = values("ExecStart")[0]
    .split(" ")
    .flatMap((word) =>
      /^\$\w+$/.test(word)
        ? env[word.slice(1)].split(" ").filter(Boolean)
        : word.replace(/\$\{(\w+)\}/, (_, name: string) => env[name]),
    );
  expect([values("User"), values("ProtectSystem"), values("CapabilityBoundingSet")]).toEqual([
    ["etcd"],
    ["strict"],
    [""],
  ]);
  const state = `/var/lib/${values("StateDirectory")[0]}`;
  mkdirSync(node.path(state), { mode: 0o700 });
  chownSync(node.path(state), user, user);
  const mounts = ["/var/lib/etcd", "/etc/etcd", "/etc/quorate-backup", state].map((target) => ({
    source: node.path(target),
    target,
    isWritable: target === state,
  }));
  // The default port may be in use on this machine.
  return { command: [...command, "--listen=127.0.0.1:2384"], env, user, capabilities: [], mounts, probes: [] };
}

function start(node: KubeadmNode, { command, env, user, capabilities, mounts }: Service, name: string): Container {
  const securityContext = { runAsUser: user, runAsGroup: user, fsGroup: user };
  const spec = { securityContext, containers: [{ securityContext: { readOnlyRootFilesystem: true } }] };
  const bounds = ["-all", ...capabilities.map((capability) => `+${capability.toLowerCase()}`)].join();
  // Another user has no capability to drop.
  const confine = ["setpriv", "--no-new-privs", ...(user === 0 ? [`--bounding-set=${bounds}`] : [])];
  const container = new Container({
    folder: node.path(name),
    pod: { spec } as unknown as Pod,
    sandboxPid: process.pid,
    mounts,
    env: { ...env, AWS_EC2_METADATA_DISABLED: "true" },
    command: [...confine, ...command.map((word) => node.withPorts(word))],
  });
  onTestFinished(() => container.stop(0));
  return container;
}

test("every command block of the page has a test", () => expect(untested).toEqual([]));

test.each(
  sampleOf([
    { kind: "pod", owner: "root" },
    { kind: "pod", owner: "etcd" },
    { kind: "unit", owner: "etcd" },
    { kind: "unit", owner: "root" },
  ]),
)("the $kind backs up a data directory of $owner, and the rehearsal restores it", async ({ kind, owner }) => {
  const node = await KubeadmNode.create();
  onTestFinished(() => node.close());
  const run: Run = (script) => node.run(script.replaceAll("backups/production", `backups/${kind}-${owner}`));
  const user = owner === "root" ? 0 : etcdUser;
  // The member may read its certificates and its program, which belong to root.
  const asOwner = [`--reuid=${user}`, `--regid=${user}`, "--clear-groups"];
  const readsAll = ["--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"];
  await run(`chown ${user}:${user} /var/lib/etcd`);
  const startMember = () => node.startMember(["setpriv", ...asOwner, ...readsAll]);
  await startMember();
  const put = (phase: string) =>
    run(`etcdctl --endpoints https://127.0.0.1:2379 --cacert ${pki}/ca.crt --dial-timeout 20s \\
      --cert ${pki}/healthcheck-client.crt --key ${pki}/healthcheck-client.key \\
      put /registry/namespaces/default '{"apiVersion":"v1","kind":"Namespace","status":{"phase":"${phase}"}}'`);
  await put("Initial");

  await run(
    configure
      .replace("YOUR_KEY_ID", accessKeyId)
      .replace("YOUR_SECRET", `${secretAccessKey}\nendpoint_url = ${s3.endpoint}`),
  );
  const service = kind === "pod" ? await installPod(node, run) : await installUnit(node, run, user);
  let follower = start(node, service, "first");
  const healthy = () =>
    eventually("the follower is healthy", async () => expect(await run(checkHealth)).toContain('"health":"true"'), {
      pauseMs: 500,
      limitMs: 120_000,
    }).catch((cause: unknown) => Promise.reject(new Error(follower.log, { cause })));
  await healthy();
  for (const { host, port, path } of service.probes.map(({ httpGet }) => httpGet))
    expect((await fetch(node.withPorts(`http://${host}:${port}${path}`))).status, path).toBe(200);
  const touch = await follower.exec(["touch", "/var/lib/etcd/member/wal/probe"]);
  expect(touch.stderr).toContain("Read-only file system");

  if (kind === "pod") {
    expect((await follower.exec(["ls", pki])).stdout).not.toContain("ca.key");
    await node.kubeadm("certs renew etcd-healthcheck-client");
    const renewed = readFileSync(node.path(`${pki}/healthcheck-client.crt`), "utf8");
    expect((await follower.exec(["cat", `${pki}/healthcheck-client.crt`])).stdout).toBe(renewed);
  }

  // A reboot. The follower's directory persists, so it needs no further snapshot.
  await follower.stop(30);
  expect(await follower.exited, follower.log).toBe(0);
  expect(follower.log).toContain("downloading a snapshot");
  await node.stopMember();
  await startMember();
  await put("Latest");
  follower = start(node, service, "second");
  await healthy();
  await follower.stop(30);
  expect(follower.log).not.toContain("downloading a snapshot");

  const output = await run(rehearse);
  expect(output).toContain("restorable from");
  expect(output).toContain("phase: Latest");
  await expect(run(rehearse.replaceAll(/--identity-file \S+/g, ""))).rejects.toThrow("encrypted");
});
