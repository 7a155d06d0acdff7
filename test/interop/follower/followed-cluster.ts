/** A test cluster with a repository and its followers, all removed when the test ends. */
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { methods } from "../../../src/client/methods.ts";
import type { Client } from "../../../src/client/tools/client.ts";
import { withClient } from "../../support/client.ts";
import { type ClusterMember, TestCluster } from "../../support/cluster.ts";
import {
  defaultTimeoutMs,
  program,
  removeFolder,
  runAsync,
  type RunResult,
  ServerProcess,
} from "../../support/process.ts";
import { FollowerProcess, patiently } from "./follower-process.ts";

export const callOptions = { timeoutMs: defaultTimeoutMs };
const everyKey = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

export interface State {
  readonly revision: number;
  readonly keys: readonly string[];
  /** Only for the current revision, because they have no history. */
  readonly leases?: readonly string[];
  readonly users?: readonly string[];
}

export async function stateAt(client: Client, revision: number): Promise<State> {
  const { kvs } = await client.call(methods.range, { ...everyKey, revision: BigInt(revision) }, callOptions);
  const keys = kvs.map(({ key, value, createRevision, modRevision, version, lease }) =>
    [Buffer.from(key), Buffer.from(value), createRevision, modRevision, version, lease].join(" "),
  );
  return { revision, keys };
}

export async function currentState(client: Client): Promise<State> {
  const { header } = await client.call(methods.range, { key: Uint8Array.of(1) }, callOptions);
  const { leases } = await client.call(methods.leaseList, {}, callOptions);
  const { users } = await client.call(methods.userList, {}, callOptions);
  return {
    ...(await stateAt(client, Number(header?.revision))),
    leases: leases.map(({ ID }) => `${ID}`).sort(),
    users,
  };
}

export class FollowedCluster {
  readonly cluster: TestCluster;
  readonly repository: string;
  /** The program of the members, which also starts on the restores. Undefined for quorate. */
  etcd: string | undefined;
  /** The program that reads the repository. */
  quorate = program("quorate");
  readonly #followers: FollowerProcess[] = [];

  constructor(cluster: TestCluster, etcd: string | undefined) {
    this.cluster = cluster;
    this.etcd = etcd;
    this.repository = join(cluster.folder, "repository");
    onTestFinished(async () => {
      await Promise.all(this.#followers.map((follower) => follower.end("SIGKILL")));
      await cluster.close();
    });
  }

  static async start(etcd: string | undefined, count: number, flags: readonly string[] = []): Promise<FollowedCluster> {
    return new FollowedCluster(
      await TestCluster.bootstrap(
        Array.from({ length: count }, () => etcd),
        flags,
      ),
      etcd,
    );
  }

  /** Does not start it. */
  async planFollower(member: ClusterMember, flags: readonly string[] = []): Promise<FollowerProcess> {
    const follower = await FollowerProcess.plan(member, this.repository, flags);
    this.#followers.push(follower);
    return follower;
  }

  /** Starts a follower, and waits for its backup. */
  async follow(member: ClusterMember, flags: readonly string[] = []): Promise<FollowerProcess> {
    const follower = await this.planFollower(member, flags);
    follower.start();
    await follower.caughtUp();
    return follower;
  }

  run(...args: string[]): Promise<RunResult> {
    return runAsync(this.quorate, args, {}, undefined, patiently.limitMs);
  }

  /** Restores the repository, and starts etcd on the result. @returns its state, or the error of the restore. */
  async restore(...flags: string[]): Promise<State | string> {
    const dataDir = join(this.cluster.folder, "restored");
    let server: ServerProcess | undefined;
    try {
      const target = [`--from=${this.repository}`, `--data-dir=${dataDir}`, "--bump-revision=0"];
      const { code, stderr } = await this.run("restore", ...target, ...flags);
      expect(code, `the restore timed out: ${stderr}`).not.toBeNull();
      if (code !== 0) return stderr;
      const args = ["--heartbeat-interval=10", "--election-timeout=100"];
      server = await ServerProcess.start({ command: this.etcd ?? program("etcd"), dataDir, args });
      return await withClient(server.endpoint, currentState);
    } finally {
      await server?.kill();
      removeFolder(dataDir);
    }
  }

  /** Checks that a restore of the latest state equals the member's. */
  async expectRestorable(member: ClusterMember, ...flags: string[]): Promise<void> {
    expect(await this.restore(...flags)).toEqual(await member.withClient(currentState));
  }
}
