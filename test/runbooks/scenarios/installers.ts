/** What Kubernetes installers, charts and Compose files do with etcd. */
import { copyFileSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { expect } from "vitest";
import { booted, expectCluster, expectServing, expectUndisturbed, healthy, logged } from "../checks.ts";
import { retry } from "../member-api.ts";
import { initialCorruptCheck, type Runbook, shortRaftLog } from "../runbook.ts";
import {
  backUp,
  bootstrap,
  configure,
  install,
  joinAsLearner,
  joinAsVoter,
  kill,
  removeMember,
  restart,
  restoreBackup,
  rollOut,
  seed,
  start,
} from "../steps.ts";

export const installers: Runbook[] = [
  {
    name: "kubeadm: init, two joins, and a reset of the first node, which joins again",
    flags: [initialCorruptCheck, "--snapshot-count=10000"],
    async run([m1, m2, m3]) {
      await bootstrap(m1);
      await joinAsLearner(m2, m1);
      await joinAsLearner(m3, m1);
      await expectCluster([m1, m2, m3]);

      await removeMember(m1, m2);
      await m1.stop();
      await expectCluster([m2, m3]);
      await joinAsLearner(m1, m2);
      await expectCluster([m1, m2, m3]);

      // After an upgrade, the manifest lists only its own member.
      await m1.stop();
      configure(m1);
      await start(m1);
      await expectCluster([m1, m2, m3]);
    },
  },
  {
    name: "kubeadm: a failed upgrade is rolled back by copying the backup over the directory",
    flags: [initialCorruptCheck, "--snapshot-count=50"],
    async run([m1], site) {
      install(site.upstream, m1);
      await bootstrap(m1);
      for (const label of ["migration", "later-upgrade"]) {
        const previous = m1.programs;
        const backup = await m1.snapshotVolume(label);
        await rollOut(site.programs, m1);
        await m1.api.fill(200);

        await m1.stop();
        await site.run("cp", "-r", `${backup}/.`, m1.dataDir);
        install(previous, m1);
        await start(m1);
        await expectCluster([m1]);

        await rollOut(site.programs, m1);
        await expectCluster([m1]);
      }
      // The log passes the indexes of the .snap files that the rollbacks left.
      await m1.api.fill(400);
      await m1.api.put("last");
      await kill(m1);
      await restart(m1);
      await expectCluster([m1], ["last"]);
    },
  },
  {
    name: "kubespray: the survivor's snapshot is restored under the same token, and two voters are added",
    flags: ["--initial-cluster-token=k8s_etcd"],
    async run([m1, m2, m3]) {
      await bootstrap(m1, m2, m3);
      await kill(m2, m3);
      await retry("m1 has no leader", async () => (await m1.api.status()).leader === undefined);
      await backUp(m1);

      await m1.stop();
      configure(m1);
      await restoreBackup(m1);
      m1.start("--initial-cluster-state=existing");
      await expectCluster([m1]);

      await joinAsVoter(m2, m1);
      await joinAsVoter(m3, m1);
      await expectCluster([m1, m2, m3]);
    },
  },
  {
    name: "OpenShift: a restore while the other members run, then a quorum restore",
    async run([m1, m2, m3]) {
      await bootstrap(m1, m2, m3);
      await backUp(m1);
      await m1.api.put("after the backup");

      await m1.stop();
      configure(m1);
      await restoreBackup(m1, ["--initial-cluster-token=restored", "--bump-revision=1000000000", "--mark-compacted"]);
      await start(m1);
      await expectCluster([m1]);
      for (const member of [m2, m3]) {
        await kill(member);
        await joinAsLearner(member, m1);
      }
      await expectCluster([m1, m2, m3]);

      await kill(m1, m2, m3);
      writeFileSync(`${m2.dataDir}/revision.json`, "{}");
      m2.start("--force-new-cluster");
      await expectCluster([m2]);
      // The pod restarts before the flag is removed from its manifest.
      await kill(m2);
      await restart(m2);
      await joinAsLearner(m1, m2);
      await m2.stop();
      await start(m2);
      await expectCluster([m1, m2]);
    },
  },
  {
    name: "RKE2: the built-in etcd reads a copy, and the cluster is reset without and with a snapshot",
    flags: [initialCorruptCheck],
    async run([m1, m2, m3, temporary], site) {
      await bootstrap(m1);
      await joinAsLearner(m2, m1);
      await joinAsLearner(m3, m1);
      await backUp(m1);
      await m2.api.put("after the backup");
      await m2.api.fill(20);

      await temporary.revertVolume(await m2.snapshotVolume());
      install(site.upstream, temporary);
      temporary.start("--force-new-cluster");
      await expectCluster([temporary], ["after the backup"]);
      await kill(temporary);
      await expectCluster([m1, m2, m3], ["after the backup"]);

      await kill(m1, m2, m3);
      m2.start("--name=renamed", "--force-new-cluster");
      await healthy(m2);
      await m2.etcdctl("defrag");
      await m2.stop();
      m2.start("--name=renamed");
      await healthy(m2);
      m3.restart();
      await booted(m3);
      await expectUndisturbed(m2);
      await kill(m3);
      await joinAsLearner(m1, m2);
      await expectCluster([m1, m2], ["after the backup"]);

      await kill(m1, m2);
      configure(m1);
      await restoreBackup(m1, [], site.upstream.etcdutl);
      m1.start("--force-new-cluster");
      await expectCluster([m1]);
      await m1.stop();
      await start(m1);
      await joinAsLearner(m2, m1);
      await expectCluster([m1, m2]);
    },
  },
  {
    name: "Bitnami: a trial start logs whether the pod is a member, and pods are restored in turn",
    async run([m1, m2, m3]) {
      const expectTrialToLog = async (text: string): Promise<void> => {
        m3.restart();
        await logged(m3.process, text);
        await m3.stop();
      };
      await bootstrap(m1, m2, m3);
      await backUp(m1);

      await m3.stop();
      await expectTrialToLog("established TCP streaming connection with remote peer");
      await restart(m3);
      await expectCluster([m1, m2, m3]);

      await m3.stop();
      await removeMember(m3, m1);
      await expectTrialToLog("the member has been permanently removed from the cluster");
      await joinAsVoter(m3, m1);
      await m1.api.put("after the backup");
      await expectCluster([m1, m2, m3], ["after the backup"]);

      await kill(m1, m2, m3);
      for (const member of [m1, m2, m3]) await restoreBackup(member);
      await start(m1, m2);
      await expectServing([m1, m2]);
      await start(m3);
      await expectCluster([m1, m2, m3]);
    },
  },
  {
    name: "Bitnami: the setup script finds its member by the command line",
    sample: true,
    async run([m1]) {
      m1.startWithVariables();
      await healthy(m1);
      await seed(m1);
      // The script stops the processes that `pgrep -f ^etcd` prints.
      expect(readFileSync(`/proc/${m1.process.pid}/cmdline`, "utf8")).toMatch(/^etcd/);
      await m1.stop();
      await restart(m1);
      await expectCluster([m1]);
    },
  },
  {
    name: "kops: the server starts without PATH",
    sample: true,
    async run([m1], site) {
      // As in Node.js's container images, `node` is only in /usr/local/bin, which `env` does not search by default.
      const copyOrLink = process.execPath.startsWith("/usr/") ? copyFileSync : symlinkSync;
      copyOrLink(process.execPath, site.path("bin/node"));
      m1.startInMountNamespace([
        "touch empty",
        "[ ! -e /usr/bin/node ] || mount --bind empty /usr/bin/node",
        "mount --bind bin /usr/local/bin",
        "unset PATH",
      ]);
      await healthy(m1);
      await seed(m1);
      await expectCluster([m1]);
    },
  },
  {
    name: "Compose: without volumes, a restart keeps the data, and new containers start empty, one of them late",
    flags: shortRaftLog,
    async run([m1, m2, m3]) {
      await bootstrap(m1, m2, m3);
      await m1.api.put("old");
      await kill(m1, m2, m3);
      await restart(m1, m2, m3);
      await expectCluster([m1, m2, m3], ["old"]);

      await kill(m1, m2, m3);
      for (const member of [m1, m2, m3]) member.wipe();
      await restart(m1, m2);
      await seed(m1);
      await m1.api.fill(300);
      await m1.etcdctl("compact", "200");
      await Promise.all([m1.api.fill(1_000), restart(m3)]);
      await expectCluster([m1, m2, m3]);
    },
  },
];
