/** The arm64 executables under user-mode emulation, which needs no guest. Upstream on the host checks their data. */
import { cpSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { requireUpstreamEtcd } from "../interop/upstream-etcd.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { run, until } from "./commands.ts";
import { built } from "./layout.ts";

const folder = temporaryFolder();
const upstream = requireUpstreamEtcd("3.6");
/** The default CPU has pointer authentication, which is slow to emulate. */
const qemuFlags = ["-cpu", "neoverse-n1", "-L", "/usr/aarch64-linux-gnu"];
const clientFlags = [
  "--endpoints=127.0.0.1:2379",
  "--dial-timeout=5m",
  "--command-timeout=5m",
  "--keepalive-timeout=5m",
];
let server: ServerProcess | undefined;

const emulated = (name: string, args: readonly string[]) =>
  run("qemu-aarch64", [...qemuFlags, join(folder, name), ...args], { cwd: folder });
const hash = () => run(upstream.etcdctl, [...clientFlags, "endpoint", "hashkv"]);

beforeAll(async () => {
  // Without binfmt_misc, Node.js starts through a wrapper, and so must the children that train the compile cache.
  const [wrapper, preload] = [join(folder, "node"), join(folder, "preload.cjs")];
  writeFileSync(preload, `process.execPath = ${JSON.stringify(wrapper)};`);
  const lines = [
    "#!/bin/sh",
    `case $1 in *train.cjs) set -- --require "${preload}" "$@" ;; esac`,
    `exec qemu-aarch64 ${qemuFlags.join(" ")} "${built.arm64Node}" "$@"`,
  ];
  writeFileSync(wrapper, lines.join("\n"), { mode: 0o755 });
  const programs = ["etcd", "etcdctl", "etcdutl", "quorate"];
  await run("sh", ["deploy/make-executables.sh", wrapper, folder, ...programs], { cwd: built.archive });
});

afterAll(async () => {
  await server?.kill();
  removeFolder(folder);
});

/** Kills the previous member. */
async function serve(command: string, flags: readonly string[]): Promise<void> {
  await server?.kill();
  const started = ServerProcess.spawn({ command, flags, cwd: folder, env: {}, port: 2379, peerUrl: "" });
  server = started;
  await until("the member is ready or has exited", () => started.waitUntilReady().then(() => true));
  await started.ready();
}

test("the four programs work, and upstream reads their WAL and their restored snapshot", async () => {
  // The election timeout also sets the request timeout.
  await serve("qemu-aarch64", [...qemuFlags, join(folder, "etcd"), "--data-dir=data", "--election-timeout=30000"]);
  for (let number = 1; number <= 20; number++) {
    await run(upstream.etcdctl, [...clientFlags, "put", `key/${number}`], {
      input: `${number},`.repeat(300 * number ** 2),
    });
  }
  await emulated("etcdctl", [...clientFlags, "defrag"]);
  await expect(run("flock", ["--nonblock", join(folder, "data/member/snap/db"), "true"])).rejects.toThrow("flock");
  expect(await emulated("etcdctl", [...clientFlags, "put", "last", "value"])).toBe("OK");
  await emulated("etcdctl", [...clientFlags, "snapshot", "save", "saved.db"]);
  await emulated("quorate", ["backup", "verify", "saved.db"]);
  await emulated("etcdutl", ["snapshot", "restore", "saved.db", "--data-dir=restored"]);
  const expected = await hash();

  await server?.kill();
  cpSync(join(folder, "data"), join(folder, "wal-only"), { recursive: true });
  rmSync(join(folder, "wal-only/member/snap/db"));
  for (const dataDir of ["data", "wal-only", "restored"]) {
    await serve(upstream.etcd, [`--data-dir=${dataDir}`]);
    expect(await run(upstream.etcdctl, [...clientFlags, "get", "last", "--print-value-only"])).toBe("value");
    expect(await hash()).toBe(expected);
  }
});
