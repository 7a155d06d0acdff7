/** The built command-line tools against a built member, to catch bundling errors that unit tests miss. */
import { spawnSync } from "node:child_process";
import {
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { program, removeFolder, runSync, ServerProcess, temporaryFolder, type RunResult } from "../support/process.ts";
import { refusingPort } from "../support/refusing-port.ts";

let folder: string;
let server: ServerProcess;

beforeAll(async () => {
  folder = temporaryFolder();
  server = await ServerProcess.start({ dataDir: join(folder, "data") });
});

afterAll(async () => {
  await server.stop();
  removeFolder(folder);
});

function etcdctl(...args: string[]): RunResult {
  return runSync(program("etcdctl"), args, {
    // With the quotes that Docker leaves on the values of `--env-file`.
    env: { ETCDCTL_ENDPOINTS: `"${server.endpoint}"`, ETCDCTL_API: "3" },
    cwd: folder,
  });
}

test("etcdctl puts and gets", () => {
  expect(etcdctl("put", "foo", "bar")).toMatchObject({ code: 0, stdout: "OK\n" });
  expect(etcdctl("get", "foo")).toMatchObject({ code: 0, stdout: "foo\nbar\n" });
  expect(etcdctl("get", "nothing")).toMatchObject({ code: 0, stdout: "" });
  const listArgs = ["get", "--prefix", "f", "-w", "json"];
  expect(etcdctl(...listArgs, "--stream")).toEqual(etcdctl(...listArgs));
  expect(etcdctl("get", "foo", "--stream", "--order", "DESCEND")).toMatchObject({
    code: 1,
    stderr: expect.stringContaining("RangeStream does not support custom sort orders") as string,
  });
});

test("--debug redacts passwords", () => {
  const endpoint = `http://root:s3cret@${server.endpoint.replace(/^http:\/\//, "")}`;
  const flags = ["--debug", `--endpoints=${endpoint}`, "--password=s3cret", "--user=root:s3cret"];
  const { stderr: shown } = runSync(program("etcdctl"), [...flags, "get", "foo"]);
  expect(shown).toContain("ETCDCTL_USER=root:xxxxx\n");
  expect(shown).toContain("ETCDCTL_PASSWORD=xxxxx\n");
  expect(shown).not.toContain("s3cret");
});

test("etcdctl saves a snapshot that etcdutl reads, and leaves no .part file", () => {
  const path = join(folder, "backup.db");
  expect(etcdctl("snapshot", "save", path)).toMatchObject({ code: 0 });
  expect(statSync(path).mode & 0o777).toBe(0o600);
  expect(() => statSync(`${path}.part`)).toThrow("ENOENT");
  const status = runSync(program("etcdutl"), ["snapshot", "status", path, "-w", "json"]);
  expect(status.code).toBe(0);
  expect(JSON.parse(status.stdout)).toMatchObject({ revision: 2, totalKey: 1 });
});

test("snapshot status and restore, which Kubernetes' documentation uses and 3.6 moved to etcdutl, also work in etcdctl", () => {
  expect(etcdctl("snapshot", "save", "snapshotdb").code).toBe(0);
  const status = etcdctl("--write-out=table", "snapshot", "status", "snapshotdb");
  expect(status).toMatchObject({ code: 0, stderr: "Deprecated: Use `etcdutl snapshot status` instead.\n\n" });
  expect(status.stdout).toBe(
    runSync(program("etcdutl"), ["--write-out=table", "snapshot", "status", join(folder, "snapshotdb")]).stdout,
  );
  const restored = etcdctl(
    "--endpoints",
    "10.2.0.9:2379",
    "snapshot",
    "restore",
    "--data-dir",
    "restored",
    "snapshotdb",
  );
  expect(restored.code, restored.stderr).toBe(0);
  expect(restored.stderr).toMatch(/^Deprecated: Use `etcdutl snapshot restore` instead\.\n\n20/);
  expect(statSync(join(folder, "restored", "member", "snap", "db")).isFile()).toBe(true);
  expect(etcdctl("snapshot", "restore", "--bump-revision=5", "snapshotdb").code).toBe(128);
});

const hasScript = spawnSync("script", ["--version"]).error === undefined;

test.skipIf(!hasScript)(
  "a long command shows its progress only on a terminal, and erases it (skipped without util-linux' script)",
  async () => {
    const { port, close } = await refusingPort();
    onTestFinished(close);
    const endpoint = `--endpoints=127.0.0.1:${port}`;
    const args = [endpoint, "--dial-timeout=3s", "--command-timeout=3s", "defrag"];
    const onTerminal = (line: string): string =>
      runSync("script", ["-qec", `'${program("etcdctl")}' ${line}`, join(folder, "typescript")], { cwd: folder })
        .stdout;
    expect(onTerminal(args.join(" "))).toMatch(/\rRunning for \d+ s\r {15,}\r.\[A\r\n\S/);
    expect(runSync(program("etcdctl"), args).stderr).not.toContain("\r");
    for (const data of ["defrag -w json", "endpoint hashkv"])
      expect(onTerminal([...args.slice(0, -1), data].join(" "))).not.toContain("Running for");
  },
);

test.skipIf(!hasScript)(
  "on a terminal downgrade validate advises a backup (skipped without util-linux' script)",
  () => {
    const line = `'${program("etcdctl")}' --endpoints=${server.endpoint} downgrade validate 3.5`;
    const output = runSync("script", ["-qec", line, "/dev/null"], { cwd: folder }).stdout;
    expect(output).toMatch(
      /^Hint: have a backup from before the downgrade .*\r?\nDowngrade validate success, cluster version 3\.6/,
    );
    expect(etcdctl("downgrade", "validate", "3.5")).toMatchObject({ code: 0, stderr: "" });
  },
);

test("restoring Kubernetes data suggests --bump-revision unless it is given", () => {
  expect(etcdctl("put", "/registry/leases/kube-system/x", "1").code).toBe(0);
  expect(etcdctl("snapshot", "save", "kubernetes.db").code).toBe(0);
  const restore = (...args: string[]): string =>
    runSync(program("etcdutl"), ["snapshot", "restore", "kubernetes.db", ...args], { cwd: folder }).stderr;
  expect(restore("--data-dir=hinted")).toContain("restore with --bump-revision 1000000000 --mark-compacted");
  const bumped = restore("--data-dir=bumped", "--bump-revision=1000000000", "--mark-compacted");
  expect(bumped).toContain('"new-latest-revision": 1000000003');
  expect(bumped).not.toContain("hint");
  const other = runSync(program("etcdutl"), ["snapshot", "restore", "snapshotdb", "--data-dir=other"], {
    cwd: folder,
  });
  expect(other.stderr).not.toContain("hint");
});

test("member update rejects peer URLs that would crash upstream members", async () => {
  const memberId = etcdctl("member", "list").stdout.split(",")[0];
  const before = etcdctl("member", "list").stdout;
  const update = (urls: string) => etcdctl("member", "update", memberId, `--peer-urls=${urls}`);
  expect(update("10.0.0.1:2380").stderr).toContain("first path segment in URL cannot contain colon");
  expect(update("http://10.0.0.1").stderr).toContain('URL address does not have the form "host:port": http://10.0.0.1');
  expect(update("http://10.0.0.1:2380,")).toMatchObject({ code: 1, stdout: "" });
  await withClient(server.endpoint, async (client) => {
    const fields = { ID: BigInt(`0x${memberId}`), peerURLs: ["10.0.0.1:2380"] };
    await expect(client.call(methods.memberUpdate, fields)).rejects.toThrow("given member URLs are invalid");
  });
  expect(etcdctl("member", "list").stdout).toBe(before);
});

test("the server log states why a downgrade is rejected", async () => {
  expect(etcdctl("downgrade", "enable", "3.1").code).toBe(1);
  expect(await server.waitForLine("reject downgrade request")).toBe(true);
  expect(server.lines.find((line) => line.includes("reject downgrade request"))).toContain(
    "invalid downgrade target version",
  );
});

test("lock reports a failed or killed command with upstream's message and exit code", () => {
  expect(etcdctl("lock", "job", "--", "sh", "-c", "kill -KILL $$")).toMatchObject({
    code: 255,
    stderr: "Error: signal: killed\n",
  });
  expect(etcdctl("lock", "job", "--", "sh", "-c", "exit 7")).toMatchObject({
    code: 7,
    stderr: "Error: exit status 7\n",
  });
});

test("watch runs a command for each event", () => {
  const result = etcdctl("watch", "foo", "--rev=2", "--", "sh", "-c", "echo seen $ETCD_WATCH_KEY; kill -INT $PPID");
  expect(result.stdout).toContain('seen "foo"');
});

test("an endpoint that refuses connections fails within the command timeout", async () => {
  const { port, close } = await refusingPort();
  const result = runSync(program("etcdctl"), [`--endpoints=127.0.0.1:${port}`, "--command-timeout=300ms", "get", "x"]);
  close();
  expect(result.code).toBe(1);
  expect(result.stderr).toContain("context deadline exceeded");
});

describe("snapshot save's target file", () => {
  test.each([
    ["pipe", "pipe is a pipe, not a file; it was left unchanged"],
    ["to-pipe", "to-pipe is a pipe, not a file; it was left unchanged"],
    ["place", "place is a directory, not a file; it was left unchanged"],
    ["place/", "place/ is a directory, not a file; it was left unchanged"],
    ["", "the file name is empty"],
    ["nowhere/x.db", "could not open nowhere/x.db.part (open nowhere/x.db.part: no such file or directory)"],
  ])("rejects %j", (name, reason) => {
    const targets = join(folder, "targets");
    if (!existsSync(targets)) {
      mkdirSync(join(targets, "place"), { recursive: true });
      spawnSync("mkfifo", [join(targets, "pipe")]);
      symlinkSync("pipe", join(targets, "to-pipe"));
    }
    const before = readdirSync(targets);
    const { code, stderr } = runSync(program("etcdctl"), [`--endpoints=${server.endpoint}`, "snapshot", "save", name], {
      cwd: targets,
    });
    expect({ code, stderr: stderr.split("\n").at(-2) }).toEqual({ code: 5, stderr: `Error: ${reason}` });
    expect(readdirSync(targets)).toEqual(before);
    expect(lstatSync(join(targets, "pipe")).isFIFO()).toBe(true);
  });

  test("replaces an older file or a symlink without following it, and ignores a stale .part file", () => {
    writeFileSync(join(folder, "january.db"), "older");
    writeFileSync(join(folder, "latest.db.part"), "left behind");
    symlinkSync("january.db", join(folder, "latest.db"));
    const isSaved = (): boolean =>
      lstatSync(join(folder, "latest.db")).isFile() && statSync(join(folder, "latest.db")).size % 512 === 32;
    for (let count = 0; count < 2; count++) {
      expect(etcdctl("snapshot", "save", "latest.db")).toMatchObject({ code: 0 });
      expect(isSaved()).toBe(true);
    }
    expect(readFileSync(join(folder, "january.db"), "utf8")).toBe("older");
    expect(existsSync(join(folder, "latest.db.part"))).toBe(false);
  });

  test("a failed write keeps the older file and leaves no .part file", () => {
    writeFileSync(join(folder, "kept.db"), "older");
    const line = `ulimit -f 4; '${program("etcdctl")}' --endpoints=${server.endpoint} snapshot save kept.db`;
    const { code, stderr } = runSync("bash", ["--norc", "-c", line], { cwd: folder });
    expect(code).toBe(5);
    expect(stderr).toContain("Error: write kept.db.part: file too large\n");
    expect(readFileSync(join(folder, "kept.db"), "utf8")).toBe("older");
    expect(existsSync(join(folder, "kept.db.part"))).toBe(false);
  });
});
