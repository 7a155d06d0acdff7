/** Runs a member with the manual's paths, in a mount namespace where it can write only what deploy/etcd.service allows. */
import { spawnSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import {
  freePorts,
  memberFlags,
  program,
  removeFolder,
  root,
  runAsync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const unit = readFileSync(join(root, "deploy/etcd.service"), "utf8");
const manual = readFileSync(join(root, "docs/operations/deployment.md"), "utf8");
const canMount = spawnSync("unshare", ["--mount", "mount", "-t", "tmpfs", "tmpfs", "/tmp"]).status === 0;

const valuesOf = (text: string, key: string): string[] =>
  [...text.matchAll(new RegExp(`^${key}=(.*)$`, "gm"))].flatMap(([, list]) => list.split(" "));

/** The exceptions to `ProtectSystem=strict`, by systemd.exec(5). */
function writablePaths(text: string): string[] {
  return [
    ...valuesOf(text, "StateDirectory").map((name) => `/var/lib/${name}`),
    ...valuesOf(text, "LogsDirectory").map((name) => `/var/log/${name}`),
    ...valuesOf(text, "ReadWritePaths").map((path) => path.replace(/^-/, "")),
    ...(valuesOf(text, "PrivateTmp").includes("yes") ? ["/tmp"] : []),
  ];
}

/** Every path is moved below a temporary folder. @param paths - by environment variable. */
async function launch(unitText: string, paths: Readonly<Record<string, string>>) {
  const folder = temporaryFolder();
  const writable = writablePaths(unitText).map((path) => join(folder, path));
  const env = Object.fromEntries(
    Object.entries({ ...paths, TMPDIR: "/tmp" }).map(([name, path]) => [name, join(folder, path)]),
  );
  for (const path of [...writable, ...Object.values(env).map((one) => dirname(one))])
    mkdirSync(path, { recursive: true });
  const script = `mount --bind "$0" "$0"
    while [ "$1" != -- ]; do mount --bind "$1" "$1"; shift; done; shift
    mount -o remount,bind,ro "$0"; exec "$@"`;
  const ports = await freePorts(2);
  const [clientUrl, peerUrl] = ports.map((port) => `http://127.0.0.1:${port}`);
  const config = {
    name: "m",
    dataDir: join(folder, "var/lib/etcd"),
    clientUrl,
    peerUrl,
    initialCluster: `m=${peerUrl}`,
  };
  const flags = ["--mount", "sh", "-ec", script, folder, ...writable, "--", program("etcd"), ...memberFlags(config)];
  const member = ServerProcess.spawn({ command: "unshare", flags, env, port: ports[0], peerUrl });
  onTestFinished(async () => {
    await member.kill();
    removeFolder(folder);
  });
  return { member, env };
}

const advised = (name: string): Record<string, string> => ({ [name]: valuesOf(manual, name)[0] });

test.skipIf(!canMount)("the unit allows the audit log and the backups of the manual", async () => {
  const paths = { ...advised("ETCD_QUORATE_AUDIT_LOG"), ...advised("ETCD_QUORATE_BACKUP_URL") };
  const { member, env } = await launch(unit, paths);
  expect(await member.waitUntilReady(), member.lines.join("\n")).toBe(true);
  await runAsync(program("etcdctl"), [`--endpoints=${member.endpoint}`, "put", "audited", "value"]);
  await eventually("the put is audited", () => readFileSync(env["ETCD_QUORATE_AUDIT_LOG"], "utf8").includes("audited"));
  await eventually("a snapshot is uploaded", () =>
    readdirSync(env["ETCD_QUORATE_BACKUP_URL"], { recursive: true, encoding: "utf8" }).some((name) =>
      name.includes(".db"),
    ),
  );
});

test.skipIf(!canMount)("another path needs the manual's drop-in", async () => {
  const paths = { ETCD_WAL_DIR: valuesOf(manual, "Environment=ETCD_WAL_DIR")[0] };
  const { member: refused } = await launch(unit, paths);
  expect(await refused.waitUntilReady()).toBe(false);
  await eventually("the cause is logged", () => refused.lines.join("\n").includes("read-only file system"));
  const { member } = await launch(`${unit}\nReadWritePaths=${valuesOf(manual, "ReadWritePaths").join(" ")}`, paths);
  expect(await member.waitUntilReady(), member.lines.join("\n")).toBe(true);
});
