/** A machine that is no longer a member boots with its old data directory. */
import { booted, expectCluster, expectUndisturbed } from "../checks.ts";
import type { Machine } from "../machine.ts";
import type { Runbook } from "../runbook.ts";
import { backUp, bootstrap, joinAsLearner, kill, restart, restoreBackup } from "../steps.ts";

export const staleMachines: Runbook[] = [
  {
    name: "stale machine: boots after the initial members were rebuilt empty",
    sample: true,
    async run([m1, m2, m3, stale]) {
      await bootstrap(m1, m2, m3);
      await joinAsLearner(stale, m1);
      await stale.api.put("old");
      await kill(m1, m2, m3, stale);

      for (const member of [m1, m2, m3]) member.wipe();
      await bootstrap(m1, m2, m3);
      await expectIgnored(stale, [m1, m2, m3]);
    },
  },
  {
    name: "stale machine: boots after the cluster was reverted to before it was added",
    sample: true,
    async run([m1, m2, m3, stale]) {
      await bootstrap(m1, m2, m3);
      await kill(m1, m2, m3);
      for (const member of [m1, m2, m3]) await member.snapshotVolume();
      await restart(m1, m2, m3);
      await joinAsLearner(stale, m1);
      await stale.api.put("old");
      await kill(m1, m2, m3, stale);

      for (const member of [m1, m2, m3]) await member.revertVolume();
      await restart(m1, m2, m3);
      await expectIgnored(stale, [m1, m2, m3]);
    },
  },
  {
    name: "stale machine: boots after the initial members were restored without it",
    async run([m1, m2, m3, stale]) {
      await bootstrap(m1, m2, m3);
      await joinAsLearner(stale, m1);
      await backUp(m1);
      await stale.api.put("old");
      await kill(m1, m2, m3, stale);

      for (const member of [m1, m2, m3]) await restoreBackup(member);
      await restart(m1, m2, m3);
      await expectIgnored(stale, [m1, m2, m3]);
    },
  },
];

/** The cluster serves its own data while the stale machine runs, and restarts afterwards. */
async function expectIgnored(stale: Machine, members: Machine[]): Promise<void> {
  await members[0].api.put("new");
  await members[0].api.fill(200);
  stale.restart();
  await booted(stale);
  await expectUndisturbed(...members);
  await expectCluster(members, ["new"]);

  await kill(stale, ...members);
  await restart(...members);
  await expectCluster(members, ["new"]);
}
