/** Prefix quotas on real processes: the limits file, the tools, and counters after restarts, snapshots and restores. */
import { renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { SpaceReport } from "../../src/tools/diagnosis/space-report.ts";
import type { Diagnosis } from "../../src/tools/diagnosis/types.ts";
import { bytes, put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { ConsoleProcess } from "../support/console-process.ts";
import { metricLines } from "../support/metrics.ts";
import {
  defaultTimeoutMs,
  program,
  removeFolder,
  runAsync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const full = "etcdserver: mvcc: database space exceeded";
const callOptions = { timeoutMs: defaultTimeoutMs };

function limitsFile(keys: number): { folder: string; path: string; write: (text: string) => void } {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const path = join(folder, "limits.yaml");
  const write = (text: string): void => {
    writeFileSync(`${path}.new`, text);
    renameSync(`${path}.new`, path);
  };
  write(limitsText(keys));
  return { folder, path, write };
}

function limitsText(keys: number): string {
  return `quotas:\n  - { prefix: /, each-child: true, bytes: 1MiB, keys: ${keys}, name: tenants }\n`;
}

async function quorate(endpoint: string, ...args: string[]): Promise<string> {
  return (await runAsync(program("quorate"), [...args, `--endpoints=${endpoint}`, "--command-timeout=30s"])).stdout;
}

function tryPut(endpoint: string, key: string): Promise<string> {
  return withClient(endpoint, (client) => put(client, key, "v".repeat(100))).then(
    () => "ok",
    (error: Error) => error.message,
  );
}

/** All keys are below `/a/`, so the quota's counters must equal the totals of the store. */
async function expectFull(endpoint: string, keys: number): Promise<object> {
  expect(await tryPut(endpoint, "/a/new")).toContain(full);
  const [report] = JSON.parse(await quorate(endpoint, "space", "-w", "json")) as SpaceReport[];
  const { usage } = report.limits!.quotas[0];
  expect(usage).toMatchObject([
    { prefix: "/a/", keys: { used: keys }, bytes: { used: report.live }, history: { used: report.history } },
  ]);
  return usage;
}

test("counters are exact after a snapshot installation, kill -9, a restart and a restore", async () => {
  const { folder, path } = limitsFile(20);
  const flags = [`--quorate-limits-file=${path}`, "--snapshot-count=10", "--snapshot-catchup-entries=1"];
  const cluster = await TestCluster.bootstrap([undefined, undefined, undefined], flags);
  onTestFinished(() => cluster.close());
  const leader = await cluster.leader();
  const follower = cluster.running(leader);
  expect(await tryPut(follower.endpoint, "/a/0")).toBe("ok");
  await follower.kill();
  await withClient(leader.endpoint, async (client) => {
    await client.call(methods.deleteRange, { key: bytes("/a/0") }, callOptions);
    for (let count = 0; count < 60; count++) await put(client, `/a/${count % 20}`, "v".repeat(count));
  });
  const expected = await expectFull(leader.endpoint, 20);
  await cluster.start(follower);
  expect(await expectFull(follower.endpoint, 20)).toEqual(expected);
  expect(follower.lines.join("\n")).toContain("applied snapshot");

  await follower.kill();
  await cluster.start(follower);
  expect(await expectFull(follower.endpoint, 20)).toEqual(expected);
  await follower.stop();
  await cluster.start(follower);
  expect(await expectFull(follower.endpoint, 20)).toEqual(expected);

  const [snapshot, dataDir] = [join(folder, "snapshot.db"), join(folder, "restored")];
  await runAsync(program("etcdctl"), ["snapshot", "save", snapshot, `--endpoints=${leader.endpoint}`]);
  await runAsync(program("etcdutl"), ["snapshot", "restore", snapshot, `--data-dir=${dataDir}`]);
  const restored = await ServerProcess.start({ dataDir, args: flags });
  onTestFinished(() => restored.kill());
  expect(await expectFull(restored.endpoint, 20)).toEqual(expected);
});

test("the file is reloaded, and the tools show usage, an invalid file and members that differ", async () => {
  const { path, write } = limitsFile(2);
  const flag = `--quorate-limits-file=${path}`;
  const cluster = await TestCluster.bootstrap([undefined, undefined]);
  onTestFinished(() => cluster.close());
  const [member] = cluster.members;
  const { endpoint } = member;
  await member.stop();
  await cluster.start(member, undefined, [flag]);
  for (const key of ["/a/1", "/a/2", "/\x1b[2J/1"]) expect(await tryPut(endpoint, key)).toBe("ok");
  expect(await tryPut(endpoint, "/a/3")).toContain(full);
  write(limitsText(3));
  await eventually("the higher quota applies", async () => (await tryPut(endpoint, "/a/3")) === "ok", { pauseMs: 100 });
  write("quotas:\n  - { prefix: /, key: 100 }\n");
  expect(await member.process?.waitForLine("failed to reload the limits file")).toBe(true);
  expect(await tryPut(endpoint, "/a/4")).toContain(full);
  expect(member.lines.join("\n")).toMatch(/rejected writes that exceed a prefix quota.*"prefix":"\/a\/".*"keys"/);

  const text = await quorate(endpoint, "space", "--cluster");
  expect(text).toContain(`keeps its previous limits: ${path}: line 2: unknown key`);
  expect(text).toMatch(/different prefix quotas[^]*: no quotas/);
  expect(text).toMatch(/each child of \/ \(2\) +tenants +enforce .*\n +\/a\/ +100 % .* 3 of 3 .*\n +"\/\\x1b\[2J\/"/);

  const used = 'quorate_prefix_quota_used{mode="enforce",prefix="/a/",quota="tenants",resource="keys"} 3';
  const isMeasured = async () => (await metricLines(endpoint, "quorate_prefix_quota_used")).includes(used);
  await eventually("the usage is measured", isMeasured, { pauseMs: 100 });
  expect(await metricLines(endpoint, "quorate_limits_file_valid")).toEqual(["quorate_limits_file_valid 0"]);
  const { findings } = JSON.parse(await quorate(endpoint, "doctor", "-w", "json")) as Diagnosis;
  expect(findings.map(({ summary }) => summary)).toEqual(
    expect.arrayContaining([
      "m1 cannot use its limits file",
      "The members enforce different prefix quotas",
      "The prefix /a/ uses 100 % of its quota",
    ]),
  );
  await using consoleProcess = await ConsoleProcess.start([endpoint]);
  const { members, limitsDifferences } = await consoleProcess.call("space");
  expect(members[0].limits?.quotas[0].usage[0]).toMatchObject({ prefix: "/a/", keys: { used: 3, limit: 3 } });
  expect(limitsDifferences).toHaveLength(2);

  await withClient(endpoint, async (client) => {
    await client.call(methods.userAdd, { name: "root", options: { noPassword: true } }, callOptions);
    await client.call(methods.userGrantRole, { user: "root", role: "root" }, callOptions);
    await client.call(methods.authEnable, {}, callOptions);
  });
  const anonymous = await metricLines(endpoint, "quorate_prefix_quota_used");
  expect(anonymous).toContain(used.replace('prefix="/a/",', ""));
  expect(anonymous).toHaveLength(3);

  await member.kill();
  await expect(cluster.start(member, undefined, [flag])).rejects.toThrow(
    /--quorate-limits-file: .*line 2: unknown key/,
  );
});
