/**
 * WALs that versions up to 0.1.0 partly overwrote on a busy machine. A member repairs them at startup without losing an
 * acknowledged write. These tests use real processes and files.
 */
import { cpSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { type ClusterMember, TestCluster } from "../support/cluster.ts";
import { testPlatform } from "../support/member.ts";
import { type Batch, overwrite, rewriteFile } from "../support/overwritten-wal.ts";
import {
  freePorts,
  type Ports,
  program,
  removeFolder,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const { disk } = testPlatform();
const repairedMessage = "repaired a WAL that an earlier version had partly overwritten";
const everyKey = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };
/** Flags that prevent further backend commits. */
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

/** The WAL segments, oldest first. */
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
  interface Baseline {
    readonly dataDir: string;
    readonly contents: Contents;
  }
  const folder = temporaryFolder();
  let ports: Ports;
  let plain: Baseline;
  let withSnapshots: Baseline;
  let long: Baseline;
  let copies = 0;
  let running: ServerProcess | undefined;

  const start = (dataDir: string, ...args: string[]): Promise<ServerProcess> =>
    ServerProcess.start({ dataDir, ports, args });

  /** Creates a data directory with most writes in the database and the last ones only in the WAL. */
  async function createBaseline(name: string, puts: number, size: number, ...args: string[]): Promise<Baseline> {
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
    plain = await createBaseline("plain", 60, 15_000);
    withSnapshots = await createBaseline("snapshots", 60, 100, "--snapshot-count=25");
    long = await createBaseline("long", 70, 1_000_000);
    expect(segmentsOf(long.dataDir).length).toBe(2);
  });
  afterEach(async () => {
    await running?.kill();
    running = undefined;
  });
  afterAll(() => removeFolder(folder));

  function copyOf(baseline: Baseline): string {
    const dataDir = join(folder, `copy-${copies++}`);
    cpSync(baseline.dataDir, dataDir, { recursive: true });
    return dataDir;
  }

  async function expectAll(dataDir: string, { contents }: Baseline): Promise<ServerProcess> {
    const server = await start(dataDir);
    running = server;
    const found = await read(server.endpoint);
    expect(found).toEqual({ ...contents, term: found.term });
    expect(found.term).toBeGreaterThan(contents.term);
    return server;
  }

  const repeated = { fate: "repeated" } as const;
  const placed = { fate: "placed", records: 6 } as const;
  const cases: [string, () => Baseline, number, Batch[]][] = [
    ["a batch overwrites the beginning", () => plain, 0, [repeated, placed]],
    ["several consecutive batches", () => plain, 0, [repeated, placed, repeated, repeated, placed]],
    ["the newest records are only at the beginning", () => plain, 0, [repeated, { fate: "misplaced", records: 8 }]],
    ["after a Raft snapshot", () => withSnapshots, 0, [repeated, placed]],
    ["the first of several segments", () => long, 0, [repeated, placed]],
    ["a later segment", () => long, 1, [repeated, placed]],
    ["512 KiB of zeros after the batch", () => plain, 0, [{ ...repeated, zeros }, placed]],
  ];

  test.each(cases)(
    "%s: the member starts with all its data and its identity",
    async (_, baseline, segment, batches) => {
      const dataDir = copyOf(baseline());
      overwrite(disk, segmentsOf(dataDir)[segment], ...batches);
      const server = await expectAll(dataDir, baseline());
      expect(server.lines.join("\n")).toContain(repairedMessage);
      // The shutdown verifies that the files are consistent (ETCD_VERIFY).
      expect(await server.stop()).toBe(0);
    },
  );

  test("a member that is killed during the repair resumes it", async () => {
    const dataDir = copyOf(long);
    for (const path of segmentsOf(dataDir)) overwrite(disk, path, repeated, placed);
    const killed = await ServerProcess.launch({ dataDir, ports });
    expect(await killed.waitForLine("restarted the WAL from a snapshot")).toBe(true);
    await killed.kill();
    const server = await expectAll(dataDir, long);
    expect(segmentsOf(dataDir).length).toBe(1);
    await server.kill();
    const again = await expectAll(dataDir, long);
    expect(again.lines.join("\n")).not.toContain(repairedMessage);
  });

  test("etcdutl reports how to repair the WAL", () => {
    const dataDir = copyOf(plain);
    overwrite(disk, segmentsOf(dataDir)[0], repeated, placed);
    const result = runSync(program("etcdutl"), ["migrate", "--data-dir", dataDir, "--target-version", "3.5"]);
    expect(result.code).toBe(1);
    expect(result.stderr).toContain("start the member once to repair it");
  });

  const unrepairable: [string, (path: string) => void][] = [
    // The newest entries are only in the WAL.
    [
      "an entry that the database lacks is missing",
      (path) => overwrite(disk, path, repeated, { fate: "lost" }, placed),
    ],
    ["only zeros overwrite the beginning", (path) => rewriteFile(disk, path, () => [{ fate: "lost" }])],
  ];

  test.each(unrepairable)("%s: the member refuses to start and leaves the WAL unchanged", async (_, damage) => {
    const dataDir = copyOf(plain);
    const [path] = segmentsOf(dataDir);
    damage(path);
    const before = readFileSync(path);
    const server = await ServerProcess.launch({ dataDir, ports });
    running = server;
    expect(await server.exitWithinTimeout()).toBe(1);
    const last = server.lines.at(-1);
    expect(last).toContain("the data of this member cannot be used");
    expect(last).toContain(path);
    expect(segmentsOf(dataDir)).toEqual([path]);
    expect(before.equals(readFileSync(path))).toBe(true);
  });
});

test("repaired members of a cluster keep their IDs and catch up", async () => {
  const cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
  const expectRepaired = async (member: ClusterMember): Promise<void> => {
    const before = await member.status();
    // After a graceful shutdown its database has every entry.
    await member.stop();
    overwrite(disk, segmentsOf(member.dataDir)[0], { fate: "repeated" }, { fate: "placed" });
    await cluster.leader();
    await write(cluster.running().endpoint, "meanwhile", 20);
    await cluster.start(member);
    expect(member.lines.join("\n")).toContain(repairedMessage);
    expect((await member.status()).memberId).toBe(before.memberId);
    expect(new Set((await cluster.hashes()).map(({ hash }) => hash)).size).toBe(1);
  };
  try {
    const [first, , initialMember] = cluster.members;
    await write(first.endpoint, "early", 50);
    await expectRepaired(initialMember);
    // A joined member cannot derive the cluster ID from its own ID, so it asks its peers.
    await expectRepaired(await cluster.join("m4"));
  } finally {
    await cluster.close();
  }
});
