/** Log lines that upstream's test suites wait for are written at the moments when those suites expect them. */
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { put, withClient } from "../support/client.ts";
import { freePorts, program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

let folder: string;

beforeEach(() => {
  folder = temporaryFolder();
});

afterEach(() => removeFolder(folder));

test("a database older than the newest snapshot is rejected with etcd's message", async () => {
  const dataDir = join(folder, "data");
  const database = join(dataDir, "member", "snap", "db");
  const first = await ServerProcess.start({ dataDir });
  await first.stop();
  copyFileSync(database, join(folder, "older"));
  const args = ["--snapshot-count=5"];
  const second = await ServerProcess.start({ dataDir, args });
  await withClient(second.endpoint, async (client) => {
    for (let index = 0; index < 20; index++) await put(client, "k", "v");
  });
  expect(await second.waitForLine("saved snapshot")).toBe(true);
  await second.stop();
  copyFileSync(join(folder, "older"), database);
  const third = await ServerProcess.launch({ dataDir, args });
  expect(await third.exitWithinTimeout()).toBe(1);
  const text = third.lines.join("\n");
  expect(text).toContain("Recovering from snapshot backend");
  expect(text).toContain("failed to find database snapshot file (snap: snapshot file doesn't exist)");
});

test("a gRPC proxy logs the endpoints that it has discovered", async () => {
  const [client, other, port] = await freePorts(3);
  const urls = `http://127.0.0.1:${client},http://127.0.0.1:${other}`;
  const args = [`--listen-client-urls=${urls}`, `--advertise-client-urls=${urls}`];
  const member = await ServerProcess.start({ dataDir: join(folder, "data"), args });
  const proxy = ServerProcess.spawn({
    command: program("etcd"),
    flags: [
      "grpc-proxy",
      "start",
      `--listen-addr=127.0.0.1:${port}`,
      `--endpoints=http://127.0.0.1:${client}`,
      "--endpoints-auto-sync-interval=50ms",
    ],
    env: {},
    port,
    peerUrl: "",
  });
  expect(await proxy.waitForLine(`127.0.0.1:${other}`)).toBe(true);
  await proxy.stop();
  await member.stop();
});
