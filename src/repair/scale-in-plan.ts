/**
 * Plans the removal of the members of a StatefulSet whose ordinals are at least the new size. The plan depends only on
 * the current state of the cluster, so an interrupted scale-in resumes by planning again.
 *
 * Members that are down go first. Every later removal then leaves only healthy voters, so no step can lose quorum.
 */
import { quorumSize } from "../base/quorum.ts";
import { type ClusterHealth, type MemberHealth, nameOf, type Step } from "./replacement.ts";

export type ScaleInStep = Extract<Step, { kind: "remove" | "moveLeader" }>;

export type ScaleInPlan =
  | { readonly steps: readonly ScaleInStep[]; readonly remaining: readonly MemberHealth[] }
  /** `isTransient`: a paused member or an election can be the cause. */
  | { readonly refused: string; readonly isTransient?: boolean };

interface Pod {
  readonly member: MemberHealth;
  readonly statefulSet: string;
  readonly ordinal: number;
}

export function planScaleIn({ members, leaderId }: ClusterHealth, replicas: number): ScaleInPlan {
  const pods: Pod[] = [];
  for (const member of members) {
    const pod = podOf(member);
    if (pod === undefined) return { refused: `${nameOf(member)} is not named like a StatefulSet's pod, NAME-ORDINAL` };
    if (pods.length > 0 && pod.statefulSet !== pods[0].statefulSet) {
      return { refused: `${nameOf(pods[0].member)} and ${nameOf(member)} belong to different StatefulSets` };
    }
    pods.push(pod);
  }
  pods.sort((a, b) => a.ordinal - b.ordinal);
  const staying = pods.filter(({ ordinal }) => ordinal < replicas);
  const remaining = staying.map(({ member }) => member);
  const leaving = pods.slice(staying.length).map(({ member }) => member);
  if (leaving.length === 0) return { steps: [], remaining };

  const voters = members.filter(({ isLearner }) => !isLearner);
  const leader = voters.find(({ id, isUp }) => id === leaderId && isUp);
  if (leader === undefined || voters.filter(({ isUp }) => isUp).length < quorumSize(voters.length)) {
    const refused = "the cluster has no quorum; start its members, or run `quorate recover` if they are lost";
    return { refused, isTransient: true };
  }
  const problem = findUnhealthy(staying, replicas, pods[0].statefulSet);
  if (problem !== undefined) {
    const isTransient = remaining.length >= replicas && !remaining.some(({ isLearner }) => isLearner);
    return { refused: `${problem}; every member that remains must be a healthy voter`, isTransient };
  }

  leaving.reverse().sort((a, b) => Number(a.isUp) - Number(b.isUp));
  const steps: ScaleInStep[] = leaving.map((member) => ({ kind: "remove", member }));
  if (leaving.includes(leader)) steps.unshift({ kind: "moveLeader", from: leader, to: remaining[0] });
  return { steps, remaining };
}

/** A member that has never started has no name, but its peer URL begins with the pod's. */
function podOf(member: MemberHealth): Pod | undefined {
  const name = member.name === "" ? (/\/\/([^.:]*)/.exec(member.peerUrls.at(0) ?? "")?.[1] ?? "") : member.name;
  const match = /^(.+)-(0|[1-9]\d{0,8})$/.exec(name);
  return match === null ? undefined : { member, statefulSet: match[1], ordinal: Number(match[2]) };
}

function findUnhealthy(staying: readonly Pod[], replicas: number, statefulSet: string): string | undefined {
  for (const { member } of staying) {
    if (member.isLearner) return `${nameOf(member)} is still a learner`;
    if (member.isStalled === true) return `the disk of ${nameOf(member)} has stalled`;
    if (!member.isUp) return `${nameOf(member)} does not respond or does not follow the leader`;
  }
  const ordinals = new Set(staying.map(({ ordinal }) => ordinal));
  let absent = 0;
  while (ordinals.has(absent)) absent++;
  return absent < replicas ? `${statefulSet}-${absent} is not a member` : undefined;
}
