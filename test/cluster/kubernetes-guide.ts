/**
 * A cluster as the Kubernetes etcd guide describes it: each member has its own IP address, is configured by ETCD_
 * variables, and is operated with etcdctl. The addresses are the loopback addresses 127.0.0.1, 127.0.0.2 and so on.
 */
import { join } from "node:path";
import { expect } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { ClusterMember, initialClusterOf } from "../support/cluster-member.ts";
import { eventually } from "../support/cluster.ts";
import {
  type RunResult,
  freePorts,
  defaultTimeoutMs,
  type Ports,
  program,
  removeFolder,
  runAsync,
  temporaryFolder,
} from "../support/process.ts";

const callOptions = { timeoutMs: defaultTimeoutMs };

export class GuideCluster {
  readonly members: ClusterMember[] = [];
  readonly folder = temporaryFolder();
  readonly #ports: Ports;
  #count = 0;

  private constructor(ports: Ports) {
    this.#ports = ports;
  }

  /** Allocates the members without starting them. */
  static async prepare(count: number): Promise<GuideCluster> {
    const [client, peer] = await freePorts(2);
    const cluster = new GuideCluster({ client, peer });
    for (let number = 1; number <= count; number++) cluster.newMember();
    return cluster;
  }

  static async bootstrap(count: number): Promise<GuideCluster> {
    const cluster = await GuideCluster.prepare(count);
    const initialCluster = initialClusterOf(cluster.members);
    const env = { ETCD_INITIAL_CLUSTER: initialCluster, ETCD_INITIAL_CLUSTER_STATE: "new" };
    await cluster.startAll(env);
    return cluster;
  }

  /** Allocates `member<N>` at the next address, without starting it or adding it to the cluster. */
  newMember(): ClusterMember {
    const number = ++this.#count;
    const name = `member${number}`;
    const member = new ClusterMember(name, this.#ports, join(this.folder, name), { host: `127.0.0.${number}` });
    this.members.push(member);
    return member;
  }

  async startAll(env: Record<string, string>): Promise<void> {
    await Promise.all(this.members.map((member) => this.start(member, { ETCD_NAME: member.name, ...env })));
  }

  /** Starts `etcd` with the member's addresses and `env`, and waits until it is ready. */
  async start(member: ClusterMember, env: Record<string, string>): Promise<void> {
    const server = member.spawn({
      env: {
        ETCD_DATA_DIR: member.dataDir,
        ETCD_LISTEN_CLIENT_URLS: member.endpoint,
        ETCD_ADVERTISE_CLIENT_URLS: member.endpoint,
        ETCD_LISTEN_PEER_URLS: member.peerUrl,
        ETCD_INITIAL_ADVERTISE_PEER_URLS: member.peerUrl,
        ...env,
      },
    });
    await server.ready();
  }

  get running(): readonly ClusterMember[] {
    return this.members.filter((member) => member.process !== undefined);
  }

  /** Runs `etcdctl`; without `--endpoints`, ETCDCTL_ENDPOINTS lists the running members. @throws if it fails. */
  async etcdctl(...args: string[]): Promise<string> {
    const { code, stdout, stderr } = await this.tryEtcdctl(...args);
    if (code !== 0) throw new Error(`etcdctl ${args.join(" ")} exited with ${code}: ${stdout}${stderr}`);
    return stdout;
  }

  tryEtcdctl(...args: string[]): Promise<RunResult> {
    const env: Record<string, string> = { ETCDCTL_API: "3" };
    // As upstream, etcdctl rejects the flag and the variable together.
    if (!args.some((arg) => arg.startsWith("--endpoints"))) {
      env["ETCDCTL_ENDPOINTS"] = this.running.map(({ endpoint }) => endpoint).join(",");
    }
    return runAsync(program("etcdctl"), args, env);
  }

  /** Waits until all running members have equal data. */
  async expectEqual(): Promise<void> {
    await eventually("all members have equal data", async () => {
      const revision = await this.#appliedRevision();
      const hashes = await Promise.all(
        this.running.map(({ endpoint }) =>
          withClient(endpoint, (client) => client.call(methods.hashKv, { revision }, callOptions)),
        ),
      );
      for (const { hash, compactRevision } of hashes) {
        expect([hash, compactRevision]).toEqual([hashes[0].hash, hashes[0].compactRevision]);
      }
    });
  }

  /** The newest revision that all members have applied, determined by a linearizable read on each. */
  async #appliedRevision(): Promise<bigint> {
    const revisions = await Promise.all(
      this.running.map(({ endpoint }) =>
        withClient(endpoint, async (client) => {
          const { header } = await client.call(methods.range, { key: Uint8Array.of(1) }, callOptions);
          return header?.revision ?? 0n;
        }),
      ),
    );
    return revisions.reduce((lowest, revision) => (revision < lowest ? revision : lowest));
  }

  async close(): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
    removeFolder(this.folder);
  }
}

/** Parses the `ETCD_...="..."` lines that `etcdctl member add` prints. */
export function printedEnvironment(output: string): Record<string, string> {
  return Object.fromEntries(Array.from(output.matchAll(/^(ETCD_\w+)="(.*)"$/gm), ([, name, value]) => [name, value]));
}
