/**
 * Mutual exclusion of quorate programs on one data directory, and the ownership of the files that root creates for
 * another user.
 */
import { chmodSync, chownSync, lstatSync, mkdirSync, readdirSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { get, put, withClient } from "../support/client.ts";
import { program, removeFolder, runAsync, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";

const isRoot = process.getuid?.() === 0;
const isolation = ["--net", "--pid", "--fork", "--kill-child", "--mount", "--mount-proc"];
const withoutProc = 'mount -t tmpfs none /proc && PATH=$0 exec "$@"';
const isolated = (path: string): string[] => ["unshare", ...isolation, "sh", "-c", withoutProc, path, process.execPath];
/** A Node.js that is linked against libnode needs /proc to find it. */
const canIsolate = isRoot && runSync("env", [...isolated(""), "--version"]).code === 0;

const servers: ServerProcess[] = [];
let folder: string;
let dataDir: string;
/** A PATH with `node` only. */
let barePath: string;

beforeEach(() => {
  folder = temporaryFolder();
  dataDir = join(folder, "data");
  barePath = join(folder, "bin");
  mkdirSync(barePath);
  symlinkSync(process.execPath, join(barePath, "node"));
});
afterEach(async () => {
  for (const server of servers.splice(0)) await server.kill();
  removeFolder(folder);
});

async function start(options: Partial<Parameters<typeof ServerProcess.start>[0]> = {}): Promise<ServerProcess> {
  const server = await ServerProcess.start({ dataDir, ...options });
  servers.push(server);
  return server;
}

const entries = (path: string): string[] =>
  readdirSync(path, { recursive: true }).map((name) => join(path, String(name)));

test("a member excludes tools and members across a defragmentation, until kill -9", async () => {
  const env = { PATH: barePath };
  const first = await start({ env });
  await withClient(first.endpoint, (client) => put(client, "key", "value"));
  const download = join(dataDir, "member", "snap", "tmp123");
  writeFileSync(download, "a snapshot that is being received");
  const second = await ServerProcess.launch({ dataDir, env });
  servers.push(second);
  await withClient(first.endpoint, (client) => client.call(methods.defragment, {}));
  const attempts = await Promise.all([
    runAsync(program("etcdutl"), ["defrag", "--data-dir", dataDir, "--timeout=100ms"]),
    runAsync(program("etcdutl"), ["migrate", "--data-dir", dataDir, "--target-version=3.5", "--timeout=100ms"], env),
    runAsync(program("quorate"), ["recover", "--from", dataDir], env),
  ]);
  for (const { stderr } of attempts) expect(stderr).toMatch(/is locked by another process|is in use/);
  expect(await second.waitForLine("another process is using this data directory")).toBe(true);
  expect(statSync(download).size).toBeGreaterThan(0);
  expect(runSync(program("etcdutl"), ["hashkv", join(dataDir, "member", "snap", "db")], { env }).code).toBe(0);

  const copy = join(folder, "copy");
  expect(runSync("cp", ["-a", dataDir, copy]).code).toBe(0);
  expect(runSync(program("etcdutl"), ["defrag", "--data-dir", copy, "--timeout=1ms"]).code).toBe(0);

  await first.kill();
  expect(await second.waitUntilReady()).toBe(true);
  expect(await withClient(second.endpoint, (client) => get(client, "key"))).toBe("value");
  expect(entries(dataDir).filter((path) => lstatSync(path).isSocket())).toEqual([]);
});

test.runIf(canIsolate)("a member excludes a tool in other network and PID namespaces without /proc", async () => {
  const tool = [program("etcdutl"), "defrag", "--data-dir", dataDir, "--timeout=1ms"];
  const defragment = () => runAsync("env", [...isolated(barePath), ...tool]);
  const server = await start({ env: { PATH: barePath } });
  expect((await defragment()).stderr).toContain("is locked by another process");
  await server.kill();
  expect((await defragment()).code).toBe(0);
});

test.runIf(process.platform === "linux")("a member that cannot lock does not start, and logs why", async () => {
  const server = await ServerProcess.launch({ dataDir, env: { NODE_OPTIONS: "--no-experimental-ffi" } });
  servers.push(server);
  expect(await server.waitUntilReady()).toBe(false);
  expect(await server.waitForLine(`cannot lock ${dataDir}: this Node.js has no node:ffi`)).toBe(true);
  expect(entries(dataDir)).toEqual([]);
});

test.runIf(isRoot)("root leaves only files that belong to the owner of the data directory", async () => {
  const owner = 65_534;
  const foreign = (...roots: string[]): string[] =>
    roots
      .flatMap((root) => [root, ...entries(root)])
      .filter((path) => lstatSync(path).uid !== owner || lstatSync(path).gid !== owner);
  const [restored, snapshot, wals] = ["restored", "snapshot.db", "wals"].map((name) => join(folder, name));
  for (const path of [dataDir, restored]) {
    mkdirSync(path, 0o700);
    chownSync(path, owner, owner);
  }
  const server = await start({ args: ["--snapshot-count=2", "--peer-auto-tls"] });
  const database = join(dataDir, "member", "snap", "db");
  chmodSync(database, 0o640);
  await withClient(server.endpoint, async (client) => {
    for (let count = 0; count < 5; count++) await put(client, "key", "value");
    await client.call(methods.defragment, {});
  });
  expect(runSync(program("etcdctl"), ["--endpoints", server.endpoint, "snapshot", "save", snapshot]).code).toBe(0);
  const backups = join(folder, "backups");
  const save = ["backup", "save", "--endpoints", server.endpoint, "--dir", backups];
  expect(runSync(program("quorate"), save).code).toBe(0);
  for (const path of [backups, ...entries(backups)]) chownSync(path, owner, owner);
  await withClient(server.endpoint, (client) => put(client, "key", "value"));
  expect(runSync(program("quorate"), save).code).toBe(0);
  expect(foreign(backups)).toEqual([]);
  await server.stop();
  expect(entries(dataDir).some((path) => path.endsWith(".snap"))).toBe(true);
  expect(runSync(program("etcdutl"), ["defrag", "--data-dir", dataDir]).code).toBe(0);
  expect(foreign(dataDir)).toEqual([]);
  expect(statSync(database).mode & 0o777).toBe(0o640);

  const restore = ["snapshot", "restore", snapshot, "--data-dir", restored, "--wal-dir", join(wals, "wal")];
  expect(runSync(program("etcdutl"), restore).code).toBe(0);
  expect(foreign(restored, wals)).toEqual([]);
  expect(statSync(folder).uid).toBe(0);
});

test.runIf(isRoot)(
  "recover keeps the owner and permissions of an in-place member, regardless of the owner of the first source",
  async () => {
    const owner = 65_534;
    const walDir = join(dataDir, "dedicated-wal");
    mkdirSync(dataDir, 0o700);
    chownSync(dataDir, owner, owner);
    await (await start({ args: ["--wal-dir", walDir] })).stop();
    const database = join(dataDir, "member", "snap", "db");
    chmodSync(database, 0o640);
    const copy = join(folder, "copy");
    expect(runSync("cp", ["-r", dataDir, copy]).code).toBe(0);
    const ssh = join(folder, "ssh");
    writeFileSync(ssh, '#!/bin/sh\nfor last; do :; done\nexec sh -c "$last"\n', { mode: 0o755 });

    const remote = ["--ssh", ssh, "--from", `node1:${copy}`, "--wal-dir", join(copy, "dedicated-wal")];
    const recover = ["recover", ...remote, "--from", dataDir, "--wal-dir", walDir, "-w", "json"];
    const { clusterId } = JSON.parse(runSync(program("quorate"), recover).stdout) as { clusterId: string };
    const { code, stderr } = runSync(program("quorate"), [...recover, "--yes", clusterId]);
    expect(code, stderr).toBe(0);
    expect(readdirSync(dataDir)).toContainEqual(expect.stringMatching(/^member\.before-/));
    expect(entries(dataDir).filter((path) => lstatSync(path).uid !== owner)).toEqual([]);
    expect(statSync(database).mode & 0o777).toBe(0o640);
  },
);
