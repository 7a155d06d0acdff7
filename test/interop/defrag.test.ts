/**
 * Runs etcd-defrag (github.com/ahrtr/etcd-defrag) on a quorate cluster, and compares its rules with those of `quorate
 * defrag`.
 */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { type RunResult, defaultTimeoutMs, externalProgram, program, runSync } from "../support/process.ts";

const etcdDefrag = externalProgram("etcd-defrag") ?? "";

/** True, false and invalid rules, including some that only one of the two tools might accept. */
const rules = [
  "dbSize > 0",
  "dbSize < 0",
  "dbQuotaUsage > 0.8 || dbSizeFree > 200*1024*1024",
  "dbQuotaUsage < 0.8 && dbSizeFree < 200*1024*1024",
  "dbSizeInUse <= dbSize",
  "dbSizeFree == dbSize - dbSizeInUse",
  "dbQuota == 2*1024*1024*1024",
  "!(dbSize > 1000)",
  "dbSize / dbQuota == dbQuotaUsage",
  "dbSize > 100 && dbSizeInUse > 100 || dbQuotaUsage > 1",
  "dbQuotaUsage > 1 || dbSize > 100 && dbSizeInUse < 100",
  "dbSize * 2 > dbQuota",
  "dbSize % 4096 == 0",
  "-dbSize < 0",
  "(dbSize + 1) * 2 - 2 == dbSize * 2",
  "10 - 4 - 3 == 3",
  "7 / 2 > 3",
  "2 + 3 * 4 == 14",
  "dbSize >= 1.5",
  "true",
  "false",
  "true == (dbSize > 0)",
  "dbSize",
  "dbSize >",
  "unknown > 1",
  "dbSize > 1 &&",
  "(dbSize > 1",
];

/** To run these tests, build etcd-defrag from its repository and put it in the peers directory. */
const withEtcdDefrag = test.skipIf(etcdDefrag === "");

describe("etcd-defrag", { timeout: 5 * defaultTimeoutMs }, () => {
  let cluster: TestCluster;
  let endpoints: string[];

  beforeAll(async () => {
    cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
    endpoints = cluster.members.map(({ endpoint }) => endpoint);
    await withClient(endpoints[0], async (client) => {
      const big = new Uint8Array(100_000);
      for (let index = 0; index < 60; index++) await put(client, `key${index % 3}`, big);
      await client.call(methods.compact, { revision: 50n, physical: true }, { timeoutMs: defaultTimeoutMs });
    });
  });

  afterAll(() => cluster.close());

  function runEtcdDefrag(...args: string[]): RunResult {
    return runSync(etcdDefrag, [`--endpoints=${endpoints[0]}`, "--cluster", "--compaction=false", ...args]);
  }

  function runQuorateDefrag(...args: string[]): RunResult {
    return runSync(program("quorate"), ["defrag", `--endpoints=${endpoints[0]}`, "--cluster", ...args]);
  }

  /** The endpoints that a dry run would defragment, in order, or "rejected" for an invalid rule. */
  function picked({ code, stdout, stderr }: RunResult): string[] | "rejected" {
    const text = stdout + stderr;
    if (code !== 0) {
      expect(text).toMatch(/\binvalid\b/);
      return "rejected";
    }
    return [...text.matchAll(/\[Dry run\].*efragmenting endpoint:? "?([^\s"]+)/g)].map(([, endpoint]) => endpoint);
  }

  withEtcdDefrag("both pick the same members by the same rules", () => {
    for (const rule of rules) {
      const [expected, actual] = [runEtcdDefrag, runQuorateDefrag].map((run) =>
        picked(run("--dry-run", `--defrag-rule=${rule}`)),
      );
      expect([actual].flat().sort(), rule).toEqual([expected].flat().sort());
      if (actual.length === 3) expect(actual.at(-1), rule).toBe(expected.at(-1));
    }
  });

  withEtcdDefrag("etcd-defrag defragments every member, and transfers leadership with --move-leader", async () => {
    const before = (await (await cluster.leader()).status()).memberId;
    const sizes = await Promise.all(endpoints.map(sizeOf));
    const result = runEtcdDefrag("--move-leader", "--defrag-rule=dbSizeFree > 0", "--auto-disalarm");
    expect(result.code, result.stderr).toBe(0);
    expect(result.stderr).toContain("The defragmentation is successful.");
    expect(result.stderr.match(/Finished defragmenting etcd endpoint/g)).toHaveLength(3);
    const after = await Promise.all(endpoints.map(sizeOf));
    for (const [index, size] of after.entries()) expect(size).toBeLessThan(sizes[index]);
    expect((await (await cluster.leader()).status()).memberId).not.toBe(before);
  });

  test("quorate defrag defragments the leader last, after a leadership transfer", async () => {
    const before = (await (await cluster.leader()).status()).memberId;
    const result = runQuorateDefrag("--move-leader", "--wait-between-defrags=10ms");
    expect(result.code, result.stderr).toBe(0);
    const order = [...result.stdout.matchAll(/^Defragmenting endpoint: (.*)$/gm)].map(([, endpoint]) => endpoint);
    const ids = await Promise.all(cluster.members.map(async (member) => (await member.status()).memberId));
    expect(order).toHaveLength(3);
    expect(order.at(-1)).toBe(endpoints[ids.indexOf(before)]);
    expect((await (await cluster.leader()).status()).memberId).not.toBe(before);
    expect(runQuorateDefrag("--exclude-localhost").stdout).toContain("0 endpoint(s) need to be defragmented: []");
  });

  async function sizeOf(endpoint: string): Promise<number> {
    const { dbSize } = await withClient(endpoint, (client) =>
      client.call(methods.status, {}, { timeoutMs: defaultTimeoutMs }),
    );
    return Number(dbSize);
  }
});
