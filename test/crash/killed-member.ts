/**
 * Repeatedly kills members, at failpoints or during work. After each restart, acknowledged writes must be present and
 * old revisions must be unchanged.
 */
import { createHash } from "node:crypto";
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { finished } from "node:stream/promises";
import { expect } from "vitest";
import type { FailpointName } from "../../src/base/failpoints.ts";
import { ClientError } from "../../src/client/client-error.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { connect, get, put } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import {
  freePorts,
  defaultTimeoutMs,
  program,
  removeFolder,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const callOptions = { timeoutMs: defaultTimeoutMs };
const everything = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** The errors of a call that is in flight when the server dies, or that waits for a new connection afterwards. */
const connectionErrors = [
  "error reading from server: EOF",
  "the connection is closed",
  "grpc: the client connection is closing",
];

/**
 * Runs concurrently with the writes. Any error except a lost connection fails the test.
 *
 * @param checkedRevision - must stay readable.
 */
export type Work = (running: RunningServer, checkedRevision: number) => Promise<unknown>;

export interface Round {
  readonly what: string;
  /** The failpoint at which the member crashes. If omitted, `work` must kill it. */
  readonly point?: FailpointName;
  readonly work?: Work;
}

/** For each round: starts the member, writes, kills it, and checks its data after the restart. */
export async function killInEach(rounds: readonly Round[]): Promise<void> {
  const folder = temporaryFolder();
  let running: RunningServer | undefined;
  let observation: Observation | undefined;
  try {
    for (const { what, point, work } of [...rounds, { what: "the end", work: kill }] as readonly Round[]) {
      running = await RunningServer.start(folder);
      const { client, server } = running;
      if (observation !== undefined) await check(client, observation, `before ${what}`);
      for (let number = 0; number < 100; number += 4) {
        const batch = [number, number + 1, number + 2, number + 3];
        await Promise.all(batch.map((each) => put(client, `key-${each % 17}`, `${what} start ${each}`)));
      }
      observation = await observe(client);
      // A resumed compaction must not reach a failpoint in place of this round's work.
      if (server.logged("resume scheduled compaction").length > 0)
        expect(await server.waitForLine("finished scheduled compaction"), what).toBe(true);
      if (point !== undefined) await running.arm(point, "panic");
      await Promise.all([
        writeUntilKilled(client, what, observation).catch(ignoreLostConnection),
        work?.(running, observation.revision).catch(ignoreLostConnection),
        running.waitForExit(),
      ]);
      if (point !== undefined) await expectPanic(server, point);
      expect(server.child.signalCode, `${what}:\n${server.lines.slice(-10).join("\n")}`).toBe("SIGKILL");
    }
  } finally {
    running?.client.close();
    await running?.server.kill();
    removeFolder(folder);
  }
}

function ignoreLostConnection(error: unknown): void {
  if (!(error instanceof ClientError && connectionErrors.includes(error.description))) throw error;
}

async function expectPanic(server: ServerProcess, point: FailpointName): Promise<void> {
  // The exit may be reported before the last output.
  await finished(server.child.stderr!, { writable: false });
  expect(server.lines.join("\n")).toContain(`panic: failpoint panic: ${point}`);
}

const kill: Work = async ({ server }) => server.signal("SIGKILL");

export const compact: Work = ({ client }, checkedRevision) =>
  client.call(methods.compact, { revision: BigInt(checkedRevision - 50), physical: true }, callOptions);

export const defragment: Work = ({ client }) => client.call(methods.defragment, {}, callOptions);

export class RunningServer {
  readonly server: ServerProcess;
  readonly client: Client;
  readonly #failpoints: string;

  private constructor(server: ServerProcess, failpoints: string) {
    this.server = server;
    this.client = connect(server.endpoint);
    this.#failpoints = failpoints;
  }

  static async start(folder: string): Promise<RunningServer> {
    const [port] = await freePorts(1);
    const failpoints = `127.0.0.1:${port}`;
    const server = await ServerProcess.start({
      dataDir: join(folder, "data"),
      args: ["--snapshot-count=60", "--compaction-batch-limit=20", "--backend-batch-interval=20ms"],
      env: { GOFAIL_HTTP: failpoints, ETCD_VERIFY: "all" },
    });
    return new RunningServer(server, failpoints);
  }

  async arm(point: FailpointName, terms: string): Promise<void> {
    const { status } = await fetch(`http://${this.#failpoints}/${point}`, { method: "PUT", body: terms });
    expect(status).toBe(204);
  }

  /** Whether the server has reached the failpoint since it was armed. */
  async hasReached(point: FailpointName): Promise<boolean> {
    const response = await fetch(`http://${this.#failpoints}/${point}/count`);
    return Number(await response.text()) > 0;
  }

  async waitForExit(): Promise<void> {
    await this.server.exitWithinTimeout();
    this.client.close();
  }
}

/** What a client observed: a revision, a hash of all pairs at that revision, and the later writes. */
interface Observation {
  readonly revision: number;
  readonly pairs: string;
  readonly acknowledged: Map<string, string>;
  readonly sent: Map<string, string>;
}

async function pairsAt(client: Client, revision: number): Promise<string> {
  const { kvs } = await client.call(methods.range, { ...everything, revision: BigInt(revision) }, callOptions);
  const hash = createHash("sha256");
  for (const { key, value, modRevision } of kvs) hash.update(`${modRevision} `).update(key).update(value);
  return hash.digest("hex");
}

async function observe(client: Client): Promise<Observation> {
  const { header } = await client.call(methods.range, { key: Uint8Array.of(1) }, callOptions);
  const revision = Number(header?.revision);
  return { revision, pairs: await pairsAt(client, revision), acknowledged: new Map(), sent: new Map() };
}

/** Rejects with the error of the last write, whose outcome is unknown. */
async function writeUntilKilled(client: Client, round: string, { acknowledged, sent }: Observation): Promise<void> {
  for (let number = 0; ; number++) {
    const [key, value] = [`key-${number % 17}`, `${round} ${number}`];
    sent.set(key, value);
    await put(client, key, value);
    acknowledged.set(key, value);
  }
}

async function check(
  client: Client,
  { revision, pairs, acknowledged, sent }: Observation,
  what: string,
): Promise<void> {
  expect(await pairsAt(client, revision), what).toBe(pairs);
  for (const [key, value] of acknowledged) {
    expect([value, sent.get(key)], `${key} ${what}`).toContain(await get(client, key));
  }
}

/** Crashes `etcdutl defrag` at each failpoint. The old file must stay, and the next start must remove the temporary file. */
export async function killDefragInEach(points: readonly FailpointName[]): Promise<void> {
  const folder = temporaryFolder();
  let running = await RunningServer.start(folder);
  try {
    for (let number = 0; number < 100; number++) await put(running.client, `key-${number % 17}`, `${number}`);
    const observation = await observe(running.client);
    running.client.close();
    await running.server.stop();
    const dataDir = join(folder, "data");
    for (const point of points) {
      const env = { GOFAIL_FAILPOINTS: `${point}=panic` };
      const { stderr } = runSync(program("etcdutl"), ["defrag", `--data-dir=${dataDir}`], { env });
      expect(stderr).toContain(`panic: failpoint panic: ${point}`);
    }
    running = await RunningServer.start(folder);
    await check(running.client, observation, "after etcdutl defrag");
    running.client.close();
    expect(readdirSync(join(dataDir, "member/snap")).filter((name) => name.startsWith("db.tmp"))).toEqual([]);
  } finally {
    await running.server.kill();
    removeFolder(folder);
  }
}

/** Crashes a follower at each failpoint of a snapshot installation. It must catch up and match its peers' hashes. */
export async function killReceiverInEach(points: readonly FailpointName[]): Promise<void> {
  const args = ["--snapshot-count=20", "--experimental-snapshot-catchup-entries=5"];
  const cluster = await TestCluster.bootstrap([undefined, undefined, undefined], args);
  try {
    for (const point of points) {
      const leader = await cluster.leader();
      const follower = cluster.running(leader);
      await follower.kill();
      const client = connect(leader.endpoint);
      for (let number = 0; number < 80; number++) await put(client, `key-${number % 7}`, `${point} ${number}`);
      client.close();
      // After a restart, the peers hold in memory only the entries after their last snapshot. Without the restart, a
      // member that has sent a snapshot retains more of its Raft log for half a minute.
      const others = cluster.members.filter((member) => member !== follower);
      await Promise.all(others.map((member) => member.kill()));
      await Promise.all(others.map((member) => cluster.start(member)));
      const receiver = cluster.launch(follower, { env: { GOFAIL_FAILPOINTS: `${point}=panic` } });
      await receiver.exitWithinTimeout();
      await expectPanic(receiver, point);
      await cluster.start(follower);
      const hashes = await cluster.hashes();
      expect(hashes, point).toEqual([hashes[0], hashes[0], hashes[0]]);
    }
  } finally {
    await cluster.close();
  }
}
