/** A member whose files have left its data directory, or that cannot read its database or delete obsolete files. */
import { dataDirProblems } from "../../../wire/data-dir-problems.ts";
import type { Observation, ObservedMember } from "../observation.ts";
import { connected } from "../shell.ts";
import { change, type Draft, hostOf, inspect, logStep, thisMachine } from "./remedies.ts";

/** Such a member must not be restarted before its data is saved. */
export function isDisplaced({ status }: ObservedMember): boolean {
  return status?.errors.includes(dataDirProblems.displaced) === true;
}

export function checkDataDirectories(observation: Observation): Draft[] {
  return observation.members.flatMap((member): Draft[] => {
    if (isDisplaced(member)) return [displaced(member, observation)];
    const errors = member.status?.errors ?? [];
    if (errors.includes(dataDirProblems.unreadable)) return [unreadable(member, observation)];
    return errors.includes(dataDirProblems.unpurged) ? [unpurged(member, observation)] : [];
  });
}

function displaced(member: ObservedMember, observation: Observation): Draft {
  const { name, endpoint } = member;
  const save = connected(observation, `etcdctl snapshot save ${member.id}.db`, endpoint);
  return {
    check: "data-directory",
    severity: "critical",
    summary: `${name} runs without its data directory and rejects writes`,
    members: [name],
    evidence: [`${name}: ${dataDirProblems.displaced}`],
    advice:
      "Do not stop it yet: the process may hold the last copy of the data. Save a snapshot from it. Then move its files " +
      "back, restore the snapshot or, if its peers have a quorum, replace the member. If it has not resumed ten seconds " +
      "after its files are back, it needs a restart.",
    steps: [
      inspect(thisMachine, "Save its data.", save),
      logStep(member, observation),
      change(
        "low",
        hostOf(member),
        "If its files were moved or unmounted, move them back or mount them again.",
        "It resumes with the same files. After a copy was put back, or after a WAL write has failed, it needs a restart.",
      ),
    ],
  };
}

function unreadable(member: ObservedMember, observation: Observation): Draft {
  const { name } = member;
  return {
    check: "data-directory",
    severity: "critical",
    summary: `${name} cannot read a part of its database and fails its health checks`,
    members: [name],
    evidence: [`${name}: ${dataDirProblems.unreadable}`],
    advice: "Check its disk. It may not start again, so replace it, or restore a backup if it is the only member.",
    steps: [logStep(member, observation)],
  };
}

function unpurged(member: ObservedMember, observation: Observation): Draft {
  const { name } = member;
  return {
    check: "data-directory",
    severity: "critical",
    summary: `${name} cannot delete obsolete files and fails its health checks`,
    members: [name],
    evidence: [`${name}: ${dataDirProblems.unpurged}`],
    advice: "Its server log names the path. Correct the permissions or the file system before the volume fills.",
    steps: [logStep(member, observation)],
  };
}
