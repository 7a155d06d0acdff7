/**
 * Logs that versions up to 0.1.0 have written over on a busy machine: the start mends them, and nothing that was acknowledged is
 * lost. Processes on real files.
 */
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { type ClusterMember, TestCluster } from "../support/cluster.ts";
import { testPlatform } from "../support/member.ts";
import { type Batch, overwrite, rewriteFile } from "../support/overwritten-log.ts";
import {
  freePorts,
  type Ports,
  program,
  removeFolder,
  runToEnd,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const { disk } = testPlatform();
const mended = "repaired a WAL that an earlier version had partly overwritten";
const everyKey = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
/** The database gets nothing more from here on. */
const neverCommits = ["--backend-batch-interval=1h", "--backend-batch-limit=1000000"];
const zeros = 512 << 10;

interface Contents {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly term: bigint;
  readonly pairs: readonly string[];
}

function read(endpoint: string): Promise<Contents> {
  return withClient(endpoint, async (client) => {
    const { kvs, header } = await client.call(methods.range, everyKey);
    const { memberId = 0n, clusterId = 0n, raftTerm = 0n } = header ?? {};
    const pairs = kvs.map(
      ({ key, value, modRevision }) => `${Buffer.from(key).toString()} ${modRevision} ${value.length}`,
    );
    return { memberId, clusterId, term: raftTerm, pairs };
  });
}

/** The segments of a log, oldest first. */
function segmentsOf(dataDir: string): string[] {
  const directory = join(dataDir, "member/wal");
  const names = readdirSync(directory).filter((name) => name.endsWith(".wal"));
  return names.toSorted().map((name) => join(directory, name));
}

async function write(endpoint: string, name: string, count: number, size = 40): Promise<void> {
  await withClient(endpoint, async (client) => {
    for (let number = 0; number < count; number++) await put(client, `${name}-${number}`, "x".repeat(size + number));
  });
}

describe("one member", () => {
  interface Sound {
    readonly dataDir: string;
    readonly contents: Contents;
  }
  const folder = temporaryFolder();
  let ports: Ports;
  let plain: Sound;
  let withSnapshots: Sound;
  let long: Sound;
  let copies = 0;
  let running: ServerProcess | undefined;

  const start = (dataDir: string, ...args: string[]): Promise<ServerProcess> =>
    ServerProcess.start({ dataDir, ports, args });

  /** Stopped with most of its data in the database, then killed with some in the log alone. */
  async function live(name: string, puts: number, size: number, ...args: string[]): Promise<Sound> {
    const dataDir = join(folder, name);
    let server = await start(dataDir, ...args);
    await write(server.endpoint, "early", puts, size);
    await server.stop();
    server = await start(dataDir, ...neverCommits, ...args);
    await write(server.endpoint, "late", 20);
    const contents = await read(server.endpoint);
    await server.kill();
    return { dataDir, contents };
  }

  beforeAll(async () => {
    const [client, peer] = await freePorts(2);
    ports = { client, peer };
    plain = await live("plain", 60, 15_000);
    withSnapshots = await live("snapshots", 60, 100, "--snapshot-count=25");
    long = await live("long", 70, 1_000_000);
    expect(segmentsOf(long.dataDir).length).toBe(2);
  });
  afterEach(async () => {
    await running?.kill();
    running = undefined;
  });
  afterAll(() => removeFolder(folder));

  function copyOf(sound: Sound): string {
    const dataDir = join(folder, `copy-${copies++}`);
    cpSync(sound.dataDir, dataDir, { recursive: true });
    return dataDir;
  }

  async function expectAll(dataDir: string, { contents }: Sound): Promise<ServerProcess> {
    const server = await start(dataDir);
    running = server;
    const found = await read(server.endpoint);
    expect(found).toEqual({ ...contents, term: found.term });
    expect(found.term).toBeGreaterThan(contents.term);
    return server;
  }

  const repeated = { fate: "repeated" } as const;
  const placed = { fate: "placed", records: 6 } as const;
  const cases: [string, () => Sound, number, Batch[]][] = [
    ["a batch lies over the beginning", () => plain, 0, [repeated, placed]],
    ["several batches behind each other", () => plain, 0, [repeated, placed, repeated, repeated, placed]],
    ["the newest ones lie there alone", () => plain, 0, [repeated, { fate: "misplaced", records: 8 }]],
    ["behind a raft snapshot", () => withSnapshots, 0, [repeated, placed]],
    ["the first of several segments", () => long, 0, [repeated, placed]],
    ["a later segment", () => long, 1, [repeated, placed]],
    ["512 KiB of zeros behind the batch", () => plain, 0, [{ ...repeated, zeros }, placed]],
  ];

  test.each(cases)("%s: it starts with everything, as who it was", async (_, sound, segment, batches) => {
    const dataDir = copyOf(sound());
    overwrite(disk, segmentsOf(dataDir)[segment], ...batches);
    const server = await expectAll(dataDir, sound());
    expect(server.lines.join("\n")).toContain(mended);
    // What it leaves fits together (ETCD_VERIFY).
    expect(await server.stop()).toBe(0);
  });

  test("killed while it mends, it goes on with that", async () => {
    const dataDir = copyOf(long);
    for (const path of segmentsOf(dataDir)) overwrite(disk, path, repeated, placed);
    const killed = await ServerProcess.launch({ dataDir, ports });
    await killed.waitForLine("restarted the WAL from a snapshot");
    await killed.kill();
    const server = await expectAll(dataDir, long);
    expect(segmentsOf(dataDir).length).toBe(1);
    await server.kill();
    const again = await expectAll(dataDir, long);
    expect(again.lines.join("\n")).not.toContain(mended);
  });

  test("etcdutl says what to do", () => {
    const dataDir = copyOf(plain);
    overwrite(disk, segmentsOf(dataDir)[0], repeated, placed);
    const result = runToEnd(program("etcdutl"), ["migrate", "--data-dir", dataDir, "--target-version", "3.5"]);
    expect(result.code).toBe(1);
    expect(result.stderr).toContain("start the member once to repair it");
  });

  const refused: [string, (path: string) => void][] = [
    // The newest entries are in the log alone.
    [
      "an entry that the database has not is missing",
      (path) => overwrite(disk, path, repeated, { fate: "lost" }, placed),
    ],
    ["nothing else than zeros lies over the beginning", (path) => rewriteFile(disk, path, () => [{ fate: "lost" }])],
  ];

  test.each(refused)("%s: the log is refused as before, and stays as it is", async (_, damage) => {
    const dataDir = copyOf(plain);
    const [path] = segmentsOf(dataDir);
    damage(path);
    const before = readFileSync(path);
    const server = await ServerProcess.launch({ dataDir, ports });
    running = server;
    expect(await server.ends()).toBe(1);
    const last = server.lines.at(-1);
    expect(last).toContain("the data of this member cannot be used");
    expect(last).toContain(path);
    expect(segmentsOf(dataDir)).toEqual([path]);
    expect(before.equals(readFileSync(path))).toBe(true);
  });
});

test("members of a cluster stay who they are, and get what was written meanwhile", async () => {
  const cluster = await TestCluster.found([undefined, undefined, undefined]);
  const expectMended = async (member: ClusterMember): Promise<void> => {
    const before = await member.status();
    // Its database has everything then.
    await member.stop();
    overwrite(disk, segmentsOf(member.dataDir)[0], { fate: "repeated" }, { fate: "placed" });
    await cluster.leader();
    await write(cluster.running().endpoint, "meanwhile", 20);
    await cluster.start(member);
    expect(member.lines.join("\n")).toContain(mended);
    expect((await member.status()).memberId).toBe(before.memberId);
    expect(new Set((await cluster.hashes()).map(({ hash }) => hash)).size).toBe(1);
  };
  try {
    const [first, , founder] = cluster.members;
    await write(first.endpoint, "early", 50);
    await expectMended(founder);
    // Its id does not tell whose cluster it is: the others do.
    await expectMended(await cluster.join("m4"));
  } finally {
    await cluster.close();
  }
});
