/** Database commits that do not finish. Writes succeed until the member's buffers are full, so there is no other symptom yet. */
import type { Observation, ObservedMember } from "../observation.ts";
import { duration } from "../text.ts";
import { stalledMs as walStalledMs } from "./disks.ts";
import { change, type Draft, hostOf, inspect, moveLeaderSteps } from "./remedies.ts";

/** A large commit may take a few seconds. */
const slowMs = 5_000;
const stalledMs = 30_000;

export function checkCommits(observation: Observation): Draft[] {
  const slow = observation.members.filter((member) => commitAgeMsOf(member) >= slowMs);
  // A stalled WAL has its own finding, with the same remedy.
  const unreported = slow.filter(({ health }) => (health?.walWaitMs ?? 0) < walStalledMs);
  return unreported.map((member) => {
    const ageMs = commitAgeMsOf(member);
    return {
      check: "slow-commit",
      severity: ageMs >= stalledMs ? "critical" : "warning",
      summary: `The database disk of ${member.name} ${ageMs >= stalledMs ? "has stalled" : "is slow"}`,
      members: [member.name],
      evidence: [
        `a database commit has been running for ${duration(ageMs)}`,
        "the member stops applying writes when its buffers are full; acknowledged writes are safe in the WAL",
      ],
      advice: "Restore the storage of the data directory. The member continues when the disk does.",
      steps: [
        inspect(hostOf(member), "Look for other I/O (bi, bo) and for time spent waiting for it (wa).", "vmstat 1 3"),
        inspect(hostOf(member), "Look for I/O errors and blocked tasks in the kernel log.", "dmesg | tail -n 30"),
        ...moveLeaderSteps(member, observation, slow),
        change(
          "low",
          hostOf(member),
          "Stop other I/O on the volume, or repair its storage.",
          "The member keeps its data.",
        ),
      ],
    };
  });
}

function commitAgeMsOf({ metrics }: ObservedMember): number {
  return 1000 * (metrics?.value("quorate_server_commit_age_seconds") ?? 0);
}
