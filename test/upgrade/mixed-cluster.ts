/** Members with mutual TLS, each of which runs the release that it was last started with. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { AutoJoinCluster } from "../support/auto-join-cluster.ts";
import { eventually } from "../support/eventually.ts";
import { root, runAsync, type ServerProcess } from "../support/process.ts";
import { clientFlags } from "../support/tls-member.ts";

export const currentBin = join(root, "bin");
export const voters = [0, 1, 2];

export async function run(bin: string, name: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runAsync(join(bin, name), args);
  expect(code, stderr).toBe(0);
  return stdout;
}

export class MixedCluster {
  /** Starts the members, and provides their directories, URLs and certificates. */
  readonly layout: AutoJoinCluster;
  readonly members: ServerProcess[] = [];
  /** Includes those that have exited. */
  readonly processes: ServerProcess[] = [];

  private constructor(layout: AutoJoinCluster) {
    this.layout = layout;
  }

  static async create(): Promise<MixedCluster> {
    return new MixedCluster(await AutoJoinCluster.create());
  }

  initialCluster(indexes: readonly number[]): string {
    return indexes.map((index) => `m${index}=${this.layout.peerUrl(index)}`).join();
  }

  launch(index: number, bin: string, flags: readonly string[] = []): ServerProcess {
    this.members[index] = this.layout.launch(index, { command: join(bin, "etcd"), flags });
    this.processes.push(this.members[index]);
    return this.members[index];
  }

  async start(indexes: readonly number[], bin: string, flags: readonly string[] = []): Promise<void> {
    await Promise.all(indexes.map((index) => this.launch(index, bin, flags).ready()));
  }

  /** The connection flags of root. */
  connection(indexes: readonly number[]): string[] {
    const { layout } = this;
    const endpoints = `--endpoints=${indexes.map((index) => layout.endpoint(index)).join()}`;
    return [
      endpoints,
      ...clientFlags(layout.tls.authority, layout.tls.client),
      "--dial-timeout=10s",
      "--command-timeout=20s",
    ];
  }

  etcdctl(indexes: readonly number[], ...args: string[]): Promise<string> {
    return run(currentBin, "etcdctl", ...this.connection(indexes), ...args);
  }

  /** A member's entry in the membership. */
  async describe(index: number): Promise<{ id: string; isLearner: boolean }> {
    const running = voters.filter((each) => !this.members[each].hasExited);
    const rows = await eventually("the members are listed", () => this.etcdctl(running, "member", "list"));
    const row = rows.split("\n").find((line) => line.includes(this.layout.peerUrl(index)));
    if (row === undefined) throw new Error(`m${index} is not among\n${rows}`);
    return { id: row.split(",")[0], isLearner: row.endsWith("true") };
  }

  async makeLeader(index: number): Promise<void> {
    const { id } = await this.describe(index);
    await eventually(`m${index} leads`, () => this.etcdctl(voters, "move-leader", id));
  }

  /** The names in `member/` that are quorate's own. */
  markers(index: number): string[] {
    return readdirSync(join(this.layout.dataDir(index), "member"))
      .filter((name) => !/^(snap|wal)$/.test(name))
      .sort();
  }

  async killAll(): Promise<void> {
    await Promise.all(this.processes.map((each) => each.kill()));
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.killAll();
    await this.layout.close();
  }
}
