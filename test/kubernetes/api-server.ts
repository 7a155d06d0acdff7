/** A Kubernetes API server process on quorate members, which can be killed and restarted. */
import { generateKeyPairSync } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CertificateAuthority } from "../support/certificates.ts";
import { freePorts, ServerProcess } from "../support/process.ts";
import { type Access, ApiClient } from "./api-client.ts";
import type { Members } from "./members.ts";
import { kubernetesProgram } from "./programs.ts";
import { retryUntil } from "./retry-until.ts";

const token = "administrator-of-the-test";

/** This resource has no watch cache: its watches are served by the members, so killing the API server loses no events. */
export const uncached = "leases.coordination.k8s.io";

/** The number of log lines to include in an error. */
const lastLines = 30;

type EtcdAccess = Pick<Members, "endpoints" | "authority" | "client">;

export class ApiServer {
  readonly access: Access;
  readonly client: ApiClient;
  /** The path of a kubeconfig, for programs that use client-go. */
  readonly kubeconfig: string;
  readonly #flags: readonly string[];
  #process: ServerProcess | undefined;

  private constructor(folder: string, port: number, members: EtcdAccess) {
    const authority = new CertificateAuthority(folder, "kubernetes-ca");
    const server = authority.sign("kube-apiserver", { usage: ["serverAuth"], names: ["IP:127.0.0.1"] });
    this.access = { port, authority: readFileSync(authority.cert, "utf8"), token };
    this.client = new ApiClient(this.access);
    this.kubeconfig = join(folder, "kubeconfig");
    writeFileSync(this.kubeconfig, kubeconfig(port, authority.cert));
    const tokens = join(folder, "tokens.csv");
    writeFileSync(tokens, `${token},administrator,administrator,"system:masters"\n`);
    const accounts = join(folder, "service-accounts.key");
    const { privateKey } = generateKeyPairSync("ec", { namedCurve: "prime256v1" });
    writeFileSync(accounts, privateKey.export({ type: "sec1", format: "pem" }));
    this.#flags = [
      "--bind-address=127.0.0.1",
      "--advertise-address=127.0.0.1",
      "--delete-collection-workers=10",
      // The reconciler would publish the advertised address, and a loopback address is useless to pods.
      "--endpoint-reconciler-type=none",
      `--secure-port=${port}`,
      `--tls-cert-file=${server.cert}`,
      `--tls-private-key-file=${server.key}`,
      `--token-auth-file=${tokens}`,
      "--authorization-mode=Node,RBAC",
      "--service-cluster-ip-range=10.96.0.0/16",
      "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
      `--service-account-key-file=${accounts}`,
      `--service-account-signing-key-file=${accounts}`,
      // No controller creates ServiceAccounts for the pods here.
      "--disable-admission-plugins=ServiceAccount",
      `--etcd-servers=${members.endpoints.join(",")}`,
      `--etcd-cafile=${members.authority.cert}`,
      `--etcd-certfile=${members.client.cert}`,
      `--etcd-keyfile=${members.client.key}`,
      `--watch-cache-sizes=${uncached}#0`,
    ];
  }

  static async start(folder: string, members: EtcdAccess, flags: readonly string[] = []): Promise<ApiServer> {
    const [port] = await freePorts(1);
    const server = new ApiServer(folder, port, members);
    try {
      await server.restart(flags);
    } catch (error) {
      await server.close();
      throw error;
    }
    return server;
  }

  /** The log of the current process. */
  get lines(): readonly string[] {
    return this.#process?.lines ?? [];
  }

  /** Starts the process and waits until it is ready. */
  async restart(flags: readonly string[] = []): Promise<void> {
    const command = kubernetesProgram("kube-apiserver");
    const { port } = this.access;
    const process = ServerProcess.spawn({ command, flags: [...this.#flags, ...flags], env: {}, port, peerUrl: "" });
    this.#process = process;
    const ready = retryUntil("the API server is ready", () => this.#checkReady());
    const ended = process.exit().then((code) => Promise.reject(new Error(`the API server exited with ${code}`)));
    try {
      await Promise.race([ready, ended]);
    } catch (error) {
      throw new Error(`the API server's last log lines:\n${process.lines.slice(-lastLines).join("\n")}`, {
        cause: error,
      });
    }
  }

  async #checkReady(): Promise<void> {
    const { status, text } = await this.client.call("GET", "/readyz?verbose");
    if (status !== 200) throw new Error(text);
  }

  /** `kill -9`. */
  async kill(): Promise<void> {
    await this.#process?.kill();
  }

  async close(): Promise<void> {
    this.client.close();
    await this.kill();
  }
}

/** Written as JSON, which is valid YAML. */
function kubeconfig(port: number, authority: string): string {
  const [cluster, user, name] = ["members", "administrator", "test"];
  return JSON.stringify({
    apiVersion: "v1",
    kind: "Config",
    clusters: [{ name: cluster, cluster: { server: `https://127.0.0.1:${port}`, "certificate-authority": authority } }],
    users: [{ name: user, user: { token } }],
    contexts: [{ name, context: { cluster, user } }],
    "current-context": name,
  });
}
