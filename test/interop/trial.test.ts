/** Executes the trial of docs/operations/upgrade.md. The tests of one release share a cluster and run in order. */
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { put } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { defaultTimeoutMs, type ServerProcess } from "../support/process.ts";
import { documented, TrialCluster } from "./trial-cluster.ts";
import { releasesOr, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

const quotaBytes = 8 << 20;
/** The learner reaches its quota first, and a voter with these settings would compact within seconds. */
const learnerEnv = { ETCD_QUOTA_BACKEND_BYTES: `${quotaBytes / 4}`, ETCD_QUORATE_SPACE_HISTORY: "1s" };
const value = new Uint8Array(100_000);
const equalHash = /its hash equals a voter's at revision \d+/;
const voterUrls = [1, 2, 3].map((host) => `https://10.0.0.${host}:2379`).join(",");

for (const release of releasesOr("3.6")) {
  const options = { timeout: 3 * defaultTimeoutMs };
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "a trial as a learner"), options, () => {
    let cluster: TrialCluster;
    let learner: ServerProcess;
    let client: Client;

    const alarms = async (): Promise<bigint[]> =>
      (await client.call(methods.alarm, {})).alarms.map((one) => one.memberID);
    const votersLogged = (text: string): number =>
      cluster.voters.flatMap(({ lines }) => lines).filter((line) => line.includes(text)).length;
    const compact = (revision: number): Promise<unknown> =>
      client.call(methods.compact, { revision: BigInt(revision) });

    /** Runs doctor until it prints `expected`. No run may report a difference. */
    async function doctorPrints(expected: RegExp): Promise<string> {
      const outputs: string[] = [];
      await eventually(`doctor prints ${expected}`, async () => {
        const { stdout, stderr } = await cluster.run(documented.doctor);
        outputs.push(stdout);
        expect(stdout + stderr).toMatch(expected);
      });
      expect(outputs.join()).not.toContain("inconsistent-data");
      return outputs[outputs.length - 1];
    }

    async function fillQuota(): Promise<void> {
      const fill = async (): Promise<void> => {
        for (;;) await put(client, "filler", value);
      };
      await expect(fill()).rejects.toThrow("database space exceeded");
    }

    beforeAll(async () => {
      const checks =
        release === "3.5"
          ? ["--experimental-initial-corrupt-check", "--experimental-corrupt-check-time=1s"]
          : ["--feature-gates=InitialCorruptCheck=true", "--corrupt-check-time=1s"];
      cluster = await TrialCluster.plan(release, [`--quota-backend-bytes=${quotaBytes}`, "--bcrypt-cost=4", ...checks]);
      await Promise.all([0, 1, 2].map((at) => cluster.startVoter(at)));
      client = await cluster.connect();
      await put(client, "balance", "AMOUNT-1000");
    }, defaultTimeoutMs);

    afterAll(async () => {
      client?.close();
      await cluster.close();
    });

    test("the learner joins, and doctor confirms its data without advising a promotion", async () => {
      await cluster.addLearner();
      learner = await cluster.startLearner(learnerEnv);
      const report = await doctorPrints(equalHash);
      expect(report).toMatch(/^INFO +The quorate learner trial follows the upstream voters/m);
      expect(report).not.toMatch(/promot/i);
    });

    test("the learner's own quota raises no alarm", async () => {
      for (let bytes = 0; bytes < quotaBytes / 2; bytes += value.length) await put(client, "filler", value);
      expect(await learner.waitForLine("exceeded the backend quota")).toBe(true);
      const report = await doctorPrints(equalHash);
      expect(report).toMatch(/^WARNING +The database of the learner trial uses/m);
      expect(report).not.toMatch(/^CRITICAL.*\[space\]|quorate defrag|restart one member at a time.*\n.*disk space/m);
      expect(await alarms()).toEqual([]);
    });

    test("at the voters' quota, the learner neither compacts nor defragments nor disarms", async () => {
      await fillQuota();
      await doctorPrints(equalHash);
      const { header } = await client.call(methods.range, { key: Buffer.from("balance"), revision: 1n });
      // Now the voters' files have free pages. The learner reclaims its own in the round that would defragment them.
      await compact(Number(header?.revision));
      expect(await learner.waitForLine("returned free pages to the file system")).toBe(true);
      await doctorPrints(equalHash);
      expect(votersLogged("starting defragment")).toBe(0);
      expect(await alarms()).not.toEqual([]);
      await cluster.succeed(`ETCDCTL_ENDPOINTS=${voterUrls} etcdctl defrag\netcdctl alarm disarm`);
    });

    test("with authentication, preflight passes, also if the learner is among the endpoints", async () => {
      await cluster.succeed("etcdctl user add root:secret\netcdctl user grant-role root root\netcdctl auth enable");
      cluster.password = "secret";
      client.close();
      client = await cluster.connect();
      await cluster.succeed("bin/quorate backup save --dir backups");
      const downgrade = release === "3.5" ? "" : `--downgrade-to 3.${Number(release.slice(2)) - 1}`;
      const endpoints = `ETCDCTL_ENDPOINTS=${cluster.learnerUrl},${cluster.clientUrl(0)}`;
      const report = await cluster.succeed(`${endpoints} bin/quorate preflight --dir backups ${downgrade}`);
      expect(report).toContain("ok    the learner trial is serving");
      expect(report).not.toMatch(/promote|versions are mixed/);
      expect(report.includes("completes only when the learner trial")).toBe(downgrade !== "");
    });

    test("doctor compares under writes and compactions", async () => {
      const load = { isOn: true };
      const write = async (): Promise<void> => {
        for (let count = 1; load.isOn; count++) {
          const revision = await put(client, `key-${count % 7}`, `${count}`);
          if (count % 50 === 0) await compact(revision);
        }
      };
      const writing = write();
      try {
        for (let run = 0; run < 2; run++) await doctorPrints(equalHash);
      } finally {
        load.isOn = false;
        await writing;
      }
    });

    test("a learner that is down fails only a downgrade", async () => {
      await learner.stop();
      const preflight = "bin/quorate preflight --dir backups --command-timeout=2s";
      const [plain, downgrade] = await Promise.all([
        cluster.run(preflight),
        cluster.run(`${preflight} --downgrade-to 3.5`),
      ]);
      expect(plain.stdout).toContain("warn  the learner trial is not serving");
      expect(plain.code, plain.stdout).toBe(0);
      expect(downgrade.stdout).toContain("FAIL  the learner trial is not serving");
    });

    test("a difference is reported by doctor, and neither raises CORRUPT nor stops a voter from starting", async () => {
      const path = join(cluster.learnerDir, "member/snap/db");
      writeFileSync(path, readFileSync(path, "latin1").replaceAll("AMOUNT-1000", "AMOUNT-9000"), "latin1");
      learner = await cluster.startLearner(learnerEnv);
      const checks = votersLogged("finished peer corruption check");
      const { code, stdout } = await cluster.run(documented.doctor);
      expect(stdout).toMatch(/^CRITICAL +The data of the learner trial differs from the voters'/m);
      expect(stdout).not.toMatch(/quorate recover|member promote/);
      expect(code).toBe(2);
      await eventually(
        "the leader has checked twice",
        () => votersLogged("finished peer corruption check") > checks + 1,
      );
      expect(await alarms()).toEqual([]);
      await cluster.voters[2].stop();
      await cluster.startVoter(2);
    });

    test("the rollback leaves the three voters as they were", async () => {
      await cluster.succeed(documented.remove);
      await learner.exitWithinTimeout();
      await cluster.succeed(documented.erase);
      expect(existsSync(cluster.learnerDir)).toBe(false);
      expect((await cluster.succeed("etcdctl member list")).trim().split("\n")).toHaveLength(3);
      await cluster.succeed("etcdctl endpoint health --cluster");
      expect(await cluster.succeed("etcdctl get balance --print-value-only")).toBe("AMOUNT-1000\n");
      expect(votersLogged("updating cluster version")).toBe(0);
      await cluster.succeed("etcdctl auth disable");
      cluster.password = undefined;
      client.close();
      client = await cluster.connect();
    });

    test("an upstream learner is not compared, and is not reported as broken", async () => {
      await cluster.addLearner();
      learner = await cluster.startUpstreamLearner();
      const report = await doctorPrints(/The hash of the learner m4 was not compared: upstream etcd serves no HashKV/);
      expect(report).not.toMatch(/m4 is not serving|m4 is unreachable|quorate learner/);
      await cluster.succeed(documented.remove);
      await learner.kill();
    });

    test("a promoted learner manages the space without a restart", async () => {
      await cluster.addLearner();
      learner = await cluster.startLearner({ ...learnerEnv, ETCD_QUOTA_BACKEND_BYTES: `${quotaBytes}` });
      await fillQuota();
      const before = votersLogged("starting defragment");
      const { members } = await client.call(methods.memberList, {});
      const { ID } = members.find(({ isLearner }) => isLearner)!;
      await eventually("the learner is promoted", () => client.call(methods.memberPromote, { ID }));
      expect(await learner.waitForLine("compacting old revisions to free space")).toBe(true);
      // 3.5 does not report its quota, so its small file is not considered full.
      if (release !== "3.5")
        await eventually("a voter is defragmented", () => votersLogged("starting defragment") > before);
    });
  });
}
