/** Mistakes that create a second cluster in a deployment with `--quorate-auto-join`. */
import { expect } from "vitest";
import { program } from "../../support/process.ts";
import { booted, expectCluster, expectServing, expectUndisturbed, healthy, observe } from "../checks.ts";
import { retry } from "../member-api.ts";
import type { Runbook } from "../runbook.ts";
import { bootstrap, configure, kill, restart, seed, start } from "../steps.ts";

export const autoJoin: Runbook[] = [
  {
    name: "auto-join: a member that was restored by mistake does not stop the cluster",
    sample: true,
    quorateOnly: "needs --quorate-auto-join",
    async run([m1, m2, m3], site) {
      const repository = site.path("repository");
      const flags = ["--quorate-auto-join", `--quorate-backup-url=${repository}`];
      configure(m1, m2, m3);
      for (const member of [m1, m2, m3]) member.start(...flags);
      await healthy(m1, m2, m3);
      await seed(m1);

      // The operator restores m3 as a cluster of its own, and starts it by hand to inspect the data.
      await m3.stop();
      m3.wipe();
      configure(m3);
      const source = [`--from=${repository}`, `--to-revision=${await m1.api.revision()}`];
      await retry("the backup can be restored", () =>
        site.run(program("quorate"), "restore", ...source, ...m3.restoreFlags, "--initial-cluster-token=restored"),
      );
      await start(m3);
      await m3.stop();
      await m1.api.put("after the restore");

      configure(m1, m2, m3);
      m3.start(...flags);
      await booted(m3);
      await expectUndisturbed(m1, m2);
      await expect(m3.api.request("/v3/kv/range", { key: btoa("after the restore") })).rejects.toThrow();
      await expectServing([m1, m2], ["after the restore"]);
    },
  },
  {
    name: "auto-join: the real volumes return after all members started without them",
    quorateOnly: "needs --quorate-auto-join",
    flags: ["--quorate-auto-join"],
    async run([m1, m2, m3]) {
      await bootstrap(m1, m2, m3);
      await kill(m1, m2, m3);
      for (const member of [m1, m2, m3]) {
        await member.snapshotVolume();
        member.wipe();
      }
      await restart(m1, m2, m3);

      for (const member of [m1, m2, m3]) {
        await member.stop();
        await member.revertVolume();
        member.restart();
        await booted(member);
        await observe(() => expect([m1, m2, m3].map(({ isRunning }) => isRunning)).toEqual([true, true, true]));
      }
      await expectCluster([m1, m2, m3]);
    },
  },
];
