/** Commands that several checks suggest. They name members by ID, which needs no quoting. */
import { isLeader, type Observation, type ObservedMember } from "../observation.ts";
import { printableEndpoint, shellWord } from "../text.ts";

export function replaceCommand({ id }: ObservedMember): string {
  return `quorate member replace ${id || "MEMBER_ID"} --with NAME=PEER_URL`;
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
