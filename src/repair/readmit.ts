/** The membership change of every replacement: remove the old members, then add a learner, which gets a new ID. */
import type { ClusterMember } from "../membership/member.ts";
import { EtcdError } from "../wire/errors.ts";

type Listed = Pick<ClusterMember, "id" | "isLearner">;

interface Readmission<M extends Listed> {
  readonly members: readonly Listed[];
  readonly predecessors: readonly M[];
  readonly maxLearners: number;
}

/**
 * After an interruption, call it again with the current membership.
 *
 * @param changes - sends the changes, through the client API or through the local member.
 */
export async function removeThenAdd<M extends Listed, Added>(
  { members, predecessors, maxLearners }: Readmission<M>,
  changes: { readonly remove: (member: M) => Promise<unknown>; readonly addLearner: () => Promise<Added> },
): Promise<Added> {
  const learners = members.filter(({ id, isLearner }) => isLearner && !predecessors.some((old) => old.id === id));
  // Checked first, because a removal cannot be undone.
  if (learners.length >= maxLearners) throw new EtcdError("tooManyLearners");
  for (const member of predecessors) await changes.remove(member);
  return changes.addLearner();
}
