/** Learners: one that was never promoted, and a quorate learner that is on trial among upstream voters. */
import type { LearnerComparison } from "../member-hashes.ts";
import { commitIndexOf, type Observation, type ObservedMember, summarize } from "../observation.ts";
import { asTable, connected } from "../shell.ts";
import { duration, printableError } from "../text.ts";
import type { Step } from "../types.ts";
import { describeCatchUp } from "./catch-up.ts";
import type { ConsistencyOptions } from "./consistency.ts";
import { snapshotBackoffMs } from "./copies.ts";
import { isLagging } from "./members.ts";
import { change, type Draft, inspect, logStep, startStep, statusStep, thisMachine } from "./remedies.ts";

export function checkLearners(observation: Observation, { consistency }: ConsistencyOptions): Draft[] {
  return observation.members
    .filter(({ isLearner }) => isLearner)
    .map((member) => {
      const comparison = consistency?.learners.find(({ id }) => id === member.id);
      return { check: "learner", members: [member.name], ...describe(member, observation, comparison) };
    });
}

function describe(
  member: ObservedMember,
  observation: Observation,
  comparison: LearnerComparison | undefined,
): Pick<Draft, "severity" | "summary" | "evidence" | "advice" | "steps"> {
  const { id, name, status, error } = member;
  const backoffMs = snapshotBackoffMs(member);
  if (backoffMs > 0) {
    return {
      severity: "warning",
      summary: `The learner ${name} rejects the leader's snapshot`,
      evidence: [`it accepts the next transfer ${duration(backoffMs)} after the last`],
      advice:
        "Its server log has the cause, such as a full disk or a leader whose data differs from the other voters'.",
      steps: [logStep(member, observation), removalStep(id, observation)],
    };
  }
  const catchUp = describeCatchUp(member, observation);
  if (status === undefined && catchUp !== undefined) {
    return {
      severity: "info",
      summary: `The learner ${name} is catching up`,
      evidence: [catchUp],
      advice: "It serves when it has caught up.",
      steps: [logStep(member, observation)],
    };
  }
  if (status === undefined) {
    return {
      severity: "warning",
      summary: `The learner ${name} is not serving`,
      evidence: [printableError(error)],
      advice: "Start it or remove it: it counts toward --max-learners.",
      steps: [startStep(member, observation), removalStep(id, observation)],
    };
  }
  const isEqual = comparison?.outcome === "equal";
  const evidence = [
    `it has applied index ${status.raftAppliedIndex} of ${commitIndexOf(observation.members)}`,
    ...(isEqual ? [`its hash equals a voter's at revision ${comparison.revision}`] : []),
  ];
  const isBehind = isLagging(member, observation) || !member.hasQuorum;
  const inspection = statusStep(observation, "Compare its applied index with the leader's.");
  if (isOnTrial(member, observation)) {
    return {
      severity: "info",
      summary: `The quorate learner ${name} ${isBehind ? "is catching up with" : "follows"} the upstream voters`,
      evidence,
      advice: "It does not vote, compact, defragment or raise alarms. Keep it as long as you want to observe it.",
      steps: [inspection, removalStep(id, observation)],
    };
  }
  if (!observation.members.some((other) => !other.isLearner && other.status !== undefined)) {
    const advice = "Do not promote it before doctor has reached a voter: it may be on trial, or have other data.";
    const summary = `The learner ${name} was not compared with a voter`;
    return {
      severity: "info",
      summary,
      evidence,
      advice,
      steps: [inspect(thisMachine, "Run doctor with a voter's endpoint.")],
    };
  }
  if (isBehind) {
    const advice = "Promote it when it has caught up.";
    return { severity: "info", summary: `The learner ${name} is catching up`, evidence, advice, steps: [inspection] };
  }
  const unpromoted = {
    severity: "warning",
    summary: `The learner ${name} has caught up but was not promoted`,
    evidence,
  } as const;
  const { dbBytes = 0, quotaBytes = Infinity } = summarize(member, observation);
  if (dbBytes > quotaBytes) {
    const advice = "Raise its quota before it becomes a voter: it would raise the NOSPACE alarm.";
    return { ...unpromoted, advice, steps: [inspection] };
  }
  return {
    ...unpromoted,
    advice: "A learner does not vote. Promote it, or remove it if it is no longer needed.",
    steps: [
      change(
        "low",
        thisMachine,
        isEqual ? "Promote it." : "Its data was not compared with the voters'. Promote it only if you trust it.",
        "It then counts toward the quorum, and can become the leader.",
        connected(observation, `etcdctl member promote ${id}`),
      ),
    ],
  };
}

/** Only quorate has the statistics service, whether or not the caller may use it. */
function isOnTrial(learner: ObservedMember, { members }: Observation): boolean {
  const isQuorate = ({ access }: ObservedMember): boolean => access === "available" || access === "not-permitted";
  const voters = members.filter(({ isLearner, status }) => !isLearner && status !== undefined);
  return isQuorate(learner) && voters.some(({ access }) => access === "unsupported") && !voters.some(isQuorate);
}

/** The command only lists the members: by the time it is pasted, the learner may have been promoted. */
function removalStep(id: string, observation: Observation): Step {
  const removal = connected(observation, `etcdctl member remove ${id}`);
  return change(
    "destructive",
    thisMachine,
    `Only if it is no longer needed, and the list below still shows it as a learner, remove it with: ${removal}`,
    "Its data directory can never be used again. Removing a learner does not affect the quorum.",
    connected(observation, asTable("etcdctl member list")),
  );
}
