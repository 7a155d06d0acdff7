/** Members that lag, learners that were never promoted, and unfinished version changes. */
import { printableText } from "../../../base/printable-text.ts";
import { commitIndexOf, type Observation, type ObservedMember } from "../observation.ts";
import { counted, duration, listNames, printableError } from "../text.ts";
import type { Finding } from "../types.ts";
import { replaceCommand } from "./remedies.ts";

/** A member that lags by more cannot be relied on while another one is down. */
export const lagEntriesMax = 1000;

export function checkLag(observation: Observation): Finding[] {
  const { members, earlier } = observation;
  return members
    .filter((member) => !member.isLearner && isLagging(member, observation))
    .map((member) => {
      const { raftAppliedIndex, raftIndex } = member.status!;
      const commitIndex = commitIndexOf(members);
      const lag = commitIndex - Number(raftAppliedIndex);
      const isApplying = Number(raftIndex - raftAppliedIndex) * 2 > lag;
      return {
        check: "lagging-member",
        severity: "warning",
        summary: `${member.name} lags by ${counted(lag, "entry", "entries")}`,
        members: [member.name],
        evidence: [
          `it has applied index ${raftAppliedIndex} and knows of commit index ${raftIndex}; the cluster is at ${commitIndex}`,
          ...(earlier === undefined ? [] : [`it lacks entries that were committed ${duration(earlier.ageMs)} earlier`]),
        ],
        advice: `${isApplying ? "Check its disk and CPU" : "Check its link to the leader"}. If it does not catch up, replace it.`,
        commands: [replaceCommand(member)],
      };
    });
}

/** The members respond at slightly different times, so under load an earlier commit index is the better measure. */
function isLagging({ status }: ObservedMember, { members, earlier }: Observation): boolean {
  if (status === undefined) return false;
  const commitIndex = commitIndexOf(members);
  return Number(status.raftAppliedIndex) < Math.min(commitIndex, earlier?.commitIndex ?? commitIndex - lagEntriesMax);
}

export function checkLearners(observation: Observation): Finding[] {
  return observation.members
    .filter(({ isLearner }) => isLearner)
    .map((member) => {
      const { id, name, status, error } = member;
      const finding = { check: "learner", severity: "warning", members: [name] } as const;
      const remove = `etcdctl member remove ${id}`;
      if (status === undefined) {
        const advice = "Start it or remove it: it counts toward --max-learners.";
        const evidence = [printableError(error)];
        return { ...finding, summary: `The learner ${name} is not serving`, evidence, advice, commands: [remove] };
      }
      const evidence = [`it has applied index ${status.raftAppliedIndex} of ${commitIndexOf(observation.members)}`];
      const commands = [`etcdctl member promote ${id}`];
      if (isLagging(member, observation) || !member.hasQuorum) {
        const advice = "Promote it when it has caught up.";
        return {
          ...finding,
          severity: "info",
          summary: `The learner ${name} is catching up`,
          evidence,
          advice,
          commands,
        };
      }
      const advice = "A learner does not vote. Promote it, or remove it if it is no longer needed.";
      return {
        ...finding,
        summary: `The learner ${name} has caught up but was not promoted`,
        evidence,
        advice,
        commands,
      };
    });
}

export function checkVersions({ members }: Observation): Finding[] {
  const known = members.flatMap(({ name, status }) => (status ? [{ name, ...status }] : []));
  const minors = new Set(known.map(({ version }) => printableText(version).split(".", 2).join(".")));
  const target = known.find(({ downgradeInfo }) => downgradeInfo?.enabled === true)?.downgradeInfo?.targetVersion;
  const evidence = known.map(({ name, version }) => `${name}: ${printableText(version)}`);
  const finding = { check: "versions", severity: "info", members: [], evidence } as const;
  if (target !== undefined) {
    const summary = `A downgrade to ${printableText(target)} is enabled`;
    return [
      { ...finding, summary, advice: "Finish the downgrade or cancel it.", commands: ["etcdctl downgrade cancel"] },
    ];
  }
  if (minors.size <= 1) return [];
  const advice = "The cluster uses the features of the oldest version until every member is upgraded.";
  return [
    {
      ...finding,
      summary: `The members run ${listNames([...minors])}`,
      advice,
      commands: ["quorate preflight --dir BACKUP_DIR"],
    },
  ];
}
