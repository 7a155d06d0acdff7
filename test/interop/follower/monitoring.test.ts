/** The alert rules and the dashboard in deploy/, on a real Prometheus that scrapes a backup follower as the manual describes. */
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { parse } from "yaml";
import { put } from "../../support/client.ts";
import { eventually } from "../../support/eventually.ts";
import { readAlerts, readDashboard, rulesPath } from "../../support/monitoring-files.ts";
import { root } from "../../support/process.ts";
import { isPrometheusMissing, Prometheus } from "../../support/prometheus.ts";
import { upstreamEtcd } from "../upstream-etcd.ts";
import { FollowedCluster } from "./followed-cluster.ts";

const etcd = upstreamEtcd("3.7")?.etcd;
const patience = { limitMs: 150_000, pauseMs: 500 };

function jobIn(page: string): string {
  const text = readFileSync(join(root, "docs/operations", page), "utf8");
  return (parse(/- job_name: .*/.exec(text)?.[0] ?? "") as { job_name: string }[])[0].job_name;
}

test.skipIf(isPrometheusMissing || etcd === undefined)(
  "a follower fills the backup panels, and raises alerts only for its faults",
  { timeout: 600_000 },
  async () => {
    const [memberJob, followerJob] = ["monitoring.md", "backup-follower.md"].map(jobIn);
    const followed = await FollowedCluster.start(etcd, 1);
    const { folder, members } = followed.cluster;
    const follower = await followed.follow(members[0]);
    const jobs = { [memberJob]: [members[0].endpoint], [followerJob]: [follower.process!.endpoint] };
    const prometheus = await Prometheus.launch(folder, jobs, [rulesPath]);
    onTestFinished(() => prometheus.kill());
    const write = () => members[0].withClient((client) => put(client, "key", "value"));

    /** Ignores how long a condition must hold, and the member's speed. */
    const expectConditions = (...expected: string[]) =>
      eventually(
        `the conditions are [${expected.join()}]`,
        async () => {
          const found: string[] = [];
          for (const { alert, expr } of readAlerts()) {
            for (const { metric } of await prometheus.query(expr))
              if (metric["job"] === followerJob || !/Slow|Flapping|Failing/.test(alert))
                found.push(`${alert} ${metric["job"]}`);
          }
          expect(found).toEqual(expected.map((alert) => `Quorate${alert} ${followerJob}`));
        },
        patience,
      );
    const panel = async (title: string): Promise<number> => {
      const [{ expr }] = readDashboard().panels.find((each) => each.title === title)!.targets!;
      const [{ value }] = await prometheus.query(
        expr.replaceAll("$job", memberJob).replace(/\$(cluster|namespace)/g, ".*"),
      );
      return Number(value[1]);
    };

    await write();
    await eventually("the window has a length", async () => (await panel("Restorable window")) > 0, patience);
    await eventually("there is no lag", async () => (await panel("Continuous backup lag")) === 0, patience);
    await eventually(
      "the rules know the backup",
      async () => (await prometheus.query("quorate:backup_configured")).length === 1,
    );
    await expectConditions();

    // An outage of the repository.
    const [path, aside] = [followed.repository, `${followed.repository}.aside`];
    renameSync(path, aside);
    writeFileSync(path, "");
    await write();
    await expectConditions("BackupLagging");
    expect(await panel("Continuous backup lag")).toBeGreaterThan(60);
    renameSync(path, `${path}.file`);
    renameSync(aside, path);
    await expectConditions();

    await follower.end("SIGKILL");
    await expectConditions("BackupMissing");
  },
);
