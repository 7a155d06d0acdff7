/** A quorate follower backs up a cluster that upstream etcd leads, and upstream etcd starts on the restored directory. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { metricLines } from "../support/metrics.ts";
import { program, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { readContents } from "./contents.ts";
import { upstreamEtcd, requireUpstreamEtcd } from "./upstream-etcd.ts";
import { mixedLoad } from "./workload.ts";

test.skipIf(upstreamEtcd("3.6") === undefined)(
  "upstream leads, and starts on the restore (needs upstream etcd 3.6)",
  async () => {
    const folder = temporaryFolder();
    const repository = join(folder, "repository");
    const upstream = requireUpstreamEtcd("3.6").etcd;
    const cluster = await TestCluster.bootstrap([upstream, upstream, undefined], (command) =>
      command === upstream ? [] : [`--quorate-backup-url=${repository}`],
    );
    let restored: ServerProcess | undefined;
    try {
      const [first, second, follower] = cluster.members;
      const gauge = async (name: string): Promise<number> =>
        Number((await metricLines(follower.endpoint, `quorate_backup_${name}`))[0].split(" ")[1]);
      await eventually("a base snapshot exists", async () => (await gauge("window_start_revision")) > 0, {
        pauseMs: 200,
      });
      await cluster.moveLeader(first);
      await withClient(first.endpoint, (client) => mixedLoad(client, 1));
      await cluster.moveLeader(second);
      await withClient(second.endpoint, (client) => mixedLoad(client, 2));
      const { revision, keys, leases, hashes } = await readContents(second.endpoint);
      await eventually(
        "the backup has caught up",
        async () => (await gauge("window_end_revision")) >= revision && (await gauge("lag_seconds")) === 0,
        { pauseMs: 200 },
      );
      await Promise.all(cluster.members.map((member) => member.kill()));
      expect(runSync(program("quorate"), ["backup", "verify", repository])).toMatchObject({ code: 0 });
      for (const bump of [0, 1_000_000_000]) {
        const dataDir = join(folder, `restored-${bump}`);
        expect(
          runSync(program("quorate"), [
            "restore",
            `--from=${repository}`,
            `--data-dir=${dataDir}`,
            `--bump-revision=${bump}`,
          ]),
        ).toMatchObject({ code: 0 });
        restored = await ServerProcess.start({ command: upstream, dataDir });
        const expected = { revision: revision + bump, keys, leases, ...(bump === 0 ? { hashes } : {}) };
        expect(await readContents(restored.endpoint, bump === 0 ? undefined : [])).toMatchObject(expected);
        await restored.kill();
      }
    } finally {
      await restored?.kill();
      await cluster.close();
      removeFolder(folder);
    }
  },
);
