/** A member with `--quorate-apply-ahead` serves its clients while its disk hangs, and no tool counts on it meanwhile. */
import { spawnSync } from "node:child_process";
import { expect, onTestFinished, test } from "vitest";
import { dataDirProblems } from "../../src/wire/data-dir-problems.ts";
import { put } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { DiskStall } from "../support/disk-stall.ts";
import { program, runAsync } from "../support/process.ts";

const canRun = process.platform === "linux" && spawnSync("cc", ["--version"]).status === 0;

test.runIf(canRun)("while all writes of a follower hang, it serves, and is reported as no voter", async () => {
  const cluster = await TestCluster.plan(3, { nameOf: (position) => `etcd-${position}` });
  onTestFinished(() => cluster.close());
  const [stalled, leader, follower] = cluster.members;
  const stall = new DiskStall(cluster.folder);
  const env = { ...stall.env, ETCD_QUORATE_APPLY_AHEAD: "true" };
  await Promise.all(cluster.members.map((member) => cluster.launch(member, { env }).ready()));
  await cluster.moveLeader(leader);
  const httpGet = async (path: string): Promise<string> => {
    const response = await fetch(stalled.endpoint + path);
    return `${response.status} ${await response.text()}`;
  };
  const quorateAt = async (endpoint: string, ...args: string[]): Promise<string> => {
    const { code, stdout, stderr } = await runAsync(program("quorate"), [...args, `--endpoints=${endpoint}`]);
    return `exit code ${code}\n${stdout}${stderr}`;
  };
  const quorate = (...args: string[]): Promise<string> => quorateAt(leader.endpoint, ...args);

  stall.begin("writes", stalled.dataDir);
  await stalled.withClient((client) => put(client, "key", "value"));
  await eventually("it is not ready", async () => (await httpGet("/readyz")).includes(dataDirProblems.stalled));
  expect(await httpGet("/health")).toMatch(/^503/);
  expect(await httpGet("/livez")).toMatch(/^200/);
  expect(await httpGet("/metrics")).toContain('quorate_server_data_dir_problem{problem="stalled"} 1\n');
  expect(await httpGet("/metrics")).toContain("quorate_server_applied_ahead_entries 1\n");
  const replacement = ["--with=etcd-3=http://127.0.0.1:1", "--dry-run"];
  const [preflight, defrag, replace, scaleIn] = await Promise.all([
    quorate("preflight"),
    quorate("defrag", "--cluster"),
    quorate("member", "replace", follower.name, ...replacement),
    quorate("member", "scale-in", "2", "--dry-run"),
  ]);
  expect(preflight).toMatch(/^exit code 1.*FAIL[^\n]*the disk has stalled/s);
  expect(defrag).toMatch(/^exit code 1.*the disk has stalled.*nothing was defragmented/s);
  expect(replace).toMatch(/^exit code 1.*the disk of etcd-0 has stalled/s);
  expect(scaleIn).toMatch(/^exit code 1.*the disk of etcd-0 has stalled/s);
  // The stalled member lists no alarms.
  const [localPreflight, localDefrag] = await Promise.all([
    quorateAt(stalled.endpoint, "preflight"),
    quorateAt(stalled.endpoint, "defrag", "--cluster"),
  ]);
  expect(localPreflight).toMatch(/^exit code 1.*FAIL[^\n]*the disk has stalled/s);
  expect(localPreflight).toContain(follower.endpoint);
  expect(localDefrag).toMatch(/^exit code 1.*the disk has stalled.*nothing was defragmented/s);
  const doctor = await quorate("doctor");
  expect(doctor).toContain("The disk of etcd-0 has stalled");
  expect(doctor).toContain("Without etcd-0, one more failure loses the quorum");
  expect(doctor).not.toMatch(/lags by|Keep leadership off/);
  await stalled.withClient((client) => put(client, "key", "again"));

  stall.end();
  await eventually("it is ready", async () => (await httpGet("/readyz")).startsWith("200"));
  expect(await quorate("member", "scale-in", "2", "--dry-run")).toMatch(/^exit code 0/);
});
