/** What installers' scripts do around a member: start it without an environment, find it, and restore its directory. */
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { get, put, withClient } from "../support/client.ts";
import {
  freePorts,
  memberFlags,
  program,
  removeFolder,
  root,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const onLinux = test.skipIf(process.platform !== "linux");

let folder: string;
let dataDir: string;
const servers: ServerProcess[] = [];

beforeEach(() => {
  folder = temporaryFolder();
  dataDir = join(folder, "data");
  symlinkSync(process.execPath, join(folder, "node"));
  for (const name of ["etcd", "etcdctl", "etcdutl", "quorate"] as const) symlinkSync(program(name), join(folder, name));
});

afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.kill()));
  removeFolder(folder);
});

async function start(
  command = program("etcd"),
  env: NodeJS.ProcessEnv = {},
  args: string[] = [],
): Promise<ServerProcess> {
  const [port, peer] = await freePorts(2);
  const [clientUrl, peerUrl] = [port, peer].map((number) => `http://127.0.0.1:${number}`);
  const flags = [...args, ...memberFlags({ name: "m", dataDir, clientUrl, peerUrl, initialCluster: `m=${peerUrl}` })];
  const server = ServerProcess.spawn({ command, flags, env, port, peerUrl });
  servers.push(server);
  expect(await server.waitUntilReady(), server.lines.join("\n")).toBe(true);
  return server;
}

const commandOf = ({ pid }: ServerProcess): string[] => readFileSync(`/proc/${pid}/cmdline`, "utf8").split("\0", 2);

onLinux("a member that PATH leads to is listed under its short name and its path, with all arguments", async () => {
  const { pid } = await start("etcd", { PATH: folder });
  const args = readFileSync(`/proc/${pid}/cmdline`, "utf8").replace(/\0+$/, "").split("\0");
  expect(args.slice(0, 3)).toEqual(["etcd", join(folder, "etcd"), "--name=m"]);
  expect(args).toContain(`--initial-cluster=m=${servers[0].peerUrl}`);
});

onLinux.each([
  { launcher: "bin/etcd", link: "bin", staysInPath: true },
  { launcher: "bin/npm/etcd", link: "bin", staysInPath: true },
  { launcher: "bin/npm/etcd", link: "node_modules/.bin", staysInPath: false },
])("the listed command line of $launcher in $link starts the member again", async ({ launcher, link, staysInPath }) => {
  const bin = join(folder, link);
  mkdirSync(bin, { recursive: true });
  symlinkSync(join(root, launcher), join(bin, "etcd"));
  rmSync(join(folder, "etcd"));
  const PATH = `${bin}:${folder}`;
  let server = await start(join(bin, "etcd"), { PATH });
  const listed = (): string[] => readFileSync(`/proc/${server.pid}/cmdline`, "utf8").split("\0").slice(0, -1);
  const asInPs = (): string[] => listed().join(" ").trim().split(" ");
  const restart = async ([command, ...flags]: string[]): Promise<void> => {
    await server.stop();
    const { port, peerUrl } = server;
    server = ServerProcess.spawn({ command, flags, env: { PATH: staysInPath ? PATH : folder }, port, peerUrl });
    servers.push(server);
    await server.ready();
  };
  const first = asInPs();
  await restart(first);
  expect(asInPs()).toEqual(first);
  await restart([...listed(), "--force-new-cluster"]);
});

onLinux("a systemd unit's member is listed with its path, although that is in PATH", async () => {
  const args = ["-c", 'export SYSTEMD_EXEC_PID=$$; exec "$0" "$@"', join(folder, "etcd")];
  expect(commandOf(await start("/bin/sh", { PATH: folder }, args))).toEqual([join(folder, "etcd"), "--name=m"]);
});

onLinux.each([undefined, ""])(
  "with PATH=%j, a member serves and holds the lock that upstream respects",
  async (PATH) => {
    const { endpoint } = await start(join(folder, "etcd"), { PATH, ETCD_VERIFY: undefined });
    const args = [`--endpoints=${endpoint}`, "put", "a", "b"];
    expect(spawnSync(join(folder, "etcdctl"), args, { env: { PATH }, encoding: "utf8" }).stdout).toBe("OK\n");
    expect(runSync("flock", ["-xn", join(dataDir, "member/snap/db"), "true"]).code).toBe(1);
  },
);

test.each(["etcd", "etcdctl", "etcdutl", "quorate"])("%s finds a Node.js that is beside it and not in PATH", (name) => {
  rmSync(join(folder, name));
  symlinkSync(join(root, "bin", name), join(folder, name));
  expect(runSync(join(folder, name), ["--help"], { env: { PATH: dataDir } }).code).toBe(0);
});

/** Leaves the member running, with a newer value than the backup's. */
async function startAndBackUp(): Promise<{ old: ServerProcess; restore: () => ReturnType<typeof runSync> }> {
  const old = await start(program("etcd"), { ETCD_VERIFY: "" });
  const backup = join(folder, "backup.db");
  await withClient(old.endpoint, (client) => put(client, "key", "saved"));
  expect(runSync(program("etcdctl"), [`--endpoints=${old.endpoint}`, "snapshot", "save", backup]).code).toBe(0);
  await withClient(old.endpoint, (client) => put(client, "key", "unwanted"));
  const flags = [
    "--data-dir",
    dataDir,
    `--initial-cluster=default=${old.peerUrl}`,
    `--initial-advertise-peer-urls=${old.peerUrl}`,
  ];
  return { old, restore: () => runSync(program("etcdutl"), ["snapshot", "restore", backup, ...flags]) };
}

async function expectBackup(server: ServerProcess): Promise<void> {
  await withClient(server.endpoint, async (client) => expect(await get(client, "key")).toBe("saved"));
}

test("a restore fills the emptied directory of a member that is stopped only afterwards", async () => {
  const { old, restore } = await startAndBackUp();
  expect(restore().stderr).toContain("not empty");
  renameSync(join(dataDir, "member"), join(folder, "member.old"));
  mkdirSync(join(dataDir, "member.restoring"));
  expect(restore().stderr).toContain("is locked by another process");
  rmSync(join(dataDir, "member.restoring"), { recursive: true });
  const { code, stderr } = restore();
  expect(code, stderr).toBe(0);
  expect(stderr).toContain("a member still runs");
  await old.stop();
  await expectBackup(await start());
});

test("a restore without --wal-dir starts with it, but a used database needs its WAL", async () => {
  const { old, restore } = await startAndBackUp();
  await old.stop();
  rmSync(dataDir, { recursive: true });
  expect(restore().code).toBe(0);
  for (let starts = 0; starts < 2; starts++) {
    const server = await start(program("etcd"), { ETCD_WAL_DIR: join(folder, "wal") });
    await expectBackup(server);
    expect(await server.stop()).toBe(0);
  }
  await expect(start(program("etcd"), { ETCD_WAL_DIR: join(folder, "other") })).rejects.toThrow("there is no WAL");
});

test("a restore that lost its snapshot file and its database does not start empty", async () => {
  const { old, restore } = await startAndBackUp();
  await old.stop();
  rmSync(dataDir, { recursive: true });
  expect(restore().code).toBe(0);
  for (const name of readdirSync(join(dataDir, "member/snap"))) rmSync(join(dataDir, "member/snap", name));
  await expect(start()).rejects.toThrow("of the backend is missing");
});
