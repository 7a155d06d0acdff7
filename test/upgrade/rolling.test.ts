/** Three members with mutual TLS and a continuous backup upgrade from the previous release under load, and roll back. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Client, connect } from "../../src/client/api/index.ts";
import { quorateVersion } from "../../src/embed/version.ts";
import { CertificateAuthority } from "../support/certificates.ts";
import { eventually } from "../support/eventually.ts";
import {
  freePorts,
  memberFlags,
  removeFolder,
  root,
  runAsync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";
import { clientFlags, mutualTlsFlags } from "../support/tls-member.ts";
import { buildPreviousRelease, previousRelease } from "./previous-release.ts";

const indexes = [0, 1, 2];
const currentBin = join(root, "bin");
/** A member that misses more entries than this needs a snapshot. */
const retainedEntries = 100;

const folder = temporaryFolder();
const repository = join(folder, "repository");
const authority = new CertificateAuthority(folder);
const pair = authority.sign("member", { usage: ["serverAuth", "clientAuth"], names: ["IP:127.0.0.1"] });
const members: ServerProcess[] = [];
const exitedMembers: ServerProcess[] = [];
let ports: number[];
let previousBin: string;

const clientUrl = (index: number): string => `https://127.0.0.1:${ports[2 * index]}`;
const peerUrl = (index: number): string => `https://127.0.0.1:${ports[2 * index + 1]}`;

beforeAll(async () => {
  previousBin = buildPreviousRelease();
  ports = await freePorts(6);
});

afterAll(async () => {
  await Promise.all(members.map((member) => member.kill()));
  removeFolder(folder);
});

async function start(index: number, bin: string): Promise<void> {
  const name = `m${index}`;
  const initialCluster = indexes.map((each) => `m${each}=${peerUrl(each)}`).join();
  const flags = [
    ...memberFlags({
      name,
      dataDir: join(folder, name),
      clientUrl: clientUrl(index),
      peerUrl: peerUrl(index),
      initialCluster,
    }),
    ...mutualTlsFlags(pair, authority),
    `--snapshot-count=${retainedEntries}`,
    `--snapshot-catchup-entries=${retainedEntries}`,
    "--corrupt-check-time=3s",
    `--quorate-backup-url=${repository}`,
  ];
  const command = join(bin, "etcd");
  members[index] = ServerProcess.spawn({ command, flags, env: {}, port: ports[2 * index], peerUrl: peerUrl(index) });
  expect(await members[index].waitUntilReady(), members[index].lines.join("\n")).toBe(true);
}

async function run(command: string, ...args: string[]): Promise<string> {
  const { code, stdout, stderr } = await runAsync(command, args);
  expect(code, stderr).toBe(0);
  return stdout;
}

function etcdctl(...args: string[]): Promise<string> {
  const connection = [`--endpoints=${indexes.map(clientUrl).join()}`, ...clientFlags(authority, pair)];
  return run(join(currentBin, "etcdctl"), ...connection, "--dial-timeout=10s", "--command-timeout=20s", ...args);
}

async function makeLeader(index: number): Promise<void> {
  await eventually(`m${index} leads`, async () => {
    const row = (await etcdctl("member", "list")).split("\n").find((line) => line.includes(peerUrl(index))) ?? "";
    await etcdctl("move-leader", row.split(",")[0]);
  });
}

async function expectEqualHashes(revision: number): Promise<void> {
  const output = await eventually("all members have the revision", () =>
    etcdctl("endpoint", "hashkv", `--rev=${revision}`),
  );
  const hashes = Array.from(output.matchAll(/^\S+, (\d+)/gm), ([, hash]) => hash);
  expect(hashes).toEqual(indexes.map(() => hashes[0]));
}

/** Concurrent puts of distinct keys, and a watch on them. */
class Load {
  /** The revision of each acknowledged put, by key. */
  readonly acknowledged = new Map<string, number>();
  readonly watchedRevisions: number[] = [];
  revision = 0;
  readonly #abort = new AbortController();
  readonly #tasks: Promise<unknown>;

  constructor(client: Client) {
    this.#tasks = Promise.all([this.#watch(client), ...indexes.map((writer) => this.#write(client, writer))]);
  }

  async waitForWrites(count: number): Promise<void> {
    const target = this.acknowledged.size + count;
    await eventually(`${count} more writes are acknowledged`, () => this.acknowledged.size >= target);
  }

  async stop(): Promise<void> {
    const { revision } = this;
    await eventually("the watch has caught up", () => (this.watchedRevisions.at(-1) ?? 0) >= revision);
    this.#abort.abort();
    await this.#tasks;
  }

  async #write(client: Client, writer: number): Promise<void> {
    for (let count = 0; !this.#abort.signal.aborted; count++) {
      const key = `load/${writer}/${count}`;
      // A put that fails during a restart may or may not have been applied.
      const response = await client.put(key, key, { timeoutMs: 3_000 }).catch(() => undefined);
      if (response !== undefined) this.acknowledged.set(key, response.revision);
      this.revision = Math.max(this.revision, response?.revision ?? 0);
      await sleep(10);
    }
  }

  async #watch(client: Client): Promise<void> {
    const { signal } = this.#abort;
    try {
      for await (const event of await client.watch({ prefix: "" }, { fromRevision: 2, signal }))
        this.watchedRevisions.push(event.modRevision);
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }
}

test(`a cluster of ${previousRelease.version} upgrades one member at a time, and rolls back`, async () => {
  expect(await run(join(previousBin, "quorate"), "--version")).toContain(
    `quorate Version: ${previousRelease.version}\n`,
  );
  expect(await run(join(currentBin, "quorate"), "--version")).toContain(`quorate Version: ${quorateVersion}\n`);
  await Promise.all(indexes.map((index) => start(index, previousBin)));
  const tls = { caFile: authority.cert, certFile: pair.cert, keyFile: pair.key };
  await using client = await connect({ endpoints: indexes.map(clientUrl), tls, timeoutMs: 60_000 });
  const lease = /lease (\w+) granted/.exec(await etcdctl("lease", "grant", "3600"))?.[1] ?? "";
  await etcdctl("put", "leased", "value", `--lease=${lease}`);
  const load = new Load(client);
  await load.waitForWrites(retainedEntries);

  for (const bin of [currentBin, previousBin]) {
    for (const index of indexes) {
      // m1 crashes, so the other release replays its WAL. The first two miss enough entries to need the leader's snapshot.
      if (index === 1) await members[index].kill();
      else expect(await members[index].stop()).toBe(0);
      exitedMembers.push(members[index]);
      await load.waitForWrites(index < 2 ? 3 * retainedEntries : 1);
      await start(index, bin);
      await expectEqualHashes(load.revision);
      if (index < 2) expect(members[index].lines.join("\n")).toContain("applied snapshot");
      await makeLeader(index);
      await load.waitForWrites(retainedEntries);
    }
  }
  await load.stop();

  const stored = new Map<string, number>();
  for await (const { key, modRevision } of await client.list({ prefix: "load/" })) stored.set(key, modRevision);
  expect([...load.acknowledged].filter(([key, revision]) => stored.get(key) !== revision)).toEqual([]);
  expect(load.watchedRevisions).toEqual(load.watchedRevisions.map((_, position) => position + 2));
  await expectEqualHashes(load.revision);
  expect(await etcdctl("lease", "timetolive", lease, "--keys")).toContain("attached keys([leased])");
  expect(await etcdctl("alarm", "list")).toBe("");
  const lines = [...exitedMembers, ...members].flatMap((member) => member.lines);
  expect(lines.filter((line) => /"level":"(fatal|panic)"|hash mismatch/.test(line))).toEqual([]);

  // Both releases wrote to the repository, and both must restore the last write from it.
  for (const [attempt, bin] of [previousBin, currentBin].entries()) {
    const target = [`--to-revision=${load.revision}`, `--data-dir=${join(folder, `restored-${attempt}`)}`];
    await eventually(`${bin} restores the backup`, () =>
      run(join(bin, "quorate"), "restore", `--from=${repository}`, ...target),
    );
  }
  for (const member of members) await member.stop();
  for (const bin of [previousBin, currentBin]) await run(join(bin, "quorate"), "backup", "verify", repository);
});
