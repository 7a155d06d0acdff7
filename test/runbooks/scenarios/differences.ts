/**
 * The procedures that end differently on quorate, and their remedy. A member that resumes without its log has lost its
 * votes and the entries that it acknowledged, so it can elect a leader that lacks an acknowledged write.
 */
import { expect } from "vitest";
import { exitCode, expectCluster, expectServing, healthy, logged, observe } from "../checks.ts";
import type { Machine } from "../machine.ts";
import { initialCorruptCheck, type Runbook, shortRaftLog } from "../runbook.ts";
import {
  addMember,
  backUp,
  bootstrap,
  forceElection,
  idOf,
  joinAsLearner,
  kill,
  removeMember,
  restoreBackup,
} from "../steps.ts";

/** Every permitted difference. Each is listed under "Check before migrating" in docs/reference/compatibility.md. */
const outcomes = {
  wiped: { upstream: "resumes", quorate: "exits" },
  "restored alone": { upstream: "resumes", quorate: "waits" },
} as const;

/** Asserts what happens to a member that was just started under its old ID. */
export async function expectListedOutcome(difference: keyof typeof outcomes, member: Machine): Promise<void> {
  const outcome = outcomes[difference][member.site.implementation];
  if (outcome === "resumes") return expectServing([member]);
  if (outcome === "exits") {
    expect(await exitCode(member.process)).toBe(1);
    await logged(member.process, "has already been bootstrapped");
  } else {
    await logged(member.process, "ID was already used");
    await observe(() => expect(member.isRunning).toBe(true));
  }
  expect(member.process.lines.join("\n")).not.toContain("ready to serve client requests");
}

/** The remedy, also for kubeadm. It works on both implementations. */
async function rejoinUnderNewId(member: Machine, via: Machine): Promise<void> {
  const oldId = await idOf(member, via);
  await member.stop();
  await removeMember(member, via);
  await addMember(member, via);
  member.wipe();
  member.start("--initial-cluster-state=existing");
  await healthy(member);
  expect(await idOf(member, via)).not.toBe(oldId);
}

export const differences: Runbook[] = [
  {
    name: "difference: a kubeadm node is wiped and starts with its old manifest",
    sample: true,
    flags: [initialCorruptCheck],
    async run([m1, m2, m3]) {
      await bootstrap(m1);
      await joinAsLearner(m2, m1);
      await joinAsLearner(m3, m1);
      await expectCluster([m1, m2, m3]);

      await kill(m3);
      m3.wipe();
      await forceElection(m1, m2);
      m3.restart();
      await expectListedOutcome("wiped", m3);
      await expectServing([m1, m2]);

      await rejoinUnderNewId(m3, m1);
      await expectCluster([m1, m2, m3]);
    },
  },
  {
    name: "difference: one member is restored alone",
    flags: shortRaftLog,
    async run([m1, m2, m3]) {
      await bootstrap(m1, m2, m3);
      await backUp(m3);
      await m1.api.fill(150);

      await kill(m3);
      await restoreBackup(m3);
      await forceElection(m1, m2);
      m3.restart();
      await expectListedOutcome("restored alone", m3);
      await expectServing([m1, m2]);

      await rejoinUnderNewId(m3, m1);
      await expectCluster([m1, m2, m3]);
    },
  },
];
