/** Members that lag, and unfinished version changes. */
import { hasStalledDisk } from "../../../wire/data-dir-problems.ts";
import { printableText } from "../../../base/printable-text.ts";
import { commitIndexOf, type Observation, type ObservedMember } from "../observation.ts";
import { counted, duration, listNames } from "../text.ts";
import { connected } from "../shell.ts";
import { snapshotBackoffMs } from "./copies.ts";
import { change, type Draft, logStep, replaceStep, restartStep, statusStep, thisMachine } from "./remedies.ts";

/** A member that lags by more cannot be relied on while another one is down. */
export const lagEntriesMax = 1000;

export function checkLag(observation: Observation): Draft[] {
  const { members, earlier } = observation;
  return members
    .filter((member) => !member.isLearner && snapshotBackoffMs(member) === 0 && isLagging(member, observation))
    .filter(({ status }) => !hasStalledDisk(status))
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
        steps: [
          statusStep(observation, "Run this twice to see whether it is catching up."),
          logStep(member, observation),
          restartStep(member, observation, "if its applied index does not advance"),
          replaceStep(member, observation, "if it never catches up"),
        ],
      };
    });
}

/** The members respond at slightly different times, so under load an earlier commit index is the better measure. */
export function isLagging({ status }: ObservedMember, { members, earlier }: Observation): boolean {
  if (status === undefined) return false;
  const commitIndex = commitIndexOf(members);
  return Number(status.raftAppliedIndex) < Math.min(commitIndex, earlier?.commitIndex ?? commitIndex - lagEntriesMax);
}

export function checkVersions(observation: Observation): Draft[] {
  const { members } = observation;
  const known = members.flatMap(({ name, status }) => (status ? [{ name, ...status }] : []));
  const minors = new Set(known.map(({ version }) => printableText(version).split(".", 2).join(".")));
  const target = known.find(({ downgradeInfo }) => downgradeInfo?.enabled === true)?.downgradeInfo?.targetVersion;
  const evidence = known.map(({ name, version }) => `${name}: ${printableText(version)}`);
  const finding = { check: "versions", severity: "info", members: [], evidence } as const;
  if (target !== undefined) {
    const summary = `A downgrade to ${printableText(target)} is enabled`;
    const cancel = change(
      "low",
      thisMachine,
      "If the downgrade is no longer wanted, cancel it.",
      "The cluster returns to the newest version that all members run.",
      connected(observation, "etcdctl downgrade cancel"),
    );
    return [{ ...finding, summary, advice: "Finish the downgrade or cancel it.", steps: [cancel] }];
  }
  if (minors.size <= 1) return [];
  const advice = "The cluster uses the features of the oldest version until every member is upgraded.";
  return [
    {
      ...finding,
      summary: `The members run ${listNames([...minors])}`,
      advice,
      steps: [statusStep(observation, "See which members remain to be upgraded.")],
    },
  ];
}
