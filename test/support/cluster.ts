/**
 * Clusters of quorate and upstream server processes. Each member can be stopped, killed, and restarted with another
 * program.
 */
import { join } from "node:path";
import { methods } from "../../src/client/methods.ts";
import { ClusterMember, type LaunchOptions } from "./cluster-member.ts";
import type { ClusterTls } from "./cluster-tls.ts";
import { eventually } from "./eventually.ts";
import { freePorts, defaultTimeoutMs, program, removeFolder, type ServerProcess, temporaryFolder } from "./process.ts";

export { ClusterMember, eventually };

const callOptions = { timeoutMs: defaultTimeoutMs };

/** Raft abandons a transfer after an election timeout, but upstream's MoveLeader waits until the caller's deadline. */
const transferTimeoutMs = 3_000;

/** The number of log lines per member that a failed step reports. */
const lastLines = 12;

/** A member's flags, which may depend on the program that it runs. */
export type Flags = readonly string[] | ((command: string) => readonly string[]);

export interface ClusterOptions {
  readonly flags?: Flags;
  readonly tls?: ClusterTls | undefined;
  /** The parent of the data directories, which {@link TestCluster.close} removes. Default: a new one. */
  readonly folder?: string;
  /** Default: `m1`, `m2` and so on. */
  readonly nameOf?: (position: number) => string;
}

export class TestCluster {
  readonly members: ClusterMember[] = [];
  readonly folder: string;
  readonly #options: ClusterOptions;

  private constructor(options: ClusterOptions) {
    this.folder = options.folder ?? temporaryFolder();
    this.#options = options;
  }

  /** Allocates the members without starting them. */
  static async plan(count: number, options: ClusterOptions = {}): Promise<TestCluster> {
    const cluster = new TestCluster(options);
    for (let position = 0; position < count; position++) {
      await cluster.#newMember(options.nameOf?.(position) ?? `m${position + 1}`);
    }
    return cluster;
  }

  /** Bootstraps a cluster. @param commands - the program of each member; undefined for quorate. */
  static async bootstrap(commands: readonly (string | undefined)[], flags: Flags = []): Promise<TestCluster> {
    const cluster = await TestCluster.plan(commands.length, { flags });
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
      via.withClient((client) =>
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
  start(member: ClusterMember, command?: string, flags: readonly string[] = []): Promise<void> {
    return this.launch(member, { command, flags }).ready();
  }

  /** Starts a member on its existing data, without waiting for it. */
  launch(member: ClusterMember, options: LaunchOptions = {}, initialMembers = this.members): ServerProcess {
    const { flags = [] } = this.#options;
    const common = typeof flags === "function" ? flags(options.command ?? program("etcd")) : flags;
    return member.launch(initialMembers, { ...options, flags: [...common, ...(options.flags ?? [])] });
  }

  /** A running member that is not in `others`. */
  running(...others: ClusterMember[]): ClusterMember {
    const found = this.members.find((member) => member.process !== undefined && !others.includes(member));
    if (found === undefined) throw new Error("no member is running");
    return found;
  }

  /** Waits for a leader that all running members of `among` agree on. */
  async leader(among: readonly ClusterMember[] = this.members): Promise<ClusterMember> {
    return eventually("there is a leader", async () => {
      const running = among.filter((member) => member.process !== undefined);
      const all = await Promise.all(running.map((member) => member.status()));
      const leader = all.find(({ memberId, leaderId }) => memberId === leaderId);
      if (leader === undefined || all.some(({ leaderId }) => leaderId !== leader.memberId)) {
        throw new Error("no agreement yet");
      }
      return running[all.indexOf(leader)];
    });
  }

  /** Retries until `to` is the leader, because on a busy machine an election may intervene. */
  async moveLeader(to: ClusterMember, among?: readonly ClusterMember[]): Promise<void> {
    const { memberId } = await to.status();
    await eventually(`${to.name} leads`, async () => {
      const leader = await this.leader(among);
      if (leader === to) return;
      await leader.withClient((client) =>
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
    await this.running(member).withClient((client) => client.call(methods.memberRemove, { ID: memberId }, callOptions));
    this.members.splice(this.members.indexOf(member), 1);
  }

  async killAll(): Promise<void> {
    await Promise.all(this.members.map((member) => member.kill()));
  }

  async close(): Promise<void> {
    await this.killAll();
    removeFolder(this.folder);
  }

  async #newMember(name: string): Promise<ClusterMember> {
    const [client, peer] = await freePorts(2);
    const member = new ClusterMember(name, { client, peer }, join(this.folder, name), { tls: this.#options.tls });
    this.members.push(member);
    return member;
  }
}

function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  return error.cause === undefined ? error.message : `${error.message} (${reasonOf(error.cause)})`;
}
