/** What doctor and disarm report about members whose settings or data differ. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { TestCluster } from "../support/cluster.ts";
import { withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { expectFindings } from "./quick-doctor.ts";
import { quorate } from "./support.ts";

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await TestCluster.bootstrap([undefined, undefined]);
});
afterAll(() => cluster.close());

function file(name: string, text = ""): string {
  writeFileSync(join(cluster.folder, name), text);
  return join(cluster.folder, name);
}

/** @returns the endpoint of m2. */
async function restartWith(...flags: string[]): Promise<string> {
  const member = cluster.members[1];
  await member.stop();
  await cluster.start(member, undefined, flags);
  return member.endpoint;
}

function put(key: string, value: string): Promise<unknown> {
  const request = { key: Buffer.from(key), value: Buffer.from(value) };
  return withClient(cluster.members[1].endpoint, (client) => client.call(methods.put, request));
}

const containing = (...texts: string[]): unknown[] => texts.map((text): unknown => expect.stringContaining(text));

test("doctor reports each setting that differs, and each mistake", async () => {
  const { limitations } = await expectFindings("settings", [], cluster.members[0].endpoint);
  expect(limitations).toEqual([]);
  const differing = {
    "quota-backend-bytes": -1,
    "election-timeout": 1100,
    "max-request-bytes": 100_000,
    "max-learners": 2,
    "auto-compaction-retention": 1,
    "quorate-audit-log": file("audit.log"),
    "quorate-backup-schedule": "@yearly",
  };
  const endpoint = await restartWith(
    ...Object.entries(differing).map(([name, value]) => `--${name}=${value}`),
    `--quorate-backup-dir=${join(cluster.folder, "backups")}`,
    `--quorate-audit-rules=${file("rules.yaml", "rules: [{ certificates: [CN=alice], record: true }]")}`,
    "--quorate-space-reserve-bytes=10",
  );
  file("audit.log");
  await put("/after-truncation", "v");
  const mistakes = ["for 10 MiB", "CN=alice", "copytruncate"];
  const differences = Object.keys(differing).map((name) => ({
    summary: `The members differ in --${name}`,
    severity: name.endsWith("schedule") ? "info" : "warning",
  }));
  await expectFindings("settings", [{ members: ["m2"], evidence: containing(...mistakes) }, ...differences], endpoint);
  const warnings = cluster.members[1].lines.filter((line) => line.includes('"warn"'));
  expect(warnings).toEqual(expect.arrayContaining(containing(...mistakes)));
});

test("doctor reports a mistyped prefix, and an empty child that rejects writes until its quota is raised", async () => {
  const limits = (size: string): string =>
    file(
      "limits.yaml",
      `quotas: [{ prefix: /t/, each-child: true, bytes: ${size} }, { prefix: /a/*, keys: 9 }, { prefix: /b/*, keys: 9 }]`,
    );
  await put("/b/*literal", "v");
  const endpoint = await restartWith(`--quorate-limits-file=${limits("10kB")}`, "--quota-backend-bytes=2147483648");
  await expectFindings("settings", [], endpoint);
  await expectFindings("limits-file", [{}, { members: ["m2"], evidence: containing('write "/a/"') }], endpoint);
  expect(cluster.members[1].lines.join("\n")).toContain("a prefix in the limits file is probably mistyped");
  await expect(put("/t/a/k", "v".repeat(200_000))).rejects.toThrow("database space exceeded");
  await expectFindings(
    "prefix-quota",
    [{ severity: "warning", summary: "The prefix /t/a/ is rejecting writes" }],
    endpoint,
  );
  await expectFindings("prefix-quota", [], endpoint, "--window=1s");
  limits("1MB");
  await expectFindings("prefix-quota", [], endpoint);
});

test("a forced disarm of CORRUPT warns only if the members still differ", async () => {
  const [{ endpoint }, second] = cluster.members;
  const disarm = async (): Promise<string> => {
    await eventually("the alarm is raised", () =>
      withClient(endpoint, (client) => client.call(methods.alarm, { action: 1, alarm: 2, memberID: 10n })),
    );
    const { exit, stdout, stderr } = await quorate(
      "disarm",
      "CORRUPT",
      "--force",
      "-w=json",
      `--endpoints=${endpoint}`,
    );
    expect([exit, JSON.parse(stdout)]).toEqual([0, { disarmed: [{ memberId: "a", type: "CORRUPT" }] }]);
    return stderr;
  };
  await put("/key", "ORIGINAL");
  expect(await disarm()).toBe("");
  await second.stop();
  const database = join(second.dataDir, "member", "snap", "db");
  writeFileSync(database, readFileSync(database, "latin1").replaceAll("ORIGINAL", "MODIFIED"), "latin1");
  await cluster.start(second);
  expect(await disarm()).toMatch(/the members still differ[^]*m2: HashKV/);
});
