/** A Kubernetes control plane of released programs on three members with mutual TLS. No nodes: Pods stay pending. */
import { execFile } from "node:child_process";
import { join } from "node:path";
import type { ApiClient } from "../kubernetes/api-client.ts";
import { ApiServer } from "../kubernetes/api-server.ts";
import { Members } from "../kubernetes/members.ts";
import { retryUntil } from "../kubernetes/retry-until.ts";
import { kubernetesProgram } from "../kubernetes/programs.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

export interface ControlPlaneOptions {
  /** The members' program. Default: quorate. */
  readonly etcd?: string;
  readonly memberFlags?: readonly string[];
  readonly apiServerFlags?: readonly string[];
  /** The value of `--controllers`; false starts no controller manager. Default: all. */
  readonly controllers?: false | readonly string[];
}

export class ControlPlane {
  readonly folder: string;
  readonly members: Members;
  readonly apiServer: ApiServer;
  readonly api: ApiClient;
  readonly #controllers: readonly string[];
  #controllerManager: ServerProcess | undefined;

  private constructor(folder: string, members: Members, apiServer: ApiServer, controllers: readonly string[]) {
    this.folder = folder;
    this.members = members;
    this.apiServer = apiServer;
    this.api = apiServer.client;
    this.#controllers = controllers;
  }

  static async start({
    etcd,
    memberFlags,
    apiServerFlags,
    controllers,
  }: ControlPlaneOptions = {}): Promise<ControlPlane> {
    const folder = temporaryFolder();
    let members: Members | undefined;
    let plane: ControlPlane | undefined;
    try {
      members = await Members.start(folder, memberFlags, {}, 3, etcd);
      const apiServer = await ApiServer.start(folder, members, apiServerFlags);
      plane = new ControlPlane(folder, members, apiServer, controllers || ["*"]);
      await retryUntil("the default namespace exists", () => apiServer.client.do("GET", "/api/v1/namespaces/default"));
      if (controllers !== false) await plane.startControllers();
      return plane;
    } catch (error) {
      await (plane ?? members)?.stop();
      removeFolder(folder);
      throw error;
    }
  }

  /** The log of the running controller manager. */
  get controllerLog(): readonly string[] {
    return this.#controllerManager?.lines ?? [];
  }

  /** Starts the controller manager and waits for its first controller. */
  async startControllers(): Promise<void> {
    const flags = [
      `--kubeconfig=${this.apiServer.kubeconfig}`,
      `--controllers=${this.#controllers.join(",")}`,
      `--flex-volume-plugin-dir=${join(this.folder, "volume-plugins")}`,
      "--secure-port=0",
      "--leader-elect=false",
      "--kube-api-qps=200",
      "--kube-api-burst=400",
    ];
    const command = kubernetesProgram("kube-controller-manager");
    const manager = ServerProcess.spawn({ command, flags, env: {}, port: 0, peerUrl: "" });
    this.#controllerManager = manager;
    let hasExited = false;
    void manager.exit().then(() => (hasExited = true));
    const isReady = (): boolean => manager.lines.some((line) => line.includes("Caches are synced"));
    await retryUntil("the controller manager runs", () => hasExited || isReady());
    if (hasExited) throw new Error(`the controller manager exited:\n${manager.lines.slice(-30).join("\n")}`);
  }

  async stopControllers(): Promise<void> {
    await this.#controllerManager?.kill();
    this.#controllerManager = undefined;
  }

  /** @returns the standard output. @throws if kubectl fails. */
  kubectl(args: readonly string[], input = ""): Promise<string> {
    const flags = [`--kubeconfig=${this.apiServer.kubeconfig}`, `--cache-dir=${join(this.folder, "kubectl-cache")}`];
    const options = { env: { HOME: this.folder }, maxBuffer: 256 << 20, timeout: 300_000 };
    return new Promise((resolve, reject) => {
      const child = execFile(kubernetesProgram("kubectl"), [...flags, ...args], options, (error, stdout) =>
        error === null ? resolve(stdout) : reject(error),
      );
      child.stdin?.on("error", () => undefined).end(input);
    });
  }

  /** Stops every process and deletes the folder. */
  async stop(): Promise<void> {
    await this.stopControllers();
    await this.apiServer.close();
    await this.members.stop();
    removeFolder(this.folder);
  }
}
