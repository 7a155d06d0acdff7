/** A scene's server process, with one connection to it. */
import { join } from "node:path";
import { GrpcClient } from "../../src/grpc/client.ts";
import type { Platform } from "../../src/platform/platform.ts";
import { StatusResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { pause, withTimeout } from "./timeout.ts";
import { freePorts, ServerProcess, type ServerOptions } from "../support/process.ts";
import { clusterVersionIsSet, type Upstream } from "../recorders/upstream.ts";
import type { ServerPlan } from "./transcript.ts";

/** Flags of 3.5 that were renamed in 3.6. */
const renamedFlags: Readonly<Record<string, string>> = {
  "--experimental-watch-progress-notify-interval": "--watch-progress-notify-interval",
};

/** Another server to replay the scenes against, such as upstream etcd 3.6, to validate the table of differences. */
const testedCommand = process.env["QUORATE_TEST_ETCD"];

/** The storage version of a new member. */
const storageVersion = "3.6.0";

export class SceneServer {
  readonly plan: ServerPlan;
  readonly #options: ServerOptions;
  readonly #platform: Platform;
  readonly #upstream: Upstream | undefined;
  #process: ServerProcess | undefined;
  #client: GrpcClient | undefined;

  /** @param upstream - the server to record from; by default the server under test. */
  constructor(plan: ServerPlan, folder: string, platform: Platform, upstream?: Upstream) {
    this.plan = plan;
    this.#platform = platform;
    this.#upstream = upstream;
    const command = upstream?.etcd ?? testedCommand;
    const renamed = upstream?.version.startsWith("3.5.") === true ? {} : renamedFlags;
    this.#options = {
      ...(command === undefined ? {} : { command }),
      dataDir: join(folder, plan.id),
      args: [
        `--name=${plan.name}`,
        // IDs derive from the advertised peer URL, which is never dialled in a single-member cluster.
        `--initial-advertise-peer-urls=${plan.peer}`,
        `--initial-cluster=${plan.cluster ?? `${plan.name}=${plan.peer}`}`,
        ...(plan.state === undefined ? [] : [`--initial-cluster-state=${plan.state}`]),
        `--initial-cluster-token=${plan.token}`,
        `--advertise-client-urls=${plan.client}`,
        ...(plan.flags ?? []).map((flag) => renamed[flag] ?? flag.replace("${WORK}", folder)),
      ],
    };
  }

  get endpoint(): string {
    return this.#running.endpoint;
  }

  get client(): GrpcClient {
    if (this.#client === undefined) throw new Error(`${this.plan.id} is not connected`);
    return this.#client;
  }

  get isRunning(): boolean {
    return this.#process !== undefined;
  }

  /** @param cluster - overrides the plan's `--initial-cluster`. */
  async start(cluster?: string): Promise<void> {
    const { args = [] } = this.#options;
    const more = cluster === undefined ? [] : [`--initial-cluster=${cluster}`];
    this.#process = await ServerProcess.start({ ...this.#options, ...(await this.#ports()), args: [...args, ...more] });
    const { port } = this.#process;
    const connection = await this.#platform.network.connect({ host: "127.0.0.1", port });
    this.#client = new GrpcClient(connection, { clock: this.#platform.clock, authority: `127.0.0.1:${port}` });
    if (this.plan.state === undefined) {
      await withTimeout(this.#settled(), () => "the cluster version is not decided");
    }
  }

  async restart(): Promise<void> {
    this.#client?.close();
    await this.#running.stop();
    await this.start();
  }

  async stop(): Promise<void> {
    this.#client?.close();
    await this.#process?.stop();
    this.#process = undefined;
  }

  async status(): Promise<StatusResponse> {
    return StatusResponse.decode(await this.client.unary("/etcdserverpb.Maintenance/Status", new Uint8Array(0)));
  }

  async close(): Promise<void> {
    this.#client?.close();
    await this.#process?.kill();
    this.#process = undefined;
  }

  /**
   * A cluster member listens on its recorded peer port, because its ID derives from that URL. The recorded ports are in the
   * ephemeral range. Linux gives outgoing connections the even ones, which then stay in TIME_WAIT for a minute; the peer ports are
   * odd, and the client ports are only advertised.
   */
  async #ports(): Promise<Pick<ServerOptions, "ports">> {
    const { cluster, state, peer } = this.plan;
    if (cluster === undefined && state === undefined) return {};
    const [client] = await freePorts(1);
    return { ports: { client, peer: portOf(peer) } };
  }

  /** The cluster and storage versions are set shortly after the member is ready. The recordings start after that. */
  async #settled(): Promise<void> {
    if (this.#upstream?.version.startsWith("3.5.") === true) return clusterVersionIsSet(this.endpoint, this.#upstream);
    for (;;) {
      if ((await this.status()).storageVersion === storageVersion) return;
      await pause(10);
    }
  }

  get #running(): ServerProcess {
    if (this.#process === undefined) throw new Error(`${this.plan.id} does not run`);
    return this.#process;
  }
}

function portOf(url: string): number {
  return Number(new URL(url).port);
}
