/** Members whose data differs. The majority may be the wrong side, so no command here removes or overwrites data. */
import { podBackupDirectory } from "../chart-pods.ts";
import type { Consistency } from "../consistency.ts";
import { nameOf, type Observation, type ObservedMember, positionOf } from "../observation.ts";
import { listNames } from "../text.ts";
import { connected } from "../shell.ts";
import type { Step } from "../types.ts";
import { describeCopy, isUnverifiedCopy } from "./copies.ts";
import { checkConflicts, checkDisputes, remedyFor } from "./corrupt-members.ts";
import { change, type Draft, downloadSteps, inspect, logStep, statusStep, thisMachine, byRisk } from "./remedies.ts";

export interface ConsistencyOptions {
  /** Undefined if the members were not compared. */
  readonly consistency?: Consistency | undefined;
}

interface Position {
  readonly name: string;
  readonly index: bigint;
  readonly revision: number;
}

export const keepHistoryAdvice =
  "Stop the clients and copy every data directory. The majority is not necessarily right: members that lost their " +
  "volumes may have bootstrapped a second cluster. If the majority has the right data, replace the other members. " +
  "Otherwise stop all members and run `quorate recover` with only the directory to keep.";

export function keepHistorySteps(observation: Observation, ...inspections: readonly Step[]): Step[] {
  const directory = observation.shell.pod === undefined ? "" : `${podBackupDirectory}/`;
  const snapshots = observation.members.flatMap(({ id, endpoint, status }) =>
    status === undefined
      ? []
      : connected(observation, `etcdctl snapshot save ${directory}${id}-${observation.at}.db`, endpoint),
  );
  return [
    statusStep(observation, "Compare the members' indexes and sizes."),
    ...inspections,
    change(
      "low",
      thisMachine,
      "Save the data of each member that responds, and copy the data directories of the others.",
      `Writes one copy of the database per member, secrets included, to ${directory || "the working directory"}. Keep them off the members' volumes.`,
      directory === "" ? undefined : `mkdir -p -m 700 ${directory}`,
      ...snapshots,
    ),
    ...downloadSteps(observation),
    change(
      "disruptive",
      "the member with the right data",
      "If the majority is wrong, stop all members and run quorate recover with only this member's data directory.",
      "The cluster is unavailable meanwhile, and continues without what only the other members have.",
    ),
  ];
}

/** Members that have isolated each other, or that form separate clusters under one cluster ID. */
export function checkHistories(observation: Observation, { consistency }: ConsistencyOptions): Draft[] {
  const lists = consistency?.memberLists ?? [];
  const isolations = observation.members.flatMap(({ name, metrics }) =>
    (metrics?.samples("quorate_network_isolated_peers") ?? []).map(({ labels }) => [
      name,
      nameOf(labels["Remote"] ?? "", observation),
    ]),
  );
  const members = [...new Set([...isolations.flat(), ...lists.map(({ name }) => name)])].sort();
  if (members.length === 0) return [];
  const outsiders = members.filter((name) => !observation.members.some((member) => member.name === name));
  const outsiderAdvice =
    `A machine outside the membership runs with this cluster ID: ${listNames(outsiders)}. The server logs have its peer ` +
    "URLs. If this cluster has the right data, stop that machine and move its data directory away. Otherwise stop this " +
    "cluster, and run `quorate recover` with that directory if the other side has no quorum.";
  const isAmongMembers = lists.length > 0 || isolations.some(([, peer]) => !outsiders.includes(peer));
  return [
    {
      check: "different-history",
      severity: "critical",
      summary: `${listNames(members)} do not share one history`,
      members,
      evidence: [
        ...isolations.map(([name, peer]) => `${name} has isolated ${peer}; its server log states the difference`),
        ...lists.map((list) => `${list.name} has a quorum among ${listNames(list.members)}`),
      ],
      advice: isAmongMembers ? keepHistoryAdvice : outsiderAdvice,
      steps: keepHistorySteps(observation),
    },
  ];
}

/** Copies of a member's data directory that run beside it. */
export function checkDuplicates(observation: Observation): Draft[] {
  const rejections = observation.members.flatMap(({ name, metrics }) =>
    (metrics?.samples("quorate_network_duplicate_peers") ?? []).map(({ labels }) => ({
      name,
      original: nameOf(labels["Remote"] ?? "", observation),
      urls: labels["urls"] ?? "",
    })),
  );
  if (rejections.length === 0) return [];
  const members = [...new Set(rejections.map(({ original }) => original))].sort();
  return [
    {
      check: "different-history",
      severity: "critical",
      summary: `A second process uses the ID of ${listNames(members)}`,
      members,
      evidence: rejections.map(({ name, original, urls }) => `${name} rejects a copy of ${original} at ${urls}`),
      advice: "Stop the copy and move its data directory away. It would take the member's place when that stops.",
      steps: [statusStep(observation, "Check that the original is healthy.")],
    },
  ];
}

export function checkConsistency(observation: Observation, { consistency }: ConsistencyOptions): Draft[] {
  const { newest, behind = [], differing = [] } = consistency ?? {};
  const lacking = newest === undefined || behind.length === 0 ? [] : [newest, ...behind];
  const diverged = lacking.length > 0 ? [] : divergedRevisions(observation);
  const involved = [...differing, ...lacking, ...diverged];
  if (involved.length === 0)
    return [
      ...checkDisputes(observation, consistency),
      ...checkConflicts(observation, consistency?.omitsScans !== false),
    ];
  const evidence = [
    ...behind.map(
      (one) =>
        `${one.name} is at revision ${one.revision} after a linearizable read, but ${newest?.name} was already at ${newest?.revision}`,
    ),
    ...diverged.map((one) => `${one.name} is at revision ${one.revision} after applying index ${one.index}`),
    ...differing.map((one) => `${one.name}: HashKV ${one.hash} at revision ${one.revision}`),
  ];
  const finding = { check: "inconsistent-data", severity: "critical", evidence } as const;
  const learners = consistency === undefined ? [] : outvotedLearners(observation, consistency, diverged);
  if (learners.length > 0) {
    const names = learners.map(({ name }) => name);
    const voters = observation.members.filter(({ isLearner }) => !isLearner);
    const copies = voters.filter(isUnverifiedCopy);
    const isDecided = voters.length - copies.length >= 2;
    return [
      {
        ...finding,
        summary: `The data of the learner ${listNames(names)} differs from the voters'`,
        members: names,
        evidence: [...evidence, ...copies.map(describeCopy)],
        advice: isDecided
          ? "The voters agree with each other and need no repair. Do not promote the learner or read from it. Keep its " +
            "data directory and server log to find the cause, and remove it from the cluster."
          : "No independent majority shows which data is right. Do not promote the learner. Keep its data directory, and " +
            "compare the values as in docs/operations/corruption.md#no-majority.",
        steps: learners.map((learner) => logStep(learner, observation)),
      },
    ];
  }
  const members = [...new Set(involved.map(({ name }) => name))].sort();
  const revision = Math.min(...involved.map((one) => one.revision));
  const hashes = connected(observation, `etcdctl endpoint hashkv --cluster --rev ${revision}`);
  const difference = { ...finding, summary: `The data of ${listNames(members)} is not the same`, members };
  const steps = keepHistorySteps(observation, inspect(thisMachine, "Compare the hashes.", hashes));
  // Corruption of a value changes no revision.
  const mayBeCorruption =
    involved.length === differing.length && checkHistories(observation, { consistency }).length === 0;
  if (!mayBeCorruption) return [{ ...difference, advice: keepHistoryAdvice, steps }];
  const remedy = remedyFor(differing, observation);
  return [
    {
      ...difference,
      evidence: [...evidence, ...remedy.evidence],
      advice: `${remedy.advice} The majority is not necessarily right after a restore or a loss of volumes; \`quorate recover\` can keep any one data directory.`,
      steps: byRisk([...steps, ...remedy.steps]),
    },
  ];
}

/** The voters, and the learners that a CORRUPT alarm for `ids` names. */
export function concernedMembers(ids: readonly string[], { members }: Observation): ObservedMember[] {
  return members.filter(({ id, isLearner }) => !isLearner || ids.includes(id));
}

/** Whether every member that the alarm concerns was compared, and none differs. A member that is down may be the corrupt one. */
export function mayDisarmCorrupt(
  ids: readonly string[],
  observation: Observation,
  { consistency }: ConsistencyOptions,
): boolean {
  const members = concernedMembers(ids, observation);
  return (
    observation.isComplete &&
    consistency !== undefined &&
    consistency.behind.length + consistency.differing.length + consistency.memberLists.length === 0 &&
    members.every(({ id, hasQuorum }) => hasQuorum && (members.length === 1 || consistency.matching.includes(id)))
  );
}

/** The learners whose data differs, if all voters, and at least two, have equal data. */
function outvotedLearners(
  { members }: Observation,
  { behind, matching, learners }: Consistency,
  diverged: readonly Position[],
): ObservedMember[] {
  const voters = members.filter(({ isLearner }) => !isLearner);
  if (voters.length < 2 || behind.length > 0 || !voters.every(({ id }) => matching.includes(id))) return [];
  const ofVoters = diverged.filter(({ name }) => voters.some((voter) => voter.name === name));
  const contradictsVoter = (one: Position): boolean =>
    ofVoters.some(({ index, revision }) => index === one.index && revision !== one.revision);
  if (ofVoters.some(contradictsVoter)) return [];
  const differing = [
    ...learners.filter(({ outcome }) => outcome === "different"),
    ...diverged.filter(contradictsVoter),
  ];
  return members.filter((member) => differing.some(({ name }) => name === member.name));
}

/**
 * Members that have applied the same entries but are at different revisions. This needs no quorum and covers learners. A
 * status is not read atomically, so only members that were idle in two observations count.
 */
function divergedRevisions({ members, earlier }: Observation): Position[] {
  const idle = members.flatMap((member) => {
    const { name, status } = member;
    if (status?.header === undefined || earlier?.positions.has(positionOf(member)) !== true) return [];
    const { raftAppliedIndex: index, raftIndex, header } = status;
    return index === raftIndex ? [{ name, index, revision: Number(header.revision), cluster: header.clusterId }] : [];
  });
  return idle.filter((one) =>
    idle.some((other) => other.cluster === one.cluster && other.index === one.index && other.revision !== one.revision),
  );
}
