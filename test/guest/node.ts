/** Makes the guest a Kubernetes node. The control plane and its store run on the host, because emulation cannot carry them. */
import { cpSync, writeFileSync } from "node:fs";
import { basename, join } from "node:path";
import { expect } from "vitest";
import { ServerProcess } from "../support/process.ts";
import { run, until } from "./commands.ts";
import type { Guest } from "./guest.ts";
import { built, hostAddress, images, toolPath } from "./layout.ts";

export interface Pod {
  readonly metadata: { readonly name: string; readonly uid: string; readonly deletionTimestamp?: string };
  readonly status: {
    readonly podIP?: string;
    readonly containerStatuses?: readonly {
      readonly containerID?: string;
      readonly image: string;
      readonly ready: boolean;
      readonly restartCount: number;
    }[];
  };
}

const kubernetes = (name: string): string => toolPath("kubernetes-server", `bin/${name}`);

export function isReady({ metadata, status }: Pod): boolean {
  return metadata.deletionTimestamp === undefined && status.containerStatuses?.[0].ready === true;
}

export class KubernetesNode {
  readonly #guest: Guest;
  readonly #kubeconfig: string;
  readonly #processes: ServerProcess[] = [];

  constructor(guest: Guest) {
    this.#guest = guest;
    this.#kubeconfig = join(guest.folder, "kubeconfig");
    cpSync(join(built.kubernetes, "super-admin.conf"), this.#kubeconfig);
  }

  async start(): Promise<void> {
    await Promise.all([this.#startControlPlane(), this.#loadImages()]);
    await this.#guest.run("systemctl enable --now kubelet; sync");
    await until("the node is ready", () => this.kubectl("wait node/guest --for=condition=Ready"));
  }

  /** @param command - arguments without spaces, separated by spaces. */
  kubectl(command: string, input = ""): Promise<string> {
    const env = { HOME: this.#guest.folder, KUBECONFIG: this.#kubeconfig };
    return run(kubernetes("kubectl"), command.split(" "), { env, input });
  }

  /** All pods, sorted by namespace and name. */
  async pods(): Promise<Pod[]> {
    return (JSON.parse(await this.kubectl("get --raw /api/v1/pods")) as { items: Pod[] }).items;
  }

  /** Checks that the container of a deleted pod exited with 0, which containerd logs as an event without a status. */
  async expectCleanExit({ status }: Pod): Promise<void> {
    const id = status.containerStatuses?.[0].containerID?.replace("containerd://", "");
    const events = await this.#guest.run(`journalctl -u containerd -o cat | grep 'exit event.* id:..${id}'`);
    expect(events).toContain("exited_at");
    expect(events).not.toContain("exit_status");
  }

  /** Call it before the guest stops, because the control plane writes to the guest's folder. */
  async stop(): Promise<void> {
    for (const process of this.#processes.toReversed()) await process.kill();
  }

  /** See build/images.ts. */
  async #loadImages(): Promise<void> {
    await this.#guest.run(`
      systemctl start containerd
      for name in ${Object.keys(images).join(" ")}; do
        ctr --namespace k8s.io images import /share/images/$name.tar
        mv /share/images/$name/* "$(dirname /var/lib/containerd/*overlayfs/snapshots/*/fs/is-$name)"
      done`);
  }

  async #startControlPlane(): Promise<void> {
    const store = await ServerProcess.start({ dataDir: join(this.#guest.folder, "store") });
    this.#processes.push(store);
    this.#spawn(kubernetes("kube-apiserver"), [
      `--etcd-servers=${store.endpoint}`,
      `--advertise-address=${hostAddress}`,
      "--service-cluster-ip-range=10.96.0.0/16",
      "--authorization-mode=Node,RBAC",
      "--client-ca-file=ca.crt",
      "--tls-cert-file=apiserver.crt",
      "--tls-private-key-file=apiserver.key",
      "--kubelet-preferred-address-types=InternalIP",
      "--kubelet-timeout=2m",
      "--kubelet-client-certificate=apiserver-kubelet-client.crt",
      "--kubelet-client-key=apiserver-kubelet-client.key",
      "--service-account-issuer=https://kubernetes.default.svc",
      "--service-account-key-file=sa.pub",
      "--service-account-signing-key-file=sa.key",
    ]);
    await until("the API server is ready", () => this.kubectl("get --raw /readyz"));
    const common = [`--kubeconfig=${this.#kubeconfig}`, "--leader-elect=false", "--secure-port=0"];
    this.#spawn(kubernetes("kube-scheduler"), common);
    this.#spawn(kubernetes("kube-controller-manager"), [
      ...common,
      `--flex-volume-plugin-dir=${join(this.#guest.folder, "volume-plugins")}`,
      "--node-monitor-grace-period=1h",
    ]);
    const zone = [".:53 {", "kubernetes cluster.local {", `kubeconfig ${this.#kubeconfig}`, "ttl 30", "}", "}"];
    const corefile = join(this.#guest.folder, "Corefile");
    writeFileSync(corefile, zone.join("\n"));
    this.#spawn(toolPath("coredns", "bin/coredns"), ["-conf", corefile]);
  }

  #spawn(command: string, flags: readonly string[]): void {
    const [cwd, logFile] = [join(built.kubernetes, "pki"), join(this.#guest.logs, `${basename(command)}.log`)];
    this.#processes.push(ServerProcess.spawn({ command, flags, cwd, logFile, env: {}, port: 0, peerUrl: "" }));
  }
}
