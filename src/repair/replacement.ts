/**
 * Computes the next step of a member replacement from the current state of the cluster. No state is kept between steps,
 * so an interrupted replacement resumes by asking for the next step again.
 *
 *     old member down        remove it ─► add a learner ─► start it ─► promote it
 *     old member up          add a learner ─► start it ─► promote it ─► transfer leadership ─► remove the old member
 *     even number of voters  add a learner ─► start it ─► transfer leadership ─► remove the old member ─► promote it
 *
 * When the old member is already gone, or the new one already votes, the number of voters shows whether a replacement
 * is in progress: a cluster normally has an odd number, and the sequences above pass through an even one. If the number
 * is even at the start, the old member is removed before the promotion. That costs nothing, because 2n - 1 voters
 * tolerate as many failures as 2n.
 *
 * A learner does not count toward the quorum. The checks match those of `--strict-reconfig-check`, but their errors
 * name the members that are down.
 */
import { printableText } from "../base/printable-text.ts";
import { quorumSize } from "../base/quorum.ts";
import { formatId } from "../membership/member.ts";
import { addCommand } from "../membership/member-commands.ts";

/** A member and its current health. */
export interface MemberHealth {
  readonly id: bigint;
  /** Empty until its first start. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
  /** It responds, is the leader or follows it, and reports no stalled disk. */
  readonly isUp: boolean;
  readonly isStalled?: boolean;
}

export interface ClusterHealth {
  readonly members: readonly MemberHealth[];
  readonly leaderId: bigint | undefined;
}

export interface Replacement {
  /** Name or hexadecimal ID of the member to remove; undefined to only add a member. */
  readonly old: string | undefined;
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** A learner at `peerUrls` that had started before, and did not respond when the replacement began. */
  readonly lostLearnerId?: bigint | undefined;
}

export type Step =
  /** `successor`: a learner that must catch up first. */
  | { readonly kind: "remove"; readonly member: MemberHealth; readonly successor?: MemberHealth }
  | { readonly kind: "add" }
  /** The operator must start the member on its machine. */
  | { readonly kind: "start"; readonly member: MemberHealth }
  /** Performed once the learner has stayed caught up. */
  | { readonly kind: "promote"; readonly member: MemberHealth }
  | { readonly kind: "moveLeader"; readonly from: MemberHealth; readonly to: MemberHealth };

/** The next step, or the end of the replacement: complete or rejected. */
export type Outcome = Step | { readonly kind: "done" } | { readonly kind: "refused"; readonly reason: string };

/** The placeholder ID in a plan for the member that has not been added yet. */
const futureId = 0n;
/** No sequence has more steps. */
const stepsMax = 8;

/** @param isInProgress - the caller has already begun the replacement, so a new member that is a voter is expected. */
export function nextStep(cluster: ClusterHealth, replacement: Replacement, isInProgress = false): Outcome {
  const roles = rolesOf(cluster, replacement, isInProgress);
  if ("kind" in roles) return roles;
  const { old, incoming } = roles;
  const quorumLost = withoutQuorum(cluster, incoming);
  if (quorumLost !== undefined) return quorumLost;
  if (old !== undefined && !old.isUp && (incoming !== undefined || !mayAddFirst(cluster, replacement))) {
    return { kind: "remove", member: old };
  }
  if (incoming === undefined) return addition(cluster);
  if (!incoming.isUp) return { kind: "start", member: incoming };
  if (old !== undefined && (!incoming.isLearner || votersOf(cluster.members).length % 2 === 0)) {
    return removeLiveMember(cluster, old, incoming);
  }
  return incoming.isLearner ? { kind: "promote", member: incoming } : { kind: "done" };
}

/** Simulates all steps, assuming that each succeeds. @returns the steps, or the reason why one would be rejected. */
export function planOf(
  cluster: ClusterHealth,
  replacement: Replacement,
): readonly Step[] | { readonly refused: string } {
  const steps: Step[] = [];
  let next = cluster;
  while (steps.length < stepsMax) {
    const step = nextStep(next, replacement);
    if (step.kind === "done") return steps;
    if (step.kind === "refused") return { refused: step.reason };
    steps.push(step);
    next = afterStep(next, step, replacement);
  }
  throw new Error("the replacement plan does not terminate");
}

/** The state of the cluster after a step has succeeded. */
export function afterStep(cluster: ClusterHealth, step: Step, { name, peerUrls }: Replacement): ClusterHealth {
  const { members, leaderId } = cluster;
  const changed = (id: bigint, change: Partial<MemberHealth>): ClusterHealth => ({
    leaderId,
    members: members.map((member) => (member.id === id ? { ...member, ...change } : member)),
  });
  switch (step.kind) {
    case "remove":
      return { leaderId, members: members.filter(({ id }) => id !== step.member.id) };
    case "add":
      return { leaderId, members: [...members, { id: futureId, name: "", peerUrls, isLearner: true, isUp: false }] };
    case "start":
      return changed(step.member.id, { name, isUp: true });
    case "promote":
      return changed(step.member.id, { isLearner: false });
    case "moveLeader":
      return { members, leaderId: step.to.id };
  }
}

/** A member's display name. */
export function nameOf({ name, id, peerUrls }: MemberHealth): string {
  if (name !== "") return printableText(name);
  return id === futureId ? `the member at ${peerUrls.join(",")}` : `${formatId(id)} (${peerUrls.join(",")})`;
}

interface Roles {
  readonly old: MemberHealth | undefined;
  readonly incoming: MemberHealth | undefined;
}

/** Identifies the old and the new member in the current member list. */
function rolesOf({ members }: ClusterHealth, replacement: Replacement, isInProgress: boolean): Roles | Outcome {
  const reject = (reason: string): Outcome => ({ kind: "refused", reason });
  const named = members.filter((member) => replacement.old !== undefined && matchesNameOrId(member, replacement.old));
  if (named.length > 1) {
    const ids = named.map(({ id }) => formatId(id)).join(" and ");
    return reject(`${named.length} members are named ${replacement.old}: select one by its id, ${ids}`);
  }
  const old = named.at(0);
  const occupant = members.find(({ peerUrls }) => peerUrls.some((url) => replacement.peerUrls.includes(url)));
  const isReplacing = isInProgress || votersOf(members).length % 2 === 0;
  if (occupant !== undefined && occupant === old) return sameAddress(old, replacement);
  if (occupant !== undefined) {
    if (occupant.name !== "" && occupant.name !== replacement.name) {
      return reject(
        `${replacement.peerUrls.join(",")} is the address of ${nameOf(occupant)}: give ${replacement.name} a different one`,
      );
    }
    if (old !== undefined && isRunning(old) && !occupant.isLearner && !isReplacing) {
      return reject(
        `${replacement.name} is already a member, so it cannot replace ${nameOf(old)}; to shrink the cluster, run ` +
          `\`etcdctl member remove ${formatId(old.id)}\``,
      );
    }
    return { old, incoming: occupant };
  }
  const sameName = members.find((member) => member !== old && member.name === replacement.name);
  if (sameName !== undefined) {
    return reject(
      `a member at ${sameName.peerUrls.join(",")} is already named ${replacement.name}: choose another name`,
    );
  }
  if (old?.isLearner === true) {
    return reject(
      `${nameOf(old)} is a learner and needs no replacement: run \`etcdctl member remove ` +
        `${formatId(old.id)}\`, then \`${addCommand(replacement)}\``,
    );
  }
  // Re-adding a member under the same name does not require the old member to be listed.
  const wasMember = isReplacing || replacement.lostLearnerId !== undefined;
  if (replacement.old !== undefined && old === undefined && !wasMember && replacement.old !== replacement.name) {
    return reject(
      `no member is named ${replacement.old}; the members are ${listOf(members)}. If it has already been removed, run ` +
        `\`${addCommand(replacement)}\``,
    );
  }
  return { old, incoming: undefined };
}

/** Handles a reinstalled machine that keeps its name and address. */
function sameAddress(old: MemberHealth, replacement: Replacement): Roles | Outcome {
  const isNamedById = old.name !== replacement.old && old.name !== "";
  const isLost = old.id === replacement.lostLearnerId && !isRunning(old);
  // The name does not distinguish the new member from the old member: a learner is the new member, unless it is lost.
  if (old.isLearner && !isNamedById && !isLost) return { old: undefined, incoming: old };
  if (!isRunning(old)) return { old, incoming: undefined };
  if (old.isUp && old.name === replacement.name && !isNamedById) return { kind: "done" };
  const stall = old.isUp ? "" : ", but its disk has stalled. If that does not end";
  const reason = `${nameOf(old)} responds at ${old.peerUrls.join(",")}${stall}: stop it first, or give ${replacement.name} a different address`;
  return { kind: "refused", reason };
}

export function matchesNameOrId({ name, id }: MemberHealth, text: string): boolean {
  return name === text || formatId(id) === text.toLowerCase().replace(/^(0x)?0*/, "");
}

/** Without a quorum no change is possible, but starting a voter that was added too early may restore it. */
function withoutQuorum({ members }: ClusterHealth, incoming: MemberHealth | undefined): Outcome | undefined {
  const voters = votersOf(members);
  const up = voters.filter(({ isUp }) => isUp).length;
  if (up >= quorumSize(voters.length)) return undefined;
  if (incoming?.isLearner === false && !incoming.isUp && up + 1 >= quorumSize(voters.length)) {
    return { kind: "start", member: incoming };
  }
  const reason =
    `the cluster has no quorum: ${missing(members)}, and ${quorumSize(voters.length)} of ${voters.length} are ` +
    "needed. Start them, or run this where their client URLs can be reached. If they are permanently lost, " +
    "run `quorate recover`";
  return { kind: "refused", reason };
}

/** Members reject an addition if the cluster would have no quorum while the new member is down. */
function mayAddFirst({ members }: ClusterHealth, { peerUrls }: Replacement): boolean {
  const voters = votersOf(members);
  const up = voters.filter(({ isUp }) => isUp).length;
  const isFree = !members.some((member) => member.isLearner || member.peerUrls.some((url) => peerUrls.includes(url)));
  return isFree && voters.length % 2 === 0 && up >= quorumSize(voters.length + 1);
}

function addition({ members }: ClusterHealth): Outcome {
  const learner = members.find(({ isLearner }) => isLearner);
  if (learner !== undefined) {
    const id = formatId(learner.id);
    const reason =
      `${nameOf(learner)} is a learner, and only one is allowed at a time: wait until it is promoted ` +
      `(\`etcdctl member promote ${id}\`), or remove it (\`etcdctl member remove ${id}\`)`;
    return { kind: "refused", reason };
  }
  const voters = votersOf(members);
  const up = voters.filter(({ isUp }) => isUp).length;
  if (voters.length === 1 || up >= quorumSize(voters.length + 1)) return { kind: "add" };
  const reason = `adding a member could cause quorum loss, as ${missing(members)}: replace or start that member first`;
  return { kind: "refused", reason };
}

function removeLiveMember({ members, leaderId }: ClusterHealth, old: MemberHealth, incoming: MemberHealth): Outcome {
  const voters = votersOf(members);
  const up = voters.filter(({ isUp }) => isUp).length;
  if (up - 1 < quorumSize(voters.length - 1)) {
    const reason = `without ${nameOf(old)} there would be no quorum, as ${missing(members)}: start that member first`;
    return { kind: "refused", reason };
  }
  if (leaderId !== old.id) return { kind: "remove", member: old, ...(incoming.isLearner && { successor: incoming }) };
  // Another live voter exists, or the quorum check above would have failed.
  const transferee = incoming.isLearner ? voters.find((voter) => voter.isUp && voter !== old) : incoming;
  return { kind: "moveLeader", from: old, to: transferee ?? incoming };
}

function isRunning({ isUp, isStalled }: MemberHealth): boolean {
  return isUp || isStalled === true;
}

function votersOf(members: readonly MemberHealth[]): readonly MemberHealth[] {
  return members.filter(({ isLearner }) => !isLearner);
}

/** `m2 is missing`, `m2 and m3 are missing`. */
function missing(members: readonly MemberHealth[]): string {
  const down = votersOf(members).filter(({ isUp }) => !isUp);
  const stalled = down.filter(({ isStalled }) => isStalled === true);
  const cause = stalled.length === 0 ? "" : ` (the disk of ${listOf(stalled)} has stalled)`;
  return `${listOf(down)} ${down.length === 1 ? "is" : "are"} missing${cause}`;
}

function listOf(members: readonly MemberHealth[]): string {
  const names = members.map(nameOf);
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}
