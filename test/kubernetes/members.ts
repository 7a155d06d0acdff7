/** A cluster of quorate or upstream members with client and peer TLS, and certificates like kubeadm's. */
import { mkdtempSync, writeFileSync } from "node:fs";
import { Agent } from "node:https";
import { join } from "node:path";
import { CertificateAuthority, type Pair } from "../support/certificates.ts";
import { initialClusterOf } from "../support/cluster-member.ts";
import type { ClusterTls } from "../support/cluster-tls.ts";
import { TestCluster } from "../support/cluster.ts";
import { program, removeFolder, runAsync, type ServerProcess } from "../support/process.ts";
import { clientFlags, httpsRequest } from "../support/tls-member.ts";
import { retryUntil } from "./retry-until.ts";

interface EndpointStatus {
  readonly Endpoint: string;
  readonly Status: { readonly header: { readonly member_id: number }; readonly leader?: number };
}

interface GatewayResponse {
  readonly header: { readonly member_id: string; readonly revision: string };
}

export class Members {
  readonly authority: CertificateAuthority;
  /** The API server's client certificate and key. */
  readonly client: Pair;
  readonly #cluster: TestCluster;
  readonly #flags: readonly string[];
  readonly #env: Readonly<Record<string, string>>;
  readonly #command: string | undefined;
  readonly #removed = new Set<number>();
  readonly #agent = new Agent({ keepAlive: true });
  /** The latest process of each member. */
  readonly #running: ServerProcess[] = [];

  private constructor(
    cluster: TestCluster,
    tls: ClusterTls,
    flags: readonly string[],
    env: Record<string, string>,
    command: string | undefined,
  ) {
    this.#command = command;
    this.#cluster = cluster;
    this.authority = tls.authority;
    this.client = tls.client;
    this.#flags = flags;
    this.#env = env;
  }

  /**
   * @param flags - `{name}` in them stands for the name of each member.
   * @param command - the members' program; quorate by default.
   */
  static async start(
    folder: string,
    flags: readonly string[] = [],
    env: Record<string, string> = {},
    memberCount = 3,
    command?: string,
  ): Promise<Members> {
    const authority = new CertificateAuthority(folder, "etcd-ca");
    const names = ["DNS:localhost", "IP:127.0.0.1"];
    const server = authority.sign("server", { usage: ["serverAuth", "clientAuth"], names });
    const tls = { authority, server, client: authority.sign("kube-apiserver-etcd-client") };
    const data = mkdtempSync(join(folder, "data-"));
    const cluster = await TestCluster.plan(memberCount, { folder: data, tls, nameOf: (index) => `m${index}` });
    const members = new Members(cluster, tls, flags, env, command);
    await Promise.all(cluster.members.map((_, index) => members.restart(index)));
    return members;
  }

  get endpoints(): string[] {
    return this.#cluster.members.filter((_, index) => !this.#removed.has(index)).map(({ endpoint }) => endpoint);
  }

  /** The etcdctl flags for connecting to all members. */
  get clientFlags(): string[] {
    return [`--endpoints=${this.endpoints.join(",")}`, ...clientFlags(this.authority, this.client)];
  }

  /** Waits until all members agree on a leader. @returns its index. */
  leader(): Promise<number> {
    return retryUntil("the members agree on a leader", async () => {
      const all = JSON.parse(await this.run("etcdctl", "endpoint", "status", "-w", "json")) as EndpointStatus[];
      const found = all.find(({ Status }) => Status.leader === Status.header.member_id);
      if (found === undefined || all.some(({ Status }) => Status.leader !== found.Status.leader)) {
        throw new Error("no agreed leader yet");
      }
      return this.#cluster.members.findIndex(({ endpoint }) => endpoint === found.Endpoint);
    });
  }

  /** Runs a command against all members. @returns its output. @throws if it fails. */
  async run(name: "etcdctl" | "quorate", ...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await runAsync(program(name), [
      ...args,
      ...this.clientFlags,
      "--command-timeout=30s",
      "--dial-timeout=10s",
    ]);
    if (code !== 0) throw new Error(stderr);
    return stdout;
  }

  /** A request to the JSON gateway of one member. @throws if it fails. */
  async call<T = unknown>(index: number, method: string, request: object): Promise<T & GatewayResponse> {
    const { authority, client: pair } = this;
    const { port } = this.#running[index];
    const { status, text } = await httpsRequest({
      port,
      path: `/v3/${method}`,
      authority,
      pair,
      body: JSON.stringify(request),
      agent: this.#agent,
    });
    if (status !== 200) throw new Error(text);
    return JSON.parse(text) as T & GatewayResponse;
  }

  /** The log lines with this message, from the current process of each member. */
  logged(message: string): Record<string, unknown>[] {
    return this.#running.flatMap((member) => member.logged(message));
  }

  dataDirOf(index: number): string {
    return this.#cluster.members[index].dataDir;
  }

  /** Overwrites both meta pages of a stopped member's database. */
  corruptDatabase(index: number): void {
    const { dataDir } = this.#cluster.members[index];
    writeFileSync(join(dataDir, "member", "snap", "db"), Buffer.alloc(8192, 0xee), { flag: "r+" });
  }

  /** Removes a member from the cluster and waits until it has exited. */
  async remove(index: number): Promise<void> {
    const { member_id: ID } = (await this.call(index, "maintenance/status", {})).header;
    this.#removed.add(index);
    const other = this.#running.findIndex((_, each) => !this.#removed.has(each));
    await retryUntil(`m${index} is removed`, () =>
      this.call(other, "cluster/member/remove", { ID }).catch((error: unknown) => {
        if (!String(error).includes("member not found")) throw error;
      }),
    );
    await this.#running[index].exit();
  }

  /** `kill -9`. */
  kill(index: number): Promise<void> {
    return this.#running[index].kill();
  }

  /** Deletes a stopped member's data directory. @returns the flags that restore it. */
  eraseDisk(index: number): string[] {
    const { dataDir, name, peerUrl } = this.#cluster.members[index];
    removeFolder(dataDir);
    return [
      `--data-dir=${dataDir}`,
      `--name=${name}`,
      `--initial-cluster=${initialClusterOf(this.#cluster.members)}`,
      `--initial-advertise-peer-urls=${peerUrl}`,
    ];
  }

  /** Restarts a stopped member on its data directory. */
  async restart(index: number): Promise<void> {
    const member = this.#cluster.members[index];
    const flags = this.#flags.map((flag) => flag.replace("{name}", member.name));
    this.#running[index] = this.#cluster.launch(member, { command: this.#command, flags, env: this.#env });
    await this.#running[index].ready();
  }

  async stop(): Promise<void> {
    this.#agent.destroy();
    await this.#cluster.killAll();
  }
}
