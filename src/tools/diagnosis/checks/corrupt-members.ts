/** Which members to repair when the hashes differ. The steps that discard data have no command that a whole pasted remedy would run. */
import { sourceVerdict } from "../../../base/corruption-verdicts.ts";
import { quorumSize } from "../../../base/quorum.ts";
import type { HashFindings, MemberHash } from "../member-hashes.ts";
import { isLeader, nameOf, type Observation, type ObservedMember } from "../observation.ts";
import { connected } from "../shell.ts";
import { controlsOf, supervisorOf } from "../supervisor.ts";
import { listNames } from "../text.ts";
import type { Step } from "../types.ts";
import {
  type Conflict,
  conflictsOf,
  describeConflict,
  describeCopy,
  isUnverifiedCopy,
  isUpstream,
  snapshotBackoffMs,
} from "./copies.ts";
import {
  change,
  type Draft,
  hostOf,
  logStep,
  moveLeaderSteps,
  readdStep,
  thisMachine,
  transferSteps,
} from "./remedies.ts";

type Remedy = Pick<Draft, "evidence" | "advice" | "steps">;

export function remedyFor(hashes: readonly MemberHash[], observation: Observation): Remedy {
  const hashOf = ({ id }: ObservedMember): number | undefined => hashes.find((one) => one.id === id)?.hash;
  const compared = observation.members.filter((member) => hashOf(member) !== undefined);
  const voting = compared.filter((member) => !isUnverifiedCopy(member));
  const groups = [...new Set(compared.map(hashOf))].map((hash) => compared.filter((member) => hashOf(member) === hash));
  const conflicts = conflictsOf(observation).filter(({ isOpen }) => isOpen);
  // If a receiver differs from its sender, one of them has replaced its data since, and nothing shows which.
  const isOutdated = ({ receiver, senderId }: Conflict): boolean =>
    groups.some((members) => members.includes(receiver) && !members.some(({ id }) => id === senderId));
  // Rows that contradict one of two sides are a vote for the other.
  const testimonies = conflicts
    .filter(({ receiver, isIndependent }) => groups.length === 2 && isIndependent && !voting.includes(receiver))
    .filter((conflict) => !isOutdated(conflict));
  const othersOf = (members: readonly ObservedMember[]): ObservedMember[] =>
    compared.filter((member) => !members.includes(member));
  const sides = groups.map((members) => {
    const own = members.filter((member) => voting.includes(member)).length;
    const more = testimonies.filter(({ senderId }) => othersOf(members).some(({ id }) => id === senderId)).length;
    return { members, own, independent: own + more };
  });
  const evidence = [
    ...compared.filter(isUnverifiedCopy).map(describeCopy),
    ...conflicts.map((conflict) => describeConflict(conflict, observation)),
  ];
  const majority = sourceVerdict(sides);
  const omitted = observation.members.filter(
    (member) => isUpstream(member) && !member.isLearner && !compared.includes(member),
  );
  if (majority === undefined && omitted.length > 0)
    return {
      evidence,
      advice: `The data of ${namesOf(omitted)} was not compared, and may decide.`,
      steps: [scanStep(observation)],
    };
  if (majority === undefined) {
    return {
      evidence,
      advice:
        "No independent majority shows which data is right. Start any member that is down. Otherwise compare the values as in " +
        "docs/operations/corruption.md#no-majority, and follow the steps for one side only.",
      steps: groups.flatMap((members) => stepsInTie(members, othersOf(members), observation)),
    };
  }
  const corrupt = othersOf(majority.members);
  const unfit = observation.members.filter((member) => !majority.members.includes(member) || !voting.includes(member));
  const canRepair = majority.own >= quorumSize(observation.members.filter(({ isLearner }) => !isLearner).length);
  const condition = conditionFor(majority.members);
  return {
    evidence,
    advice: `The majority contradicts ${namesOf(corrupt)}: that data is probably corrupt.`,
    steps: [
      ...corrupt.flatMap((member) => transferSteps(member, observation, unfit)),
      ...corrupt.map((member) =>
        (canRepair && !isUpstream(member) ? repairStep : readdStep)(member, observation, condition),
      ),
    ],
  };
}

function scanStep(observation: Observation): Step {
  const consequence = "Each upstream member applies no write while it hashes its database.";
  const command = connected(observation, "quorate doctor --scan-upstream");
  return change(
    "low",
    thisMachine,
    "Compare the current data of all members, and follow that remedy.",
    consequence,
    command,
  );
}

/** Differences that an unverified member has found, unless the current data of both was compared and is equal. */
export function checkDisputes(observation: Observation, hashes: HashFindings | undefined): Draft[] {
  const equalIds = hashes?.omitsScans === false ? hashes.matching : [];
  return observation.members.flatMap((member): Draft[] => {
    const witnesses = (member.metrics?.samples("quorate_server_database_disputed") ?? [])
      .map(({ labels }) => labels["Remote"] ?? "")
      .filter((id) => !equalIds.includes(id) || !equalIds.includes(member.id))
      .map((id) => nameOf(id, observation));
    if (witnesses.length === 0) return [];
    return [
      {
        check: "inconsistent-data",
        severity: "critical",
        summary: `${member.name} serves a copy that differs from the data of ${listNames(witnesses)}`,
        members: [member.name, ...witnesses].sort(),
        evidence: [describeCopy(member)],
        advice:
          "One side is corrupt, and nothing shows which. Remove no member, and start any that is down. See docs/operations/corruption.md#a-disputed-copy.",
        steps: [logStep(member, observation), ...(hashes?.omitsScans === false ? [] : [scanStep(observation)])],
      },
    ];
  });
}

/** For when the hashes show no difference, or were not compared. */
export function checkConflicts(observation: Observation, omitsScans: boolean): Draft[] {
  return conflictsOf(observation).map((conflict): Draft => {
    const { receiver, senderId, isOpen } = conflict;
    const sender = observation.members.filter(({ id }) => id === senderId);
    const isRejecting = snapshotBackoffMs(receiver) > 0;
    const unfit = observation.members.filter(
      (member) => isUnverifiedCopy(member) || [receiver, ...sender].includes(member),
    );
    // If the serving members are equal, another leader would send the same rows.
    const unblock = (member: ObservedMember): Step[] =>
      omitsScans
        ? moveLeaderSteps(member, observation, unfit)
        : [readdStep(receiver, observation, conditionFor([member]))];
    return {
      check: isOpen ? "inconsistent-data" : "snapshot-conflict",
      severity: isOpen ? "critical" : "info",
      summary: describeConflict(conflict, observation),
      members: [receiver, ...sender].map(({ name }) => name).sort(),
      evidence: [
        isRejecting
          ? `${receiver.name} rejects that snapshot`
          : "a file that the snapshot replaced is kept as member/snap/db.INDEX.replaced",
      ],
      advice: isOpen
        ? "One of them is corrupt. Start any member that is down, because a third one decides. Otherwise see docs/operations/corruption.md#a-rejected-snapshot."
        : "Check the disks of both. This notice ends when the receiver restarts.",
      steps: [
        logStep(receiver, observation),
        ...(isRejecting ? sender.flatMap(unblock) : []),
        ...(omitsScans ? [scanStep(observation)] : []),
      ],
    };
  });
}

function stepsInTie(
  right: readonly ObservedMember[],
  wrong: readonly ObservedMember[],
  observation: Observation,
): Step[] {
  const condition = conditionFor(right);
  const unfit = observation.members.filter((member) => !right.includes(member));
  const transfers = wrong.filter(isLeader).flatMap((leader) => transferSteps(leader, observation, unfit));
  return [
    ...transfers.map(({ commands, consequence }) =>
      change("low", thisMachine, `Only ${condition}, transfer leadership with \`${commands[0]}\`.`, consequence),
    ),
    ...wrong.map((member) => readdStep(member, observation, condition)),
  ];
}

function conditionFor(right: readonly ObservedMember[]): string {
  return `if the data of ${namesOf(right)} is right`;
}

function repairStep(member: ObservedMember, observation: Observation, condition: string): Step {
  const { configuration } = controlsOf(supervisorOf(member, observation));
  const action = `Only ${condition}, and once the other members serve: restart ${member.name} with \`--feature-gates=InitialCorruptCheck=true\` in ${configuration}.`;
  return change(
    "disruptive",
    hostOf(member),
    action,
    "It installs a verified copy from its peers, and keeps its old file.",
  );
}

function namesOf(members: readonly ObservedMember[]): string {
  return listNames(members.map(({ name }) => name));
}
