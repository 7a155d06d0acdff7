/**
 * A small real file system fills up (tmpfs, which needs root to mount). Each operation fails with the path and the
 * reason, no acknowledged write is lost, and everything works again once space is free.
 */
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readdirSync, rmSync, statfsSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { connect, get, put } from "../support/client.ts";
import {
  defaultTimeoutMs,
  program,
  removeFolder,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const callOptions = { timeoutMs: defaultTimeoutMs };
const megabyte = 1 << 20;
const noSpace = /no space left on device/;

const folder = temporaryFolder();
const disk = join(folder, "disk");
/** A file that is written to use up space, and deleted to free it. */
const ballast = join(disk, "ballast");
let canMount = false;
let server: ServerProcess | undefined;

beforeAll(() => {
  mkdirSync(disk);
  canMount = mount();
  if (!canMount) console.log("full disk: skipped, a tmpfs cannot be mounted here (it needs root)");
});
afterAll(() => {
  unmount();
  removeFolder(folder);
});
beforeEach(({ skip }) => {
  if (!canMount) skip("a tmpfs cannot be mounted");
  unmount();
  expect(mount()).toBe(true);
});
afterEach(async () => {
  await server?.kill();
  server = undefined;
});

function mount(): boolean {
  return spawnSync("mount", ["-t", "tmpfs", "-o", "size=48m", "tmpfs", disk]).status === 0;
}

function unmount(): void {
  if (canMount) spawnSync("umount", [disk]);
}

function freeBytes(): number {
  const { bavail, bsize } = statfsSync(disk);
  return bavail * bsize;
}

/** Leaves `bytes` free. */
function fillUpTo(bytes: number): void {
  rmSync(ballast, { force: true });
  try {
    writeFileSync(ballast, new Uint8Array(Math.max(0, freeBytes() - bytes)));
  } catch {
    // The member has used some of the space meanwhile, so less is free.
  }
}

async function start(): Promise<{ server: ServerProcess; client: Client }> {
  // Disable the volume reserve, to simulate another program using the last free space.
  const args = ["--snapshot-count=500", "--quorate-space-volume-reserve-bytes=-1"];
  server = await ServerProcess.start({ dataDir: join(disk, "data"), args });
  return { server, client: connect(server.endpoint) };
}

/** Puts until a put fails. @returns the last acknowledged number of each key. */
async function putUntilFull(client: Client, bytes: number): Promise<Map<string, number>> {
  const acknowledged = new Map<string, number>();
  try {
    for (let number = 0; number < 100_000; number++) {
      const key = `key-${number % 50}`;
      await put(client, key, `${number} `.padEnd(bytes, "x"));
      acknowledged.set(key, number);
    }
    throw new Error("the disk does not fill up");
  } catch {
    return acknowledged;
  }
}

async function expectAll(client: Client, acknowledged: ReadonlyMap<string, number>): Promise<void> {
  for (const [key, number] of acknowledged) {
    const found = Number.parseInt((await get(client, key)) ?? "-1", 10);
    expect(found, key).toBeGreaterThanOrEqual(number);
  }
}

test("writes: the member exits with the reason, and restarts with every acknowledged write once space is free", async () => {
  const first = await start();
  fillUpTo(6 * megabyte);
  const acknowledged = await putUntilFull(first.client, 20_000);
  first.client.close();
  expect(await first.server.exitWithinTimeout()).toBe(1);
  expect(acknowledged.size).toBe(50);
  const log = first.server.lines.join("\n");
  expect(log).toMatch(noSpace);
  expect(log).toContain(join(disk, "data/member/"));
  expect(log).toContain("free space on the file system, then restart the member");
  rmSync(ballast);
  const restarted = await start();
  await expectAll(restarted.client, acknowledged);
  await put(restarted.client, "after", "all");
  restarted.client.close();
});

test("a first start on a full disk exits with the reason, and a restart on a full disk loses nothing", async () => {
  fillUpTo(0);
  server = await ServerProcess.launch({ dataDir: join(disk, "data") });
  expect(await server.waitUntilReady()).toBe(false);
  expect(await server.exitWithinTimeout()).toBe(1);
  expect(server.lines.join("\n")).toMatch(noSpace);
  rmSync(ballast);
  const first = await start();
  await put(first.client, "a", "1");
  first.client.close();
  await first.server.stop();
  fillUpTo(0);
  const full = await ServerProcess.launch({ dataDir: join(disk, "data") });
  const isReady = await full.waitUntilReady();
  // A restart usually fits into the space that the files already occupy.
  if (!isReady) expect(full.lines.join("\n")).toMatch(noSpace);
  await full.kill();
  rmSync(ballast);
  const restarted = await start();
  expect(await get(restarted.client, "a")).toBe("1");
  restarted.client.close();
});

test("compaction: the member exits with the reason, and restarts with its data once space is free", async () => {
  const first = await start();
  let revision = 0;
  // Every second row stays, so the compaction needs new pages for each leaf.
  for (let number = 0; number < 400; number++)
    revision = await put(first.client, `key-${number >>> 1}`, "x".repeat(10_000));
  // A physical compaction commits the puts, which must not be the writes that fail.
  await first.client.call(methods.compact, { revision: 1n, physical: true }, callOptions);
  fillUpTo(64 * 1024);
  const request = { revision: BigInt(revision), physical: true };
  await expect(first.client.call(methods.compact, request, callOptions)).rejects.toThrow();
  first.client.close();
  expect(await first.server.exitWithinTimeout()).toBe(1);
  expect(first.server.lines.join("\n")).toMatch(noSpace);
  rmSync(ballast);
  const restarted = await start();
  expect(await get(restarted.client, "key-7")).toBe("x".repeat(10_000));
  const result = await restarted.client.call(methods.hashKv, { revision: 0n }, callOptions);
  expect([1n, BigInt(revision)]).toContain(result.compactRevision);
  restarted.client.close();
});

test("defragmentation: the caller gets an error, and the member keeps serving", async () => {
  const { client } = await start();
  for (let number = 0; number < 400; number++) await put(client, `key-${number}`, "x".repeat(10_000));
  fillUpTo(2 * megabyte);
  await expect(client.call(methods.defragment, {}, callOptions)).rejects.toThrow(noSpace);
  expect(readdirSync(join(disk, "data/member/snap")).filter((name) => name.startsWith("db.tmp"))).toEqual([]);
  await put(client, "after", "the error");
  rmSync(ballast);
  await client.call(methods.defragment, {}, callOptions);
  expect(await get(client, "after")).toBe("the error");
  client.close();
});

test.each([0, 64 * 1024])(
  "offline defragmentation with %i free bytes fails and leaves no temporary file",
  async (free) => {
    const { server, client } = await start();
    await put(client, "key", "x".repeat(megabyte));
    client.close();
    await server.stop();
    fillUpTo(free);
    expect(runSync(program("etcdutl"), ["defrag", "--data-dir", join(disk, "data")]).stderr).toMatch(noSpace);
    expect(readdirSync(join(disk, "data/member/snap")).filter((name) => name.startsWith("db"))).toEqual(["db"]);
  },
);

test("snapshot save, restore and backup: the error names the file, no partial files remain, and a retry with free space succeeds", async () => {
  const dataDir = join(folder, "elsewhere");
  server = await ServerProcess.start({ dataDir });
  const client = connect(server.endpoint);
  for (let number = 0; number < 400; number++) await put(client, `key-${number}`, "x".repeat(10_000));
  client.close();
  const snapshot = join(disk, "snapshot.db");
  const savedSnapshot = join(folder, "snapshot.db");
  const endpoint = `--endpoints=${server.endpoint}`;
  const operations: { run: () => ReturnType<typeof runSync>; path: string }[] = [
    { run: () => runSync(program("etcdctl"), [endpoint, "snapshot", "save", snapshot]), path: snapshot },
    {
      run: () =>
        runSync(program("etcdutl"), ["snapshot", "restore", savedSnapshot, `--data-dir=${join(disk, "restored")}`]),
      path: join(disk, "restored"),
    },
    {
      run: () => runSync(program("quorate"), ["backup", "save", endpoint, `--dir=${join(disk, "backups")}`]),
      path: join(disk, "backups"),
    },
  ];
  expect(runSync(program("etcdctl"), [endpoint, "snapshot", "save", savedSnapshot]).code).toBe(0);
  for (const { run, path } of operations) {
    fillUpTo(2 * megabyte);
    const failed = run();
    expect(failed.code, failed.stderr).not.toBe(0);
    expect(failed.stderr).toMatch(noSpace);
    expect(failed.stderr).toContain(path);
    const leftovers = existsSync(path) ? readdirSync(path) : [];
    expect(leftovers).toEqual([]);
    rmSync(ballast);
    const result = run();
    expect(result.code, result.stderr).toBe(0);
    rmSync(path, { recursive: true });
  }
});

test("`history --from` and `undelete --from` need temporary space only for the database", async () => {
  server = await ServerProcess.start({ dataDir: join(folder, "history") });
  const client = connect(server.endpoint);
  const quorate = (...args: string[]) =>
    runSync(program("quorate"), [...args, `--endpoints=${server?.endpoint}`], { env: { TMPDIR: disk } });
  // These keys exceed the memory of the sorter.
  await Promise.all(Array.from({ length: 700 }, (_, key) => put(client, `/${key}`.padEnd(10_000), "")));
  await put(client, "/config", "compacted value");
  await put(client, "/deleted", "deleted value");
  const repository = join(folder, "repository");
  expect(quorate("backup", "save", `--dir=${repository}`)).toMatchObject({ code: 0 });
  await client.call(methods.deleteRange, { key: Buffer.from("/deleted") }, callOptions);
  const revision = BigInt(await put(client, "/config", "current value"));
  await client.call(methods.compact, { revision, physical: true }, callOptions);
  client.close();
  const [backup] = readdirSync(repository).filter((name) => name.endsWith(".db"));
  fillUpTo(statSync(join(repository, backup)).size + 3 * megabyte);
  expect(quorate("history", "/config", `--from=${repository}`)).toMatchObject({
    code: 0,
    stdout: expect.stringContaining("compacted value"),
  });
  expect(quorate("undelete", "/", `--from=${repository}`, "--dry-run")).toMatchObject({
    // The deletion is later than the snapshot.
    code: 3,
    stdout: expect.stringContaining("/deleted"),
  });
});
