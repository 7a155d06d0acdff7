/**
 * Counts the HashKV scans that quorate causes on upstream members with a large database, which apply no write meanwhile.
 * The tests of one release share a cluster and run in order.
 */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Diagnosis } from "../../src/tools/diagnosis/types.ts";
import { put } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { defaultTimeoutMs, program, runAsync } from "../support/process.ts";
import { compactAt, deferred, edit, enlarge, logged, metric, unverified } from "./large-members.ts";
import { releasesOr, requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

for (const release of releasesOr("3.7")) {
  const options = { timeout: 3 * defaultTimeoutMs };
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "scans of upstream members"), options, () => {
    let cluster: TestCluster;
    let voters: ClusterMember[];
    let learner: ClusterMember;
    let etcd: string;

    /** Since the start of each process. */
    const scans = (): Promise<number[]> =>
      Promise.all(voters.map((voter) => metric(voter, "etcd_mvcc_hash_rev_duration_seconds_count")));
    const quorate = (args: readonly string[], { endpoint } = voters[0]) =>
      runAsync(program("quorate"), [...args, `--endpoints=${endpoint}`]);
    const doctor = async (...flags: string[]): Promise<Diagnosis> =>
      JSON.parse((await quorate(["doctor", "-w", "json", ...flags])).stdout) as Diagnosis;
    const backUp = (flags: readonly string[] = [], source = voters[0]) =>
      quorate(["backup", "save", "--keep=1", `--dir=${join(cluster.folder, "backups")}`, ...flags], source);
    const write = (): Promise<number> =>
      eventually("a write succeeds", () => voters[0].withClient((client) => put(client, "k", "v")));

    async function expectScans(expected: readonly number[], action: () => Promise<unknown>): Promise<void> {
      const before = await scans();
      await action();
      expect((await scans()).map((count, at) => count - before[at])).toEqual(expected);
    }
    const expectNoScan = (action: () => Promise<unknown>): Promise<void> => expectScans([0, 0, 0], action);

    /** @param finishing - the members to wait for. */
    async function compact(finishing = cluster.members): Promise<number> {
      const revision = await write();
      await write();
      await compactAt(finishing, revision);
      return revision;
    }

    async function restart(
      member: ClusterMember,
      flags: readonly string[] = [],
      meanwhile?: () => void,
    ): Promise<void> {
      await member.stop();
      meanwhile?.();
      await cluster.start(member, voters.includes(member) ? etcd : undefined, flags);
    }

    async function rejoin(): Promise<void> {
      await eventually("the learner is removed", () => cluster.remove(learner));
      await learner.kill();
      learner = await cluster.join(`${learner.name}+`, { isLearner: true });
    }

    beforeAll(async () => {
      ({ etcd } = requireUpstreamEtcd(release));
      cluster = await TestCluster.bootstrap([etcd, etcd, etcd], ["--snapshot-count=100"]);
      voters = [...cluster.members];
      await cluster.moveLeader(voters[0]);
      await voters[0].withClient((client) => put(client, "balance", "AMOUNT-1000"));
    }, defaultTimeoutMs);

    afterAll(() => cluster.close());

    test("a small database is scanned once", () =>
      expectScans([1, 1, 1], async () => expect((await doctor()).comparedRevision).toBe(2)));

    test("without a compaction nothing is compared, nothing alerts, and backups expire", async () => {
      await enlarge(voters[0]);
      await voters[0].withClient(async (client) => {
        // The leader keeps 5,000 entries, so the learner then needs a snapshot.
        for (let round = 0; round < 27; round++)
          await Promise.all(Array.from({ length: 200 }, () => put(client, "k", "v")));
      });
      await expectNoScan(async () => {
        learner = await cluster.join("trial", { isLearner: true });
        expect(logged(learner, "the snapshot was not compared")).toHaveLength(1);
        const { comparedRevision, limitations } = await doctor();
        expect(comparedRevision).toBeUndefined();
        expect(limitations.filter((line) => /not compared.*--scan-upstream/.test(line))).toHaveLength(2);
        expect((await backUp()).stdout).toMatch(/Not compared with its peers.*\n.*--scan-upstream/);
        // The first one stays until a backup is compared.
        expect((await backUp()).stdout).not.toContain("Removed ");
        expect((await backUp()).stdout).toContain("Removed ");
        expect([await metric(learner, unverified), await metric(learner, deferred)]).toEqual([0, 1]);
      });
    });

    test("--scan-upstream scans each voter once", async () => {
      const revision = await write();
      await expectScans([1, 1, 1], async () =>
        expect(JSON.stringify(await doctor("--scan-upstream"))).toContain(`equals a voter's at revision ${revision}`),
      );
      await expectScans([1, 1, 1], async () =>
        expect((await backUp(["--scan-upstream"])).stdout).toContain(`peers up to revision ${revision}\n`),
      );
    });

    test("doctor, backups and the learner use the hashes of compactions", () =>
      expectNoScan(async () => {
        const revision = await compact();
        const diagnosis = await doctor();
        expect(diagnosis.comparedRevision).toBe(revision);
        expect(JSON.stringify(diagnosis)).toContain(`equals a voter's at revision ${revision}`);
        expect(JSON.parse((await backUp(["-w", "json"])).stdout)).toMatchObject({ comparedRevision: revision });
        await compact();
        await eventually("the learner is verified", async () => (await metric(learner, deferred)) === 0);
        expect(logged(learner, "verified the installed snapshot").join()).toContain(`"revision":${revision}`);
      }));

    test("a member that has restarted, or is still compacting, is not asked for the latest compaction", async () => {
      const prefix = release === "3.5" ? "--experimental-" : "--";
      const expectOmitted = () =>
        expectNoScan(async () => expect((await doctor()).limitations.join()).toContain("of m3 were not compared"));
      await restart(voters[2], [`${prefix}compaction-batch-limit=10`, `${prefix}compaction-sleep-interval=1h`]);
      await expectOmitted();
      await compact(voters.slice(0, 2));
      await expectOmitted();
      // The resumed compaction caches no hash.
      await voters[2].kill();
      await restart(voters[2]);
      await expectOmitted();
    });

    test("a changed byte is found after the next compaction", async () => {
      await restart(voters[2], [], () => edit(voters[2], "AMOUNT-1000", "AMOUNT-9000"));
      await expectNoScan(async () => {
        await compact();
        expect((await doctor()).findings[0].check).toBe("inconsistent-data");
        expect((await backUp([], voters[2])).stderr).toContain("is corrupt");
        expect((await backUp()).code).toBe(0);
      });
      await restart(voters[2], [], () => edit(voters[2], "AMOUNT-9000", "AMOUNT-1000"));
    });

    test("a learner whose copy differs stays unverified, and its base backup scans nothing", () =>
      expectNoScan(async () => {
        await rejoin();
        await restart(learner, [`--quorate-backup-url=${join(cluster.folder, "repository")}`]);
        await eventually("a base is taken", () => logged(learner, "the backup was not compared").length > 0);
        await restart(learner, [], () => edit(learner, "AMOUNT-1000", "AMOUNT-9000"));
        await compact();
        await compact();
        await eventually("the difference is found", () => logged(learner, "the installed snapshot differs").length > 0);
        expect([await metric(learner, unverified), await metric(learner, deferred)]).toEqual([1, 0]);
      }));

    test("a promotion does not wait for compactions, and scans only the followers", async () => {
      await cluster.moveLeader(voters[0]);
      await expectScans([0, 1, 1], async () => {
        await restart(learner, ["--quorate-auto-promote"], () => edit(learner, "AMOUNT-9000", "AMOUNT-1000"));
        await eventually(
          "the learner is verified",
          () => logged(learner, "verified the installed snapshot").length > 0,
        );
      });
    });
  });
}
