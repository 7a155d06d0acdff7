/** Real members with mutual TLS for clients and peers, which share one `--initial-cluster`. */
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import type { Member } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { connect } from "./client.ts";
import type { LaunchOptions } from "./cluster-member.ts";
import { type ClusterTls, issueCertificates } from "./cluster-tls.ts";
import { TestCluster } from "./cluster.ts";
import { eventually } from "./eventually.ts";
import { removeFolder, type ServerProcess, temporaryFolder } from "./process.ts";

/** The initial members, and one spare. */
const slots = 4;

export class AutoJoinCluster {
  readonly folder: string;
  readonly tls: ClusterTls;
  /** The latest process of each member. */
  readonly members: (ServerProcess | undefined)[] = [];
  readonly #cluster: TestCluster;
  readonly #clients: Client[] = [];

  private constructor(cluster: TestCluster, tls: ClusterTls) {
    this.#cluster = cluster;
    this.folder = cluster.folder;
    this.tls = tls;
  }

  static async create(): Promise<AutoJoinCluster> {
    const folder = temporaryFolder();
    const tls = issueCertificates(folder, "root");
    return new AutoJoinCluster(await TestCluster.plan(slots, { folder, tls, nameOf: (index) => `m${index}` }), tls);
  }

  endpoint(index: number): string {
    return this.#cluster.members[index].endpoint;
  }

  peerUrl(index: number): string {
    return this.#cluster.members[index].peerUrl;
  }

  dataDir(index: number): string {
    return this.#cluster.members[index].dataDir;
  }

  /** Without `command`, the member is quorate with `--quorate-auto-join`. */
  launch(index: number, options: LaunchOptions = {}): ServerProcess {
    const { members } = this.#cluster;
    const flags = [...(options.command === undefined ? ["--quorate-auto-join"] : []), ...(options.flags ?? [])];
    return (this.members[index] = members[index].launch(members.slice(0, -1), { ...options, flags }));
  }

  async start(indexes: readonly number[], options: LaunchOptions = {}): Promise<void> {
    await Promise.all(indexes.map((index) => this.launch(index, options).ready()));
  }

  async wipe(...indexes: number[]): Promise<void> {
    for (const index of indexes) await this.members[index]?.kill();
    for (const index of indexes) removeFolder(this.dataDir(index));
  }

  /** A client with the certificate of root. It is closed with the cluster. */
  connect(...indexes: number[]): Client {
    const endpoints = indexes.map((index) => this.endpoint(index));
    const client = connect(endpoints, undefined, this.tls);
    this.#clients.push(client);
    return client;
  }

  /** The membership according to one member, sorted by name. */
  list(index: number): Promise<Member[]> {
    const client = this.connect(index);
    return eventually("the member list is read", async () => {
      const { members } = await client.call(methods.memberList, { linearizable: true }, { timeoutMs: 5_000 });
      return members.toSorted((a, b) => a.name.localeCompare(b.name));
    });
  }

  async enableAuth(): Promise<void> {
    const client = this.connect(0);
    await client.call(methods.userAdd, { name: "root", options: { noPassword: true } });
    await client.call(methods.roleAdd, { name: "root" });
    await client.call(methods.userGrantRole, { user: "root", role: "root" });
    await client.call(methods.authEnable, {});
  }

  async close(): Promise<void> {
    for (const client of this.#clients) client.close();
    await this.#cluster.close();
  }
}
