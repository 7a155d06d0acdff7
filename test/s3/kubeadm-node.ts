/** A folder that stands for a control-plane node, with kubeadm's certificates and an upstream member that runs kubeadm's command. */
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { parse, stringify } from "yaml";
import { requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import {
  freePorts,
  program,
  removeFolder,
  root,
  runAsync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const tools = join(root, "node_modules/.cache/tools");
const kubeadm = join(tools, "kubeadm/bin/kubeadm");
const nodeAddress = "192.168.0.10";
/** The member's client, peer and metrics ports, and a backup follower's. */
const standardPorts = [2379, 2380, 2381, 2384];

export class KubeadmNode {
  readonly folder = temporaryFolder();
  readonly #ports: readonly number[];
  #member: ServerProcess | undefined;

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  static async create(): Promise<KubeadmNode> {
    const node = new KubeadmNode(await freePorts(standardPorts.length));
    for (const path of ["/root", "/etc/default", "/etc/systemd/system"])
      mkdirSync(node.path(path), { recursive: true });
    const apiVersion = "kubeadm.k8s.io/v1beta4";
    const documents = [
      {
        apiVersion,
        kind: "InitConfiguration",
        localAPIEndpoint: { advertiseAddress: nodeAddress },
        nodeRegistration: { name: "node", criSocket: "unix:///unused.sock" },
      },
      {
        apiVersion,
        kind: "ClusterConfiguration",
        kubernetesVersion: (await runAsync(kubeadm, ["version", "--output=short"])).stdout.trim(),
        encryptionAlgorithm: "ECDSA-P256",
      },
    ];
    writeFileSync(node.path("/kubeadm.yaml"), documents.map((document) => stringify(document)).join("---\n"));
    for (const name of ["ca", "server", "peer", "healthcheck-client"])
      await node.kubeadm(`init phase certs etcd-${name}`);
    await node.kubeadm("init phase etcd local");
    return node;
  }

  path(onNode: string): string {
    return join(this.folder, onNode);
  }

  /** Replaces the standard ports with this node's. */
  withPorts(text: string): string {
    return text.replace(/\b23(79|8[014])\b/g, (port) => String(this.#ports[standardPorts.indexOf(Number(port))]));
  }

  async kubeadm(command: string): Promise<void> {
    const flags = [`--rootfs=${this.folder}`, "--config=/kubeadm.yaml"];
    const { code, stderr } = await runAsync("unshare", ["--net", kubeadm, ...command.split(" "), ...flags]);
    expect(code, stderr).toBe(0);
  }

  /** Runs a script whose paths and ports are the node's. @returns its output. */
  async run(script: string): Promise<string> {
    const local = this.withPorts(script)
      .replace(/(?<=(?:\s|>|export \w+=))\/(etc|root|var)\//g, `${this.folder}/$1/`)
      .replaceAll("/opt/quorate", root);
    const PATH = [join(program("quorate"), ".."), join(tools, "age/bin"), process.env["PATH"]].join(":");
    const env = { PATH, HOME: this.path("/root"), AWS_EC2_METADATA_DISABLED: "true" };
    const { code, stdout, stderr } = await runAsync("bash", ["-ec", local], env);
    expect(code, `${local}\n${stdout}${stderr}`).toBe(0);
    return stdout;
  }

  /** @param wrapper - a command line that runs the member. */
  async startMember(wrapper: readonly string[] = []): Promise<void> {
    const { spec } = parse(readFileSync(this.path("/etc/kubernetes/manifests/etcd.yaml"), "utf8")) as {
      spec: { containers: { command: string[] }[] };
    };
    const own = spec.containers[0].command.slice(1).map((flag) =>
      this.withPorts(flag)
        .replace(/,https:.*/, "")
        .replace(nodeAddress, "127.0.0.1")
        .replace("=/", `=${this.folder}/`),
    );
    const [command, ...flags] = [...wrapper, requireUpstreamEtcd("3.6").etcd, ...own];
    this.#member = ServerProcess.spawn({ command, flags, env: {}, port: this.#ports[0], peerUrl: "" });
    await this.#member.ready();
  }

  async stopMember(): Promise<void> {
    await this.#member?.kill();
  }

  async close(): Promise<void> {
    await this.stopMember();
    removeFolder(this.folder);
  }
}
