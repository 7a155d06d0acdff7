/** Three quorate members with client and peer TLS, and certificates like kubeadm's. */
import { writeFileSync } from "node:fs";
import { Agent } from "node:https";
import { join } from "node:path";
import { CertificateAuthority, type Pair } from "../support/certificates.ts";
import { freePorts, program, removeFolder, runAsync } from "../support/process.ts";
import { clientFlags, httpsRequest, mutualTlsFlags, TlsMember } from "../support/tls-member.ts";
import { retryUntil } from "./retry-until.ts";

const memberCount = 3;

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
  readonly #folder: string;
  readonly #ports: readonly number[];
  readonly #flags: readonly string[];
  readonly #env: Readonly<Record<string, string>>;
  readonly #removed = new Set<number>();
  readonly #agent = new Agent({ keepAlive: true });
  #running: TlsMember[] = [];

  private constructor(folder: string, ports: readonly number[], flags: readonly string[], env: Record<string, string>) {
    this.#env = env;
    this.#folder = folder;
    this.#ports = ports;
    this.authority = new CertificateAuthority(folder, "etcd-ca");
    const names = ["DNS:localhost", "IP:127.0.0.1"];
    const server = this.authority.sign("server", { usage: ["serverAuth", "clientAuth"], names });
    this.#flags = [...mutualTlsFlags(server, this.authority), ...flags];
    this.client = this.authority.sign("kube-apiserver-etcd-client");
  }

  /** @param flags - `{name}` in them stands for the name of each member. */
  static async start(
    folder: string,
    flags: readonly string[] = [],
    env: Record<string, string> = {},
  ): Promise<Members> {
    const members = new Members(folder, await freePorts(2 * memberCount), flags, env);
    members.#running = await Promise.all(Array.from({ length: memberCount }, (_, index) => members.#launch(index)));
    await Promise.all(members.#running.map((member) => member.ready()));
    return members;
  }

  get endpoints(): string[] {
    return this.#running.filter((_, index) => !this.#removed.has(index)).map(({ endpoint }) => endpoint);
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
      return this.#running.findIndex(({ endpoint }) => endpoint === found.Endpoint);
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
    return this.#running.flatMap((member) => member.lines(message));
  }

  /** Overwrites both meta pages of a stopped member's database. */
  corruptDatabase(index: number): void {
    writeFileSync(join(this.#running[index].dataDir, "member", "snap", "db"), Buffer.alloc(8192, 0xee), { flag: "r+" });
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
    const { dataDir, name, initialCluster, peerPort } = this.#running[index];
    removeFolder(dataDir);
    return [
      `--data-dir=${dataDir}`,
      `--name=${name}`,
      `--initial-cluster=${initialCluster}`,
      `--initial-advertise-peer-urls=https://127.0.0.1:${peerPort}`,
    ];
  }

  /** Restarts a stopped member on its data directory. */
  async restart(index: number): Promise<void> {
    this.#running[index] = await this.#launch(index);
    await this.#running[index].ready();
  }

  async stop(): Promise<void> {
    this.#agent.destroy();
    await Promise.all(this.#running.map((member) => member.kill()));
  }

  #launch(index: number): Promise<TlsMember> {
    const portsOf = (index: number): [number, number] => [this.#ports[2 * index], this.#ports[2 * index + 1]];
    const all = Array.from({ length: memberCount }, (_, index) => `m${index}=https://127.0.0.1:${portsOf(index)[1]}`);
    return TlsMember.launch({
      folder: this.#folder,
      name: `m${index}`,
      ports: portsOf(index),
      peerScheme: "https",
      initialCluster: all.join(","),
      flags: this.#flags.map((flag) => flag.replace("{name}", `m${index}`)),
      env: this.#env,
    });
  }
}
