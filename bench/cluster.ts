/** A local cluster of one contender. Tracks the leader. */
import { execFile } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { methods } from "../src/client/methods.ts";
import { freePorts } from "../test/support/process.ts";
import { connect } from "./connect.ts";
import { type Contender, type ListenerOptions, type MemberAddresses, RunningServer, type TlsFiles } from "./servers.ts";

/** The maximum wait for a new leader. */
const leaderTimeoutMs = 30_000;
const pollEveryMs = 10;

/** A database file that every member is restored from. */
interface Seed {
  readonly database: string;
  readonly etcdutl: string;
  /** Called with a member's database file and client port before it starts. */
  readonly restored?: (path: string, port: number) => Promise<void>;
}

interface Member {
  readonly addresses: Required<MemberAddresses>;
  readonly folder: string;
  server: RunningServer;
}

export class RunningCluster {
  readonly startMs: number;
  readonly #contender: Contender;
  readonly #listeners: ListenerOptions;
  readonly #folder: string;
  /** The leader comes first as of the last {@link findLeader}. */
  #members: Member[];

  private constructor(
    contender: Contender,
    listeners: ListenerOptions,
    folder: string,
    members: Member[],
    startMs: number,
  ) {
    this.#contender = contender;
    this.#listeners = listeners;
    this.#folder = folder;
    this.#members = members;
    this.startMs = startMs;
  }

  static async start(
    contender: Contender,
    base: string,
    count: number,
    listeners: ListenerOptions,
    seed?: Seed,
  ): Promise<RunningCluster> {
    const folder = mkdtempSync(join(base, `bench-${contender.name}-`));
    const ports = await freePorts(3 * count);
    const scheme = listeners.isMutual === true ? "https" : "http";
    const peerUrls = ports.slice(2 * count).map((port) => `${scheme}://127.0.0.1:${port}`);
    const initialCluster = peerUrls.map((url, index) => `m${index}=${url}`).join(",");
    const started = performance.now();
    const spawned: RunningServer[] = [];
    const starting = Promise.all(
      peerUrls.map(async (peerUrl, index) => {
        const addresses = {
          name: `m${index}`,
          port: ports[index],
          metricsPort: ports[count + index],
          peerUrl,
          initialCluster,
        };
        const memberFolder = join(folder, addresses.name);
        if (seed !== undefined) await restore(seed, memberFolder, addresses);
        return {
          addresses,
          folder: memberFolder,
          server: await RunningServer.startAt(contender, memberFolder, addresses, listeners, (server) =>
            spawned.push(server),
          ),
        };
      }),
    );
    try {
      const cluster = new RunningCluster(contender, listeners, folder, await starting, performance.now() - started);
      await cluster.findLeader();
      return cluster;
    } catch (error) {
      await Promise.all(spawned.map((server) => server.stop({ keep: true, signal: "SIGKILL" })));
      throw error;
    }
  }

  get ports(): readonly number[] {
    return this.#members.map(({ addresses }) => addresses.port);
  }

  /** In the order of {@link ports}. */
  get metricsPorts(): readonly number[] {
    return this.#members.map(({ addresses }) => addresses.metricsPort);
  }

  /** In the order of {@link ports}. */
  get pids(): readonly number[] {
    return this.#members.map(({ server }) => server.pid);
  }

  /** In the order of {@link ports}. */
  get dataDirs(): readonly string[] {
    return this.#members.map(({ folder }) => join(folder, "data"));
  }

  get hasCrashed(): boolean {
    return this.#members.some(({ server }) => server.hasCrashed);
  }

  /** Kills the member at `index` of {@link ports}. @returns a function that restarts it and resolves when it is healthy. */
  async stopMember(index: number): Promise<() => Promise<unknown>> {
    const member = this.#members[index];
    await member.server.stop({ keep: true, signal: "SIGKILL" });
    const adopt = (server: RunningServer): void => void (member.server = server);
    return () => RunningServer.startAt(this.#contender, member.folder, member.addresses, this.#listeners, adopt);
  }

  /** The sum over all members. */
  cpuSeconds(): number {
    return this.#members.reduce((sum, { server }) => sum + server.cpuSeconds(), 0);
  }

  /** The maximum over all members. */
  memory(): { now: number; peak: number; anonymous: number } {
    const all = this.#members.map(({ server }) => server.memory());
    const largest = (name: keyof (typeof all)[number]): number => Math.max(...all.map((each) => each[name]));
    return { now: largest("now"), peak: largest("peak"), anonymous: largest("anonymous") };
  }

  async findLeader(): Promise<void> {
    const deadline = performance.now() + leaderTimeoutMs;
    while (performance.now() < deadline) {
      const { tls } = this.#listeners;
      const leaderFlags = await Promise.all(this.ports.map((port) => isLeader(port, tls).catch(() => false)));
      const index = leaderFlags.indexOf(true);
      if (index >= 0) {
        this.#members = [this.#members[index], ...this.#members.filter((_, other) => other !== index)];
        return;
      }
      await new Promise((resolve) => setTimeout(resolve, pollEveryMs));
    }
    throw new Error("the cluster has no leader");
  }

  async stop(signal: NodeJS.Signals = "SIGTERM"): Promise<void> {
    await Promise.all(this.#members.map(({ server }) => server.stop({ keep: true, signal })));
    rmSync(this.#folder, { recursive: true, force: true });
  }
}

export async function restore(
  { database, etcdutl, restored }: Seed,
  folder: string,
  addresses: MemberAddresses,
): Promise<void> {
  const flags = [
    "--skip-hash-check",
    `--data-dir=${join(folder, "data")}`,
    `--name=${addresses.name}`,
    `--initial-cluster=${addresses.initialCluster}`,
    `--initial-advertise-peer-urls=${addresses.peerUrl}`,
  ];
  await promisify(execFile)(etcdutl, ["snapshot", "restore", database, ...flags]);
  await restored?.(join(folder, "data", "member", "snap", "db"), addresses.port);
}

async function isLeader(port: number, tls: TlsFiles | undefined): Promise<boolean> {
  const client = connect(port, { tls });
  try {
    const { header, leader } = await client.call(methods.status, {}, { timeoutMs: 5_000 });
    return leader !== 0n && header?.memberId === leader;
  } finally {
    client.close();
  }
}
