/** Log outputs, and what happens when they cannot be written. */
import { spawn } from "node:child_process";
import { closeSync, existsSync, openSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { eventually } from "../support/eventually.ts";
import { freePorts, program, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";

function flagsFor(folder: string, [client, peer]: readonly number[]): string[] {
  const url = `http://127.0.0.1:${client}`;
  const peerUrl = `http://127.0.0.1:${peer}`;
  return [
    `--data-dir=${join(folder, "data")}`,
    `--listen-client-urls=${url}`,
    `--advertise-client-urls=${url}`,
    `--listen-peer-urls=${peerUrl}`,
    `--initial-advertise-peer-urls=${peerUrl}`,
    `--initial-cluster=default=${peerUrl}`,
  ];
}

test.skipIf(!existsSync("/dev/full"))(
  "a member keeps serving when its log device is full (skipped without /dev/full)",
  async () => {
    const folder = temporaryFolder();
    const ports = await freePorts(2);
    const full = openSync("/dev/full", "w");
    const args = [...flagsFor(folder, ports), "--log-outputs=stderr,/dev/full", "--log-level=debug"];
    const child = spawn(program("etcd"), args, { stdio: ["ignore", "ignore", full] });
    closeSync(full);
    try {
      const get = ["get", "x", `--endpoints=127.0.0.1:${ports[0]}`];
      await eventually(
        "the member serves or has exited",
        () => child.exitCode !== null || runSync(program("etcdctl"), get).code === 0,
      );
      expect(child.exitCode).toBeNull();
      const exited = new Promise((resolve) => child.once("exit", resolve));
      child.kill("SIGTERM");
      expect(await exited).toBe(0);
    } finally {
      child.kill("SIGKILL");
      removeFolder(folder);
    }
  },
);

test("a rotated log file holds every line; an invalid output or rotation setting fails the start with etcd's message", async () => {
  const folder = temporaryFolder();
  const path = join(folder, "log", "etcd.log");
  const flags = flagsFor(folder, await freePorts(2));
  const rotating = [...flags, `--log-outputs=${path}`, "--enable-log-rotation", "--logger=zap"];
  const child = spawn(program("etcd"), rotating, { stdio: "ignore" });
  try {
    await eventually(
      "the member logs that it is ready",
      () => existsSync(path) && readFileSync(path, "utf8").includes("ready to serve client requests"),
    );
    const lines = readFileSync(path, "utf8").trim().split("\n");
    expect(JSON.parse(lines[0])).toMatchObject({ level: "info", msg: "Running: " });
    const startupError = (...args: string[]): unknown => {
      const { code, stderr } = runSync(program("etcd"), [...flags, ...args]);
      expect(code).toBe(1);
      return (JSON.parse(stderr.trim().split("\n").at(-1) ?? "") as { error: unknown }).error;
    };
    expect(startupError(`--log-outputs=${folder}/no/x.log`)).toBe(
      `open sink "${folder}/no/x.log": open ${folder}/no/x.log: no such file or directory`,
    );
    expect(startupError("--enable-log-rotation")).toMatch(/^--log-outputs requires a single file path/);
    expect(startupError(`--log-outputs=${folder}/y`, "--enable-log-rotation", "--log-rotation-config-json={")).toBe(
      "improperly formatted log rotation config: unexpected end of JSON input",
    );
    expect(startupError("--log-outputs=systemd/journal,stderr")).toMatch(/^running with systemd\/journal but other/);
    expect(startupError("--logger=capnslog")).toBe("--logger=capnslog is removed in v3.5");
  } finally {
    child.kill("SIGKILL");
    removeFolder(folder);
  }
});

test("a warning from Node.js becomes a JSON line", async () => {
  const folder = temporaryFolder();
  const preload = join(folder, "warn.cjs");
  writeFileSync(preload, 'process.on("SIGUSR2", () => process.emitWarning("too old", "DeprecationWarning", "DEP0"));');
  const env = { NODE_OPTIONS: `--require=${preload}` };
  const server = await ServerProcess.start({ dataDir: join(folder, "data"), env });
  try {
    server.signal("SIGUSR2");
    expect(await server.waitForLine("too old")).toBe(true);
    const lines = server.lines.filter((line) => line.includes("too old")).map((line): unknown => JSON.parse(line));
    expect(lines).toMatchObject([{ level: "warn", msg: "warning from Node.js", code: "DEP0", warning: "too old" }]);
  } finally {
    await server.stop();
    removeFolder(folder);
  }
});
