/** Commands that several checks suggest. They name members by ID, which needs no quoting. */
import { isLeader, type Observation, type ObservedMember } from "../observation.ts";
import { printableEndpoint, shellWord } from "../text.ts";
import type { Finding } from "../types.ts";

const replace = "quorate member replace";

export function replaceCommand({ id }: ObservedMember): string {
  return `${replace} ${id || "MEMBER_ID"} --with NAME=PEER_URL`;
}

/** While the members' data differs, any of them may hold the only right copy, and no finding suggests discarding it. */
export function withoutDataLoss(findings: readonly Finding[]): Finding[] {
  const differs = findings.some(({ check }) => check === "different-history" || check === "inconsistent-data");
  if (!differs) return [...findings];
  const isolated = new Set(findings.flatMap(({ check, members }) => (check === "different-history" ? members : [])));
  const advice = "Resolve the difference between the members first.";
  return findings.map((finding) => {
    const commands = finding.commands.filter((command) => !command.startsWith(replace));
    const isSymptom = commands.length < finding.commands.length && finding.members.some((name) => isolated.has(name));
    return { ...finding, commands, ...(isSymptom && { advice }) };
  });
}

/** Empty unless `member` leads and a voter that is not `affected` can take over. */
export function moveLeaderCommands(
  member: ObservedMember,
  { members }: Observation,
  affected: readonly ObservedMember[],
): string[] {
  const target = members.find((other) => other.hasQuorum && !other.isLearner && !affected.includes(other));
  if (!isLeader(member) || target === undefined || member.endpoint === undefined) return [];
  return [`etcdctl --endpoints=${shellWord(printableEndpoint(member.endpoint))} move-leader ${target.id}`];
}
