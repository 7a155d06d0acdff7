/**
 * `quorate recover` with disks on other machines, through an OpenSSH server. Every member has a separate `--wal-dir`,
 * and one member is upstream etcd if it is installed.
 */
import { spawnSync } from "node:child_process";
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { program, removeFolder, runSync, type ServerProcess, temporaryFolder } from "../support/process.ts";
import { readContents } from "./contents.ts";
import { upstreamEtcd } from "./upstream-etcd.ts";
import { type SshServer, startSshServer, sshMissing } from "./ssh-server.ts";
import { type Report, startPrinted, killUnderLoad } from "./killed-cluster.ts";

const missing = sshMissing();
let folder: string;
let servers: ServerProcess[];
let ssh: SshServer;

beforeEach(async () => {
  folder = temporaryFolder();
  servers = [];
  if (missing === undefined) ssh = await startSshServer(folder);
});

afterEach(async () => {
  await Promise.all(servers.map((server) => server.kill()));
  ssh.close();
  removeFolder(folder);
});

describe.skipIf(missing !== undefined)(
  `disks on other machines${missing === undefined ? "" : ` (skipped: ${missing})`}`,
  () => {
    test("are fetched over SSH, and the new members are copied back to the old locations", async () => {
      const walDirOf = (name: string): string => join(folder, `log of ${name}`);
      const commands = [program("etcd"), upstreamEtcd("3.6")?.etcd ?? program("etcd"), program("etcd")];
      const acknowledged = await killUnderLoad({ folder, servers }, commands, (name) => [
        `--wal-dir=${walDirOf(name)}`,
      ]);
      for (const name of ["m2", "m3"])
        for (const path of [join(folder, name), walDirOf(name)]) spawnSync("chown", ["-R", `${ssh.uid}`, path]);
      // Only the WAL of m1 and the database of m2 remain.
      rmSync(join(folder, "m1", "member", "snap", "db"));
      rmSync(join(folder, "m3"), { recursive: true });
      rmSync(walDirOf("m3"), { recursive: true });

      const recover = (...args: string[]): Report => {
        const from = [join(folder, "m1"), `node2:${join(folder, "m2")}`].flatMap((path) => ["--from", path]);
        const walFlags = ["m1", "m2"].flatMap((name) => ["--wal-dir", walDirOf(name)]);
        const all = ["recover", "-w", "json", ...from, ...walFlags, "--ssh", ssh.command, ...args];
        const { code, stdout, stderr } = runSync(program("quorate"), all);
        expect(code, stderr).toBe(0);
        return JSON.parse(stdout) as Report;
      };
      const { clusterId } = recover();
      expect(readdirSync(join(folder, "m1"))).toEqual(["member"]);
      const { newMembers } = recover("--yes", clusterId);
      expect(newMembers.map(({ copy }) => copy === undefined)).toEqual([true, false, false]);

      expect(newMembers[1].copy).toContain(`node2:${join(folder, "m2")}`);
      const sent = runSync("sh", ["-c", newMembers[1].copy!], { env: { PATH: pathWithQuorate() } });
      expect(sent.code, sent.stderr).toBe(0);
      expect(readdirSync(join(folder, "m2"))).toEqual(["member", expect.stringMatching(/^member.before-/)]);
      const repeated = runSync("sh", ["-c", newMembers[1].copy!], { env: { PATH: pathWithQuorate() } });
      expect([repeated.code, repeated.stderr]).toEqual([
        1,
        expect.stringContaining("has already received its new member"),
      ]);

      const dataDirs = [undefined, undefined, newMembers[2].dataDir];
      const started = newMembers.map(({ start }, at) =>
        startPrinted({ folder, servers }, { start, dataDir: dataDirs[at] }, commands[at]),
      );
      for (const server of started) expect(await server.waitUntilReady(), server.lines.join("\n")).toBe(true);
      const contents = await Promise.all(started.map(({ endpoint }) => readContents(endpoint)));
      expect(contents[1]).toEqual(contents[0]);
      expect(contents[2]).toEqual(contents[0]);
      const found = new Set(contents[0].keys.map((key) => key.split(" ")[0]));
      expect(acknowledged.filter((key) => !found.has(key))).toEqual([]);
      expect(existsSync(join(folder, "m1", "recovered", "copies.tmp"))).toBe(false);
    });
  },
);

function pathWithQuorate(): string {
  return `${join(program("quorate"), "..")}:${process.env["PATH"]}`;
}
