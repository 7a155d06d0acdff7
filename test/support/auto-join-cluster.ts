/** Real members with mutual TLS for clients and peers, which share one `--initial-cluster`. */
import { join } from "node:path";
import { methods } from "../../src/client/methods.ts";
import { Client } from "../../src/client/tools/client.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import type { Member } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { CertificateAuthority, type Pair } from "./certificates.ts";
import { eventually } from "./eventually.ts";
import { freePorts, removeFolder, temporaryFolder } from "./process.ts";
import { mutualTlsFlags, TlsMember, type TlsMemberOptions } from "./tls-member.ts";

/** The initial members, and one spare. */
const slots = 4;

export class AutoJoinCluster {
  readonly folder = temporaryFolder();
  readonly authority = new CertificateAuthority(this.folder);
  readonly root = this.sign("root");
  readonly memberPair = this.sign("member");
  readonly members: (TlsMember | undefined)[] = [];
  readonly #ports: readonly number[];
  readonly #clients: Client[] = [];

  private constructor(ports: readonly number[]) {
    this.#ports = ports;
  }

  static async create(): Promise<AutoJoinCluster> {
    return new AutoJoinCluster(await freePorts(2 * slots));
  }

  sign(name: string): Pair {
    return this.authority.sign(name, { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
  }

  endpoint(index: number): string {
    return `https://127.0.0.1:${this.#ports[2 * index]}`;
  }

  peerUrl(index: number): string {
    return `https://127.0.0.1:${this.#ports[2 * index + 1]}`;
  }

  dataDir(index: number): string {
    return join(this.folder, `m${index}`);
  }

  /** Without `command`, the member is quorate with `--quorate-auto-join`. */
  async launch(index: number, options: Partial<TlsMemberOptions> & { pair?: Pair } = {}): Promise<TlsMember> {
    const { command, flags = [], pair = this.memberPair } = options;
    const own = command === undefined ? ["--quorate-auto-join"] : [];
    return (this.members[index] = await TlsMember.launch({
      folder: this.folder,
      name: `m${index}`,
      peerScheme: "https",
      ports: [this.#ports[2 * index], this.#ports[2 * index + 1]],
      dataDir: this.dataDir(index),
      initialCluster: [0, 1, 2].map((each) => `m${each}=${this.peerUrl(each)}`).join(","),
      ...options,
      flags: [...mutualTlsFlags(pair, this.authority), ...own, ...flags],
    }));
  }

  async start(indexes: readonly number[], options: Parameters<AutoJoinCluster["launch"]>[1] = {}): Promise<void> {
    await Promise.all(indexes.map(async (index) => (await this.launch(index, options)).ready()));
  }

  async wipe(...indexes: number[]): Promise<void> {
    for (const index of indexes) await this.members[index]?.kill();
    for (const index of indexes) removeFolder(this.dataDir(index));
  }

  /** A client with the certificate of root. It is closed with the cluster. */
  connect(...indexes: number[]): Client {
    const log = createStderrLogger("fatal");
    const client = new Client({
      ...createNodePlatform({ log }),
      endpoints: indexes.map((index) => this.endpoint(index)),
      security: { certFile: this.root.cert, keyFile: this.root.key, caFile: this.authority.cert, verifiesServer: true },
      dialTimeoutMs: 5_000,
      keepaliveTimeMs: 0,
      keepaliveTimeoutMs: 0,
      maxSendBytes: 0,
      maxReceiveBytes: 0,
    });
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
    for (const member of this.members) await member?.kill();
    removeFolder(this.folder);
  }
}
