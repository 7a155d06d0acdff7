/**
 * `quorate recover` with directories on other machines. A script replaces ssh and runs the remote command locally;
 * test/interop covers a real OpenSSH server.
 */
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { copyRemote } from "../../src/tools/recovery/copy-remote.ts";
import { sendRemote } from "../../src/tools/recovery/send-remote.ts";
import { get, put, withClient } from "../support/client.ts";
import {
  type RunResult,
  freePorts,
  program,
  removeFolder,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const folder = temporaryFolder();
const dataDir = join(folder, "data");
/** A path full of shell metacharacters, none of which may be interpreted. */
const oddDir = join(folder, `it's $(touch hacked) "a" \\ *;`);
const ssh = join(folder, "ssh");
let server: ServerProcess;

function recover(...args: string[]): RunResult {
  return runSync(program("quorate"), ["recover", ...args], { cwd: folder, input: "" });
}

beforeAll(async () => {
  writeFileSync(ssh, '#!/bin/sh\nfor last; do :; done\nexec sh -c "$last"\n');
  chmodSync(ssh, 0o755);
  const [client, peer] = await freePorts(2);
  server = await ServerProcess.start({ dataDir, ports: { client, peer } });
  await withClient(server.endpoint, (client) => put(client, "key", "value"));
});

afterAll(async () => {
  await server.kill();
  removeFolder(folder);
});

test("a directory in use is rejected, and so is a host that ssh would parse as an option", async () => {
  const inUse = recover("--from", `node1:${dataDir}`, "--ssh", ssh);
  expect([inUse.code, inUse.stderr]).toEqual([
    1,
    `Error: node1:${dataDir} is in use: stop the member that runs on it\n`,
  ]);
  await server.kill();
  const optionLike = recover("--from=-oProxyCommand=x:/data", "--ssh", ssh);
  expect([optionLike.code, optionLike.stderr]).toEqual([
    1,
    expect.stringContaining("-oProxyCommand=x is not a valid host"),
  ]);
  expect(existsSync(join(folder, "recovered"))).toBe(false);
});

test("an unreachable source is named in the error, with the remote error message", () => {
  const cases = [
    [[`--from=node1:${folder}/none`, "--ssh", ssh], "No such file or directory"],
    [[`--from=node1:${folder}`, "--ssh", ssh], "There is no member/ in it, but: data"],
    [["--from=node1:/data", "--ssh", "no-such-ssh"], "no-such-ssh cannot be run: it is not installed here"],
    [["--from=node1:/data", "--ssh", "false"], "node1:/data cannot be read: false exited with status 1"],
    [["--from=./node1:", "--ssh", ssh], "./node1:: no such file or directory"],
  ] as const;
  for (const [args, reason] of cases) {
    const { code, stderr } = recover(...args);
    expect([code, stderr]).toEqual([1, expect.stringContaining(reason)]);
  }
});

test("--sudo runs the remote command as root; without enough free space nothing is copied", async () => {
  const bin = join(folder, "bin");
  mkdirSync(bin);
  writeFileSync(join(bin, "sudo"), `#!/bin/sh\n[ "$1" = -n ] || exit 9\nshift\ntouch ${folder}/was-root\nexec "$@"\n`);
  chmodSync(join(bin, "sudo"), 0o755);
  const args = ["recover", "--from", `node1:${dataDir}`, "--ssh", ssh];
  const env = { PATH: `${bin}:${process.env["PATH"]}` };
  expect(runSync(program("quorate"), args, { cwd: folder, input: "", env }).code).toBe(0);
  expect(existsSync(join(folder, "was-root"))).toBe(false);
  expect(runSync(program("quorate"), [...args, "--sudo"], { cwd: folder, input: "", env }).code).toBe(0);
  expect(existsSync(join(folder, "was-root"))).toBe(true);

  const into = join(folder, "into");
  mkdirSync(into);
  const disk = { remotePath: { host: "node1", path: dataDir }, walDir: "", sshOptions: { ssh: [ssh], isSudo: false } };
  const copied = copyRemote(disk, { into, freeBytes: 20 << 20, onProgress: () => undefined });
  await expect(copied).rejects.toThrow(
    /^not enough disk space for a copy of node1:.* it needs \d+ MB, .* has 21 MB free/,
  );
  expect(readdirSync(into)).toEqual([]);
});

test("a remote directory with any name is fetched and sent back; a local path may contain a colon", async () => {
  renameSync(dataDir, oddDir);
  const from = ["--from", `"${`root@node1:${oddDir}`.replaceAll('"', '""')}"`, "--ssh", ssh, "-w", "json"];
  const dryRun = recover(...from);
  expect(dryRun.code, dryRun.stderr).toBe(0);
  const { clusterId, disks } = JSON.parse(dryRun.stdout) as { clusterId: string; disks: unknown[] };
  expect(disks).toMatchObject([{ name: `root@node1:${oddDir}`, damage: [] }]);
  expect(existsSync(join(folder, "recovered"))).toBe(false);

  const recovered = recover(...from, "--yes", clusterId);
  const { newMembers } = JSON.parse(recovered.stdout) as { newMembers: { dataDir: string; copy: string }[] };
  expect(newMembers).toMatchObject([{ dataDir: join("recovered", "default") }]);
  expect(readdirSync(join(folder, "recovered"))).toEqual(["default"]);
  // The directory is sent by root, but the member runs as another user.
  const { uid } = process.getuid?.() === 0 ? { uid: 65_534 } : statSync(oddDir);
  chownSync(join(oddDir, "member"), uid, uid);
  const send = (line: string): RunResult =>
    runSync("sh", ["-c", line.replace("quorate", program("quorate"))], { cwd: folder });
  const sent = send(newMembers[0].copy);
  expect(sent.code, sent.stderr).toBe(0);
  expect(statSync(join(oddDir, "member", "snap", "db")).uid).toBe(uid);
  expect(JSON.parse(readFileSync(join(oddDir, "member", "restored-from.json"), "utf8"))).toMatchObject({ clusterId });
  expect(readdirSync(oddDir)).toEqual(["member", expect.stringMatching(/^member\.before-/)]);
  expect(existsSync(join(folder, "hacked"))).toBe(false);

  // Send to a reinstalled machine twice: by the second time the new member may already have run there.
  const line = `quorate recover send recovered/default node1:${folder}/fresh --ssh ${ssh}`;
  expect(JSON.parse(send(`${line} -w json`).stdout)).toMatchObject({ destination: `node1:${folder}/fresh` });
  expect(send(line).stderr).toContain("has already received its new member");
  // Simulate an interruption before the final rename.
  renameSync(join(folder, "fresh", "member"), join(folder, "fresh", "member.restoring"));
  expect(send(line).code).toBe(0);
  expect(readdirSync(join(folder, "fresh"))).toEqual(["member", expect.stringMatching(/^member\.before-/)]);

  mkdirSync(join(folder, "a:b"));
  renameSync(oddDir, join(folder, "a:b", "c"));
  const local = recover("--from", "a:b/c", "--ssh", "false", "-w", "json");
  expect(JSON.parse(local.stdout)).toMatchObject({ disks: [{ name: join(folder, "a:b", "c"), damage: [] }] });
  server = await ServerProcess.start({ dataDir: join(folder, "a:b", "c") });
  expect(await withClient(server.endpoint, (client) => get(client, "key"))).toBe("value");
});

function sendTo(path: string, walDir = ""): Promise<void> {
  const member = join(folder, "recovered", "default", "member");
  const names = { previousMemberName: "member.before-1", previousWalName: "before-1" };
  return sendRemote({
    member,
    to: { host: "node1", path },
    walDir,
    ...names,
    sshOptions: { ssh: [ssh], isSudo: false },
  });
}

test.runIf(process.platform === "linux")("a running member is neither copied nor replaced", async () => {
  await server.kill();
  const running = join(folder, "a:b", "c");
  server = await ServerProcess.start({ dataDir: running });
  await expect(sendTo(running)).rejects.toThrow("is in use");
  expect(recover("--from", `node1:${running}`, "--ssh", ssh).stderr).toContain("is in use");
  await server.kill();
  await sendTo(running);
});

test.runIf(process.getuid?.() === 0)("a WAL directory that root has to create belongs to the member", async () => {
  const [target, walDir] = [join(folder, "target"), join(folder, "target-wal")];
  mkdirSync(target);
  chownSync(target, 65_534, 65_534);
  await sendTo(target, walDir);
  const owners = [".", ...readdirSync(walDir)].map((name) => statSync(join(walDir, name)).uid);
  expect(owners).toEqual([65_534, 65_534, 65_534]);
});
