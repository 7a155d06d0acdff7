/** What an operator sees, and can save, when the data directory of a sole member is deleted. */
import { cpSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, expect, test } from "vitest";
import { dataDirProblems } from "../../src/wire/data-dir-problems.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { program, runSync } from "../support/process.ts";

let cluster: TestCluster;

afterEach(() => cluster.close());

async function httpGet(path: string): Promise<string> {
  const response = await fetch(`${cluster.members[0].endpoint}${path}`);
  return `${response.status} ${await response.text()}`;
}

const run = (name: "etcdctl" | "quorate", ...args: string[]): ReturnType<typeof runSync> =>
  runSync(program(name), [...args, `--endpoints=${cluster.members[0].endpoint}`]);

test("the member fails its readiness checks, and root logs in and saves every acknowledged write", async () => {
  cluster = await TestCluster.bootstrap([undefined], ["--bcrypt-cost=4", "--backend-batch-interval=1h"]);
  const [member] = cluster.members;
  const root = "--user=root:secret";
  const backup = join(cluster.folder, "last.db");
  expect(run("etcdctl", "user", "add", "root:secret").code).toBe(0);
  expect(run("etcdctl", "auth", "enable").code).toBe(0);
  expect(run("etcdctl", root, "put", "key", "acknowledged").code).toBe(0);

  rmSync(member.dataDir, { recursive: true });
  await eventually("/health fails", async () => (await httpGet("/health")).startsWith("503"));
  expect(await httpGet("/health")).toContain(dataDirProblems.displaced);
  expect(await httpGet("/readyz")).toMatch(new RegExp(`^503 .*${dataDirProblems.displaced}`, "s"));
  expect(await httpGet("/metrics")).toContain('quorate_server_data_dir_problem{problem="displaced"} 1');
  for (const liveness of ["/livez", "/health?serializable=true"]) expect(await httpGet(liveness)).toMatch(/^200/);
  expect(run("etcdctl", root, "put", "key", "lost").stderr).toContain("no leader");
  expect(run("etcdctl", root, "endpoint", "health", "--command-timeout=1s").code).toBe(1);
  const doctor = run("quorate", "doctor", root);
  expect(doctor.stdout).toContain("runs without its data directory");
  expect(doctor.code).not.toBe(0);
  expect(run("etcdctl", "--user=root:wrong", "snapshot", "save", backup).stderr).toContain("authentication failed");
  expect(run("etcdctl", root, "snapshot", "save", backup).code).toBe(0);
  expect(await member.process!.stop()).toBe(0);

  const flags = [`--initial-cluster=m1=${member.peerUrl}`, `--initial-advertise-peer-urls=${member.peerUrl}`];
  const restore = ["snapshot", "restore", backup, "--name=m1", `--data-dir=${member.dataDir}`, ...flags];
  expect(runSync(program("etcdutl"), restore).code).toBe(0);
  await cluster.start(member);
  expect(run("etcdctl", root, "get", "key", "--print-value-only").stdout).toBe("acknowledged\n");
});

test("an idle member notices that its files were deleted, although a copy has taken their place", async () => {
  cluster = await TestCluster.bootstrap([undefined]);
  const { dataDir, process } = cluster.members[0];
  process!.child.kill("SIGSTOP");
  cpSync(dataDir, `${dataDir}.copy`, { recursive: true });
  rmSync(dataDir, { recursive: true });
  renameSync(`${dataDir}.copy`, dataDir);
  process!.child.kill("SIGCONT");
  await eventually("/health fails", async () => (await httpGet("/health")).includes(dataDirProblems.displaced));
});
