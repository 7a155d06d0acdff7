/** Restoring a snapshot with different tools and in different orders. */
import { renameSync } from "node:fs";
import { setTimeout as delay } from "node:timers/promises";
import { requireUpstreamEtcd } from "../../interop/upstream-etcd.ts";
import { externalProgram } from "../../support/process.ts";
import { booted, expectCluster } from "../checks.ts";
import type { Machine } from "../machine.ts";
import { fillerKey } from "../member-api.ts";
import type { Runbook } from "../runbook.ts";
import { backUp, backupFile, bootstrap, configure, install, kill, restart, restoreBackup, start } from "../steps.ts";

export const restore: Runbook[] = [
  {
    name: "restore: with three releases of etcdutl, for a mixed cluster",
    async run([m1, m2, m3], site) {
      install(site.upstream, m1);
      await bootstrap(m1);
      await m1.etcdctl("user", "add", "alice:password");
      await m1.etcdctl("role", "add", "reader");
      await m1.etcdctl("del", fillerKey);
      await m1.etcdctl("compact", "20");
      await backUp(m1);
      await kill(m1);

      install(site.programs, m1);
      configure(m1, m2, m3);
      for (const flags of [[], ["--bump-revision=1000000", "--mark-compacted"]]) {
        for (const programs of new Set([site.programs, site.upstream])) {
          await restoreBackup(m1, flags, site.upstream.etcdutl);
          await restoreBackup(m2, flags, requireUpstreamEtcd("3.5").etcdutl);
          await restoreBackup(m3, flags, site.programs.etcdutl);
          install(programs, m3);
          await start(m1, m3);
          await start(m2);
          await expectCluster([m1, m2, m3]);
          await kill(m1, m2, m3);
        }
      }
    },
  },
  {
    name: "restore: one member at a time, under a new token",
    run: ([m1, m2, m3]) => restoreOneAtATime([m1, m2, m3], ["--initial-cluster-token=restored"]),
  },
  {
    name: "restore: one member at a time, under the old token",
    quorateOnly: "on upstream, a leader that is elected meanwhile overwrites the restored members",
    run: ([m1, m2, m3]) => restoreOneAtATime([m1, m2, m3], []),
  },
  { name: "restore: with etcdctl 3.4, one member", run: ([m1]) => restoreWithEtcdctl34([m1]) },
  {
    name: "restore: with etcdctl 3.4, three members",
    sample: true,
    run: (all) => restoreWithEtcdctl34(all.slice(0, 3)),
  },
  { name: "restore: with etcdctl 3.4, five members", run: (all) => restoreWithEtcdctl34(all.slice(0, 5)) },
  {
    name: "restore: into the emptied directory of a pod that is still terminating",
    sample: true,
    async run([m1], site) {
      await bootstrap(m1);
      await backUp(m1);
      await m1.api.put("after the backup");

      renameSync(`${m1.dataDir}/member`, site.path("member.old"));
      // Long enough for the member to notice.
      await delay(2_000);
      await site.run(m1.programs.etcdutl, "snapshot", "restore", backupFile, ...m1.restoreFlags);
      await m1.stop();
      await restart(m1);
      await expectCluster([m1]);
    },
  },
];

async function restoreOneAtATime(members: Machine[], flags: string[]): Promise<void> {
  await bootstrap(...members);
  await backUp(members[0]);
  await members[0].api.put("after the backup");
  for (const member of members) {
    await kill(member);
    await restoreBackup(member, flags);
    member.restart();
    await booted(member);
    // The operator takes this long to reach the next machine, so old and restored members connect.
    await delay(3_000);
  }
  await expectCluster(members);
}

/** Debian 12 packages this version. */
async function restoreWithEtcdctl34(members: Machine[]): Promise<void> {
  const etcdctl = externalProgram("etcdctl34");
  if (etcdctl === undefined) throw new Error("etcdctl 3.4 is not installed: run node scripts/fetch-peers.ts");
  await bootstrap(...members);
  await backUp(members[0]);
  await members[0].api.put("after the backup");
  await kill(...members);

  for (const member of members) await restoreBackup(member, [], etcdctl);
  await restart(...members);
  await members[0].api.put("after the restore");
  await expectCluster(members, ["after the restore"]);
  await kill(...members);
  await restart(...members);
  await expectCluster(members, ["after the restore"]);
}
