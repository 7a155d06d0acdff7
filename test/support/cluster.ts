/**
 * Clusters of quorate and upstream server processes. Each member can be stopped, killed, and restarted with another
 * program.
 */
import { join } from "node:path";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "./client.ts";
import { eventually } from "./eventually.ts";
import {
  freePorts,
  defaultTimeoutMs,
  type Ports,
  program,
  removeFolder,
  ServerProcess,
  temporaryFolder,
} from "./process.ts";

export { eventually };

const callOptions = { timeoutMs: defaultTimeoutMs };

/** Raft abandons a transfer after an election timeout, but upstream's MoveLeader waits until the caller's deadline. */
const transferTimeoutMs = 3_000;

/** The number of log lines per member that a failed step reports. */
const lastLines = 12;

/** A member's flags, which may depend on the program that it runs. */
export type Flags = readonly string[] | ((command: string) => readonly string[]);

export interface MemberStatus {
  readonly name: string;
  readonly memberId: bigint;
  readonly leaderId: bigint;
  readonly revision: number;
  readonly isLearner: boolean;
}

export class ClusterMember {
  readonly name: string;
  readonly ports: Ports;
  readonly dataDir: string;
  readonly endpoint: string;
  readonly peerUrl: string;
  process: ServerProcess | undefined;
  /** The log lines of its earlier processes. */
  readonly #earlierLines: string[] = [];

  constructor(name: string, ports: Ports, dataDir: string) {
    this.name = name;
    this.ports = ports;
    this.dataDir = dataDir;
    this.endpoint = `http://127.0.0.1:${ports.client}`;
    this.peerUrl = `http://127.0.0.1:${ports.peer}`;
  }

  async status(): Promise<MemberStatus> {
    const { header, leader, isLearner } = await withClient(this.endpoint, (client) =>
      client.call(methods.status, {}, callOptions),
    );
    const { memberId = 0n, revision = 0n } = header ?? {};
    return { name: this.name, memberId, leaderId: leader, revision: Number(revision), isLearner };
  }

  /** HashKV at `revision`, after the member has applied it. */
  async hashKv(revision: number): Promise<{ hash: number; compactRevision: number }> {
    return withClient(this.endpoint, async (client) => {
      // A linearizable read waits until the member has applied all committed entries.
      await client.call(methods.range, { key: Uint8Array.of(1) }, callOptions);
      const { hash, compactRevision } = await client.call(methods.hashKv, { revision: BigInt(revision) }, callOptions);
      return { hash, compactRevision: Number(compactRevision) };
    });
  }

  /** The log lines of all its processes. */
  get lines(): readonly string[] {
    return [...this.#earlierLines, ...(this.process?.lines ?? [])];
  }

  async kill(): Promise<void> {
    await this.process?.kill();
    this.#archiveProcess();
  }

  async stop(): Promise<void> {
    await this.process?.stop();
    this.#archiveProcess();
  }

  #archiveProcess(): void {
    this.#earlierLines.push(...(this.process?.lines ?? []));
    this.process = undefined;
  }
}

export class TestCluster {
  readonly members: ClusterMember[] = [];
  readonly folder = temporaryFolder();
  readonly #flags: Flags;

  private constructor(flags: Flags) {
    this.#flags = flags;
  }

  /** Bootstraps a cluster. @param commands - the program of each member; undefined for quorate. */
  static async bootstrap(commands: readonly (string | undefined)[], flags: Flags = []): Promise<TestCluster> {
    const cluster = new TestCluster(flags);
    for (const position of commands.keys()) await cluster.#newMember(`m${position + 1}`);
    try {
      await Promise.all(cluster.members.map((member, position) => cluster.start(member, commands[position])));
    } catch (error) {
      await cluster.close();
      throw error;
    }
    return cluster;
  }

  /** Adds a member with MemberAdd and starts it. */
  async join(
    name: string,
    options: { command?: string | undefined; isLearner?: boolean } = {},
  ): Promise<ClusterMember> {
    const via = this.running();
    const member = await this.#newMember(name);
    await eventually(`${name} may be added`, () =>
      withClient(via.endpoint, (client) =>
        client.call(
          methods.memberAdd,
          { peerURLs: [member.peerUrl], isLearner: options.isLearner === true },
          callOptions,
        ),
      ),
    );
    await this.start(member, options.command, ["--initial-cluster-state=existing"]);
    return member;
  }

  /** Starts a member on its existing data, and waits until it serves. */
  async start(member: ClusterMember, command = program("etcd"), more: readonly string[] = []): Promise<void> {
    const args = [...this.#argsOf(member, command), ...more];
    member.process = await ServerProcess.launch({ command, dataDir: member.dataDir, ports: member.ports, args });
    if (!(await member.process.waitUntilReady())) {
      throw new Error(`${member.name} did not become ready:\n${member.process.lines.join("\n")}`);
    }
  }

  /** Starts a quorate member on its existing data, without waiting for it. */
  async launch(member: ClusterMember, env: Record<string, string>): Promise<void> {
    const args = this.#argsOf(member, program("etcd"));
    member.process = await ServerProcess.launch({ dataDir: member.dataDir, ports: member.ports, args, env });
  }

  #argsOf({ name }: ClusterMember, command: string): string[] {
    const initialCluster = this.members.map((member) => `${member.name}=${member.peerUrl}`).join(",");
    const flags = typeof this.#flags === "function" ? this.#flags(command) : this.#flags;
    return [`--name=${name}`, `--initial-cluster=${initialCluster}`, ...flags];
  }

  /** A running member that is not in `others`. */
  running(...others: ClusterMember[]): ClusterMember {
    const found = this.members.find((member) => member.process !== undefined && !others.includes(member));
    if (found === undefined) throw new Error("no member is running");
    return found;
  }

  /** Waits for a leader that all running members agree on. */
  async leader(): Promise<ClusterMember> {
    return eventually("there is a leader", async () => {
      const running = this.members.filter((member) => member.process !== undefined);
      const all = await Promise.all(running.map((member) => member.status()));
      const leader = all.find(({ memberId, leaderId }) => memberId === leaderId);
      if (leader === undefined || all.some(({ leaderId }) => leaderId !== leader.memberId)) {
        throw new Error("no agreement yet");
      }
      return running[all.indexOf(leader)];
    });
  }

  /** Retries until `to` is the leader, because on a busy machine an election may intervene. */
  async moveLeader(to: ClusterMember): Promise<void> {
    const { memberId } = await to.status();
    await eventually(`${to.name} leads`, async () => {
      const leader = await this.leader();
      if (leader === to) return;
      await withClient(leader.endpoint, (client) =>
        client.call(methods.moveLeader, { targetID: memberId }, { timeoutMs: transferTimeoutMs }),
      );
      throw new Error("not agreed yet");
    });
  }

  /** Runs one step of a test. @throws if it fails or times out, with each member's last log lines. */
  async step<T>(what: string, action: () => Promise<T>, limitMs: number = 2 * defaultTimeoutMs): Promise<T> {
    let timer: NodeJS.Timeout | undefined;
    const timeout = new Promise<never>((_, reject) => {
      timer = setTimeout(() => reject(new Error(`not done after ${limitMs} ms`)), limitMs);
    });
    try {
      return await Promise.race([action(), timeout]);
    } catch (error) {
      throw new Error(`${what}: ${reasonOf(error)}\n${this.#lastLines()}`, { cause: error });
    } finally {
      clearTimeout(timer);
    }
  }

  #lastLines(): string {
    return this.members
      .map(({ name, process, lines }) => {
        const state = process === undefined ? "is down" : `runs ${process.command}`;
        return `--- ${name} ${state}; its last log lines:\n${lines.slice(-lastLines).join("\n")}`;
      })
      .join("\n");
  }

  /** HashKV of all running members at the newest revision that all have. */
  async hashes(): Promise<{ hash: number; compactRevision: number }[]> {
    const running = this.members.filter((member) => member.process !== undefined);
    const { revision } = await (await this.leader()).status();
    return Promise.all(running.map((member) => member.hashKv(revision)));
  }

  async remove(member: ClusterMember): Promise<void> {
    const { memberId } = await member.status();
    await withClient(this.running(member).endpoint, (client) =>
      client.call(methods.memberRemove, { ID: memberId }, callOptions),
    );
    this.members.splice(this.members.indexOf(member), 1);
  }

  async close(): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
    removeFolder(this.folder);
  }

  async #newMember(name: string): Promise<ClusterMember> {
    const [client, peer] = await freePorts(2);
    const member = new ClusterMember(name, { client, peer }, join(this.folder, name));
    this.members.push(member);
    return member;
  }
}

function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause === undefined ? error.message : `${error.message} (${reasonOf(error.cause)})`;
}
