/** The prerelease of etcd 3.8, which quorate does not implement. docs/reference/compatibility.md states these results. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { methods } from "../../../src/client/methods.ts";
import type { Diagnosis } from "../../../src/tools/diagnosis/types.ts";
import { put } from "../../support/client.ts";
import { type ClusterMember, eventually, type TestCluster } from "../../support/cluster.ts";
import { program, runAsync, type RunResult } from "../../support/process.ts";
import { commandOf, MixedCluster, versionsOf } from "../mixed-cluster.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "../upstream-etcd.ts";
import { retrying } from "../workload.ts";

let mixed: MixedCluster | undefined;
afterEach(() => mixed?.close());

function expectClusterVersion(members: readonly ClusterMember[], version: string): Promise<void> {
  return eventually(`the cluster version is ${version}`, async () => {
    for (const member of members) expect((await versionsOf(member)).cluster).toBe(version);
  });
}

/** A 3.7 cluster whose first member runs 3.8, and whose other members run quorate and 3.7. */
async function bootstrapMixed(): Promise<MixedCluster> {
  const options = { flags: ["--snapshot-count=50"], catchUpEntries: 10 };
  mixed = await MixedCluster.bootstrap(["3.7", "3.7", "3.7"], options);
  await expectClusterVersion(mixed.members, "3.7.0");
  await mixed.replace(mixed.members[0], "3.8");
  await mixed.replace(mixed.members[1], "quorate");
  expect((await versionsOf(mixed.members[0])).server).toMatch(/^3\.8\./);
  return mixed;
}

function run(cluster: TestCluster, command: string, line: string, via = cluster.members[0]): Promise<RunResult> {
  return runAsync(command, line.split(" "), { ETCDCTL_ENDPOINTS: via.endpoint }, cluster.folder);
}

async function outputOf(...args: Parameters<typeof run>): Promise<string> {
  const { code, stdout, stderr } = await run(...args);
  expect(code, `${args[2]}\n${stdout}${stderr}`).toBe(0);
  return stdout;
}

/** Runs the tools against the first member. @returns the name of its snapshot. */
async function expectWorkingTools(cluster: TestCluster): Promise<string> {
  const quorate = (line: string): Promise<string> => outputOf(cluster, program("quorate"), line);
  const etcdctl = (line: string): Promise<string> => outputOf(cluster, program("etcdctl"), line);
  for (const line of ["put /app/key first", "put /app/key second", "put /app/other x", "del /app/key"])
    await etcdctl(line);
  expect(await etcdctl("endpoint status -w json")).toContain('"version":"3.8.');
  expect(await quorate("history /app/key")).toMatch(/second[^]*first/);
  await quorate("undelete /app/ --yes");
  expect(await etcdctl("get /app/key --print-value-only")).toBe("second\n");
  const report = await run(cluster, program("quorate"), "doctor -w json");
  const { findings, members } = JSON.parse(report.stdout) as Diagnosis;
  expect(members.map(({ version }) => version)).toContain("3.8.0-alpha.0");
  expect(findings.filter(({ severity }) => severity === "critical")).toEqual([]);
  expect(await quorate("top --once")).toContain("3 members");
  expect(await quorate("space")).toContain("/app/");
  expect(await quorate("defrag --cluster --dry-run")).toContain(cluster.members[0].endpoint);
  expect(await quorate("backup save --dir backups")).toContain("Verified");
  const snapshot = `backups/${readdirSync(join(cluster.folder, "backups")).find((name) => name.endsWith(".db"))}`;
  expect(await quorate(`space --snapshot ${snapshot}`)).toContain("/app/");
  await outputOf(cluster, program("etcdutl"), `snapshot status ${snapshot}`);
  return snapshot;
}

describe.skipIf(upstreamEtcd("3.8") === undefined)(titleFor("3.8", "a prerelease"), () => {
  test("shares a 3.7 cluster with quorate: leadership, snapshots and data directories pass both ways", async () => {
    const current = await bootstrapMixed();
    const { cluster, members } = current;
    const [upstream, quorate] = members;
    current.startWriting();
    for (const [leader, follower, kind] of [
      [upstream, quorate, "quorate"],
      [quorate, upstream, "3.8"],
    ] as const) {
      await current.step(`${leader.name} leads`, () => cluster.moveLeader(leader));
      await current.step(`${follower.name} receives a snapshot`, async () => {
        await follower.kill();
        await leader.withClient(async (client) => {
          for (let write = 0; write < 300; write++) await put(retrying(client), `lag/${write}`, "value");
        });
        await cluster.start(follower, commandOf(kind));
        expect(await follower.process?.waitForLine("applied snapshot")).toBe(true);
      });
      await current.step(`${follower.name} forwards a lease and a compaction`, async () => {
        const etcdctl = (line: string) => outputOf(cluster, requireUpstreamEtcd("3.8").etcdctl, line, follower);
        const [, lease] = (await etcdctl("lease grant 600")).split(" ");
        expect(await etcdctl(`lease keep-alive --once ${lease}`)).toContain("TTL(600)");
        expect(await etcdctl(`lease timetolive ${lease}`)).toContain("TTL(600s)");
        const { header } = await follower.withClient((client) => client.call(methods.status, {}));
        await etcdctl(`compaction --physical ${header?.revision}`);
      });
    }
    await current.replace(upstream, "quorate");
    await current.replace(quorate, "3.8");
    await expectClusterVersion(members, "3.7.0");
    await current.finish();
  });

  test("the tools work with it in a 3.7 cluster, and with its files", async () => {
    const { cluster, members } = await bootstrapMixed();
    const snapshot = await expectWorkingTools(cluster);
    await outputOf(cluster, program("etcdutl"), `snapshot restore ${snapshot} --data-dir restored`);
    await Promise.all(members.map((member) => member.kill()));
    const { stdout, stderr } = await run(cluster, program("quorate"), `recover --from ${members[0].dataDir}`);
    expect(stdout + stderr).toMatch(/A new cluster [^]*Nothing was changed/);
  });

  test("the tools work with a 3.8 cluster, but a quorate member refuses its data", async () => {
    mixed = await MixedCluster.bootstrap(["3.8", "3.8", "3.8"]);
    const { cluster, members } = mixed;
    await expectClusterVersion(members, "3.8.0");
    const snapshot = await expectWorkingTools(cluster);
    await members[0].stop();
    const refusing = cluster.launch(members[0]);
    expect(await refusing.exitWithinTimeout()).toBe(1);
    expect(refusing.lines.join("\n")).toMatch(/"fatal".*3\.8\.0/);
    await mixed.step("3.8 starts again", () => cluster.start(members[0], commandOf("3.8")));
    await mixed.finish();
    await outputOf(cluster, program("etcdutl"), `snapshot restore ${snapshot} --data-dir restored`);
    await Promise.all(members.map((member) => member.kill()));
    const { stdout, stderr } = await run(cluster, program("quorate"), `recover --from ${members[0].dataDir}`);
    expect(stdout).toMatch(/A new cluster [^]*this database is unverified[^]*Nothing was changed/);
    expect(stderr).toContain("failed to replay the WAL");
  });
});
