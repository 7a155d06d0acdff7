/**
 * Point-in-time copies of a running member's data directory, as a volume snapshot makes them. A member starts on each
 * copy, and its database can be restored as a snapshot.
 */
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { bytes, connect, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import {
  defaultTimeoutMs,
  program,
  removeFolder,
  runAsync,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const copies = 4;
const writers = 6;
const keys = 500;
const callOptions = { timeoutMs: defaultTimeoutMs };
/** WAL segments are cut and purged, Raft snapshots are saved and revisions are compacted while the copies are made. */
const flags = ["--snapshot-count=200", "--max-wals=2", "--max-snapshots=2", "--backend-batch-interval=20ms"];
const compactEvery = 400;

let folder: string;
let server: ServerProcess;
let load: Load;

/** Continuously writes and overwrites keys, and compacts periodically. */
class Load {
  /** The newest revision that was acknowledged. */
  revision = 0;
  readonly #client = connect(server.endpoint);
  readonly #done: Promise<unknown>;
  #isStopped = false;
  #next = 0;

  constructor() {
    this.#done = Promise.all(Array.from({ length: writers }, () => this.#run()));
  }

  async waitForRevision(revision: number): Promise<void> {
    await eventually(`revision ${revision} is written`, () => this.revision >= revision);
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
    this.#client.close();
  }

  async #run(): Promise<void> {
    while (!this.#isStopped) {
      const number = this.#next++;
      const pair = { key: bytes(`key/${number % keys}`), value: bytes(`${number} `.repeat(1 + (number % 300))) };
      const { header } = await this.#client.call(methods.put, pair, callOptions);
      const revision = Number(header?.revision);
      this.revision = Math.max(this.revision, revision);
      if (revision % compactEvery === 0) {
        await this.#client.call(methods.compact, { revision: BigInt(revision - compactEvery / 2) }, callOptions);
      }
    }
  }
}

beforeEach(async () => {
  folder = temporaryFolder();
  server = await ServerProcess.start({ dataDir: join(folder, "data"), args: flags });
  load = new Load();
});

afterEach(async () => {
  server.signal("SIGCONT");
  await load.stop();
  await server.kill();
  removeFolder(folder);
});

function copyDirectory(name: string): string {
  const copy = join(folder, name);
  const { code, stderr } = runSync("cp", ["-r", "--sparse=always", join(folder, "data"), copy]);
  expect(code, stderr).toBe(0);
  return copy;
}

/** Starts a member on the directory and returns its revision and key count. */
async function servedBy(dataDir: string): Promise<{ revision: number; count: number }> {
  const other = await ServerProcess.start({ dataDir });
  try {
    return await withClient(other.endpoint, async (client) => {
      const range = { key: bytes("key/"), rangeEnd: bytes("key0") };
      const { header, count } = await client.call(methods.range, range, callOptions);
      return { revision: Number(header?.revision), count: Number(count) };
    });
  } finally {
    await other.kill();
  }
}

test("a point-in-time copy starts with every acknowledged write, and its database alone can be restored", async () => {
  for (let number = 1; number <= copies; number++) {
    await load.waitForRevision(number * 2 * keys);
    server.signal("SIGSTOP");
    const acknowledged = load.revision;
    const copy = copyDirectory(`moment${number}`);
    server.signal("SIGCONT");
    const database = join(copy, "member", "snap", "db");
    const restored = join(folder, `restored${number}`);
    const args = ["snapshot", "restore", database, "--skip-hash-check", "--data-dir", restored];
    const { code, stderr } = await runAsync(program("etcdutl"), args);
    expect(code, stderr).toBe(0);
    for (const dataDir of [copy, restored]) {
      const served = await servedBy(dataDir);
      expect(served.count).toBe(keys);
      // The WAL holds the writes that the database has not committed yet.
      if (dataDir === copy) expect(served.revision).toBeGreaterThanOrEqual(acknowledged);
    }
  }
});
