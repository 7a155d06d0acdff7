/** A FUSE volume is unmounted lazily and mounted again under a member, with various caches, inode numbers and locks. Needs root and bindfs. */
import { type ChildProcess, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test } from "vitest";
import { get, put } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { program, removeFolder, runSync, temporaryFolder } from "../support/process.ts";

const canMount = process.getuid?.() === 0 && existsSync("/dev/fuse") && spawnSync("bindfs", ["--version"]).status === 0;
const longCaches = ["-o", "kernel_cache,attr_timeout=3600,entry_timeout=3600"];
const value = "x".repeat(1_000_000);

let folder: string;
let volume: string;
let cluster: TestCluster;
let member: ClusterMember;
/** The file system processes, the newest last. */
let servers: ChildProcess[];

beforeEach(({ skip }) => {
  if (!canMount) skip("bindfs cannot mount here");
  folder = temporaryFolder();
  volume = join(folder, "volume");
  servers = [];
  for (const name of ["files", "volume"]) mkdirSync(join(folder, name));
});
afterEach(async () => {
  if (!canMount) return;
  await cluster.killAll();
  unmount();
  for (const server of servers) await kill(server);
  removeFolder(folder);
});

async function mount(options: readonly string[], source = "files"): Promise<void> {
  servers.push(spawn("bindfs", ["-f", ...options, join(folder, source), volume], { stdio: "ignore" }));
  await eventually("the volume is mounted", () => statSync(volume).dev !== statSync(folder).dev);
}

function unmount(): void {
  spawnSync("umount", ["--lazy", volume]);
}

async function kill(server: ChildProcess): Promise<void> {
  if (server.exitCode === null && server.signalCode === null && server.kill("SIGKILL")) await once(server, "exit");
}

const logs = (text: string): Promise<boolean> =>
  eventually(`the member logs "${text}"`, () => member.lines.some((line) => line.includes(text)));
const write = (key: string, content = "stored"): Promise<unknown> =>
  eventually(`${key} is written`, () => member.withClient((client) => put(client, key, content)));

async function start(options: readonly string[]): Promise<void> {
  await mount(options);
  cluster = await TestCluster.plan(1, { folder: volume, flags: ["--snapshot-count=5"] });
  [member] = cluster.members;
  await cluster.start(member);
  await write("before");
}

test.each([
  { name: "default caches", options: [] },
  { name: "caches that never expire", options: longCaches },
  { name: "locks that the mounts share", options: ["--multithreaded", "--enable-lock-forwarding"] },
])("with $name, the member resumes, stays exclusive, and no longer needs the old mount", async ({ options }) => {
  await start(options);
  unmount();
  await logs("no longer in its data directory");
  await mount(options);
  const keys = Array.from({ length: 40 }, (_, number) => `key-${number}`);
  for (const key of keys.slice(0, 20)) await write(key, value);
  await logs("are back");
  expect(spawnSync("flock", ["-n", join(member.dataDir, "member/snap/db"), "true"]).status).toBe(1);
  const second = runSync(program("etcdutl"), ["defrag", "--timeout=200ms", `--data-dir=${member.dataDir}`]);
  expect(second.stderr).toContain("locked by another process");
  await kill(servers[0]);
  for (const key of keys.slice(20)) await write(key, value);
  await member.kill();
  await cluster.start(member);
  for (const key of keys) expect((await member.withClient((client) => get(client, key))) === value, key).toBe(true);
  expect(await member.process!.stop()).toBe(0);
});

const stops = (["SIGTERM", "SIGINT"] as const).flatMap((signal) =>
  ["after", "before"].map((when) => ({ signal, when })),
);

test.each(stops)("$signal $when the suspension leaves the files to a second process", async ({ signal, when }) => {
  await mount([]);
  cluster = await TestCluster.plan(1, { folder: volume, flags: ["--backend-batch-interval=1h"] });
  [member] = cluster.members;
  await cluster.start(member);
  await write("before");
  const first = member.process!;
  if (when === "before") process.kill(first.pid, "SIGSTOP");
  unmount();
  if (when === "after") await logs("no longer in its data directory");
  process.kill(first.pid, "SIGSTOP");
  await mount([]);
  const second = await TestCluster.plan(1, { folder: volume });
  onTestFinished(() => second.killAll());
  const [successor] = second.members;
  await second.start(successor);
  await successor.withClient((client) => put(client, "after", "stored"));
  await successor.stop();
  const contents = (): string =>
    spawnSync("sh", ["-c", "find files -type f | sort | xargs cksum"], { cwd: folder }).stdout.toString();
  const expected = contents();
  expect(expected).toContain(".wal");
  process.kill(first.pid, signal);
  process.kill(first.pid, "SIGCONT");
  expect(await first.exit()).toBe(0);
  expect(contents()).toBe(expected);
  await second.start(successor);
  for (const key of ["before", "after"])
    expect(await successor.withClient((client) => get(client, key))).toBe("stored");
});

test.each(["the new mount has a copy", "the old mount has failed"])("a restart is needed if %s", async (cause) => {
  await start([]);
  unmount();
  await logs("no longer in its data directory");
  const isCopy = cause.includes("copy");
  if (isCopy) cpSync(join(folder, "files"), join(folder, "copy"), { recursive: true });
  else await kill(servers[0]);
  await mount([], isCopy ? "copy" : "files");
  await logs("a restart is needed");
  await expect(member.withClient((client) => put(client, "after", "lost"))).rejects.toThrow("no leader");
  await member.kill();
  await cluster.start(member);
  expect(await member.withClient((client) => get(client, "before"))).toBe("stored");
});
