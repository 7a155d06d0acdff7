/**
 * How one member takes the place of another: which step comes next for the members as they are now. Nothing is remembered
 * between two steps, so whoever was interrupted asks again and goes on.
 *
 *     a dead member     remove it ─► add a learner ─► it is started ─► promote it
 *     one that lives    add a learner ─► it is started ─► promote it ─► hand leadership over ─► remove the old one
 *     one of an even    add a learner ─► it is started ─► hand leadership over ─► remove the old one ─► promote it
 *
 * What shows that a replacement is under way when the old member, or the place of the new one, is not what the wish says?
 * The count of voters. A cluster has an odd number of them, and each order above passes through an even one. Where the number
 * is even to begin with, the old member goes when the learner is there. That costs nothing: one voter less than an even number
 * survives as many failures.
 *
 * A learner does not count for the quorum. The checks are those that members make themselves with `--strict-reconfig-check`,
 * with the names of those that are missing.
 */
import { quorumSize } from "../base/quorum.ts";
import { formatId } from "../membership/member.ts";

/** A member, and how it is now. */
export interface MemberHealth {
  readonly id: bigint;
  /** Empty until its first start. */
  readonly name: string;
  readonly peerUrls: readonly string[];
  readonly isLearner: boolean;
  /** It answers, and follows the cluster's leader or leads. */
  readonly isUp: boolean;
}

export interface ClusterHealth {
  readonly members: readonly MemberHealth[];
  readonly leaderId: bigint | undefined;
}

export interface Replacement {
  /** Name or id (hex) of the member that goes; undefined: none does. */
  readonly old: string | undefined;
  readonly name: string;
  readonly peerUrls: readonly string[];
  /** A learner at `peerUrls` that had started before, and did not respond when the replacement began. */
  readonly lostLearnerId?: bigint | undefined;
}

export type Step =
  /** `successor`: a learner that has to keep up before. */
  | { readonly kind: "remove"; readonly member: MemberHealth; readonly successor?: MemberHealth }
  | { readonly kind: "add" }
  /** Somebody has to start it, on its machine. */
  | { readonly kind: "start"; readonly member: MemberHealth }
  /** When it has kept up for a while. */
  | { readonly kind: "promote"; readonly member: MemberHealth }
  | { readonly kind: "moveLeader"; readonly from: MemberHealth; readonly to: MemberHealth };

/** Nothing is left to do, or nothing may be done. */
export type Outcome = Step | { readonly kind: "done" } | { readonly kind: "refused"; readonly reason: string };

/** The id of a member that is not there yet, in a plan. */
const futureId = 0n;
/** No order needs more. */
const stepsMax = 8;

/** @param isUnderWay - the caller has begun with it, so that a new member that votes already is no mistake. */
export function nextStep(cluster: ClusterHealth, wish: Replacement, isUnderWay = false): Outcome {
  const roles = rolesOf(cluster, wish, isUnderWay);
  if ("kind" in roles) return roles;
  const { old, fresh } = roles;
  const quorumLost = withoutQuorum(cluster, fresh);
  if (quorumLost !== undefined) return quorumLost;
  if (old !== undefined && !old.isUp && (fresh !== undefined || !mayAddFirst(cluster, wish))) {
    return { kind: "remove", member: old };
  }
  if (fresh === undefined) return addition(cluster);
  if (!fresh.isUp) return { kind: "start", member: fresh };
  if (old !== undefined && (!fresh.isLearner || votersOf(cluster.members).length % 2 === 0)) {
    return removalOfLiving(cluster, old, fresh);
  }
  return fresh.isLearner ? { kind: "promote", member: fresh } : { kind: "done" };
}

/** All steps, if everything goes as it should. @returns the refusal that waits at any of them instead. */
export function planOf(cluster: ClusterHealth, wish: Replacement): readonly Step[] | { readonly refused: string } {
  const steps: Step[] = [];
  let next = cluster;
  while (steps.length < stepsMax) {
    const step = nextStep(next, wish);
    if (step.kind === "done") return steps;
    if (step.kind === "refused") return { refused: step.reason };
    steps.push(step);
    next = afterStep(next, step, wish);
  }
  throw new Error("a replacement does not end");
}

/** The cluster as it is when a step has gone well. */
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

/** A member as people know it. */
export function nameOf({ name, id, peerUrls }: MemberHealth): string {
  if (name !== "") return name;
  return id === futureId ? `the member at ${peerUrls.join(",")}` : `${formatId(id)} (${peerUrls.join(",")})`;
}

interface Roles {
  readonly old: MemberHealth | undefined;
  readonly fresh: MemberHealth | undefined;
}

/** Who goes and who comes, among the members that are there. */
function rolesOf({ members }: ClusterHealth, wish: Replacement, isUnderWay: boolean): Roles | Outcome {
  const refuse = (reason: string): Outcome => ({ kind: "refused", reason });
  const named = members.filter((member) => wish.old !== undefined && isCalled(member, wish.old));
  if (named.length > 1) {
    const ids = named.map(({ id }) => formatId(id)).join(" and ");
    return refuse(`${named.length} members are named ${wish.old}: select one by its id, ${ids}`);
  }
  const old = named.at(0);
  const occupant = members.find(({ peerUrls }) => peerUrls.some((url) => wish.peerUrls.includes(url)));
  const isReplacing = isUnderWay || votersOf(members).length % 2 === 0;
  if (occupant !== undefined && occupant === old) return sameAddress(old, wish);
  if (occupant !== undefined) {
    if (occupant.name !== "" && occupant.name !== wish.name) {
      return refuse(
        `${wish.peerUrls.join(",")} is the address of ${nameOf(occupant)}: give ${wish.name} a different one`,
      );
    }
    if (old !== undefined && old.isUp && !occupant.isLearner && !isReplacing) {
      return refuse(
        `${wish.name} is already a member, so it cannot replace ${nameOf(old)}; to shrink the cluster, run ` +
          `\`etcdctl member remove ${formatId(old.id)}\``,
      );
    }
    return { old, fresh: occupant };
  }
  const namesake = members.find((member) => member !== old && member.name === wish.name);
  if (namesake !== undefined) {
    return refuse(`a member at ${namesake.peerUrls.join(",")} is already named ${wish.name}: choose another name`);
  }
  if (old?.isLearner === true) {
    return refuse(
      `${nameOf(old)} is a learner and needs no replacement: run \`etcdctl member remove ` +
        `${formatId(old.id)}\`, then \`quorate member add ${wish.name}=${wish.peerUrls.join(",")}\``,
    );
  }
  // Who wants a member of the same name back needs no proof that it was there.
  const wasMember = isReplacing || wish.lostLearnerId !== undefined;
  if (wish.old !== undefined && old === undefined && !wasMember && wish.old !== wish.name) {
    return refuse(
      `no member is named ${wish.old}; the members are ${listOf(members)}. If it has already been removed, run ` +
        `\`quorate member add ${wish.name}=${wish.peerUrls.join(",")}\``,
    );
  }
  return { old, fresh: undefined };
}

/** A machine was set up anew, under the name and address that it had. */
function sameAddress(old: MemberHealth, wish: Replacement): Roles | Outcome {
  const isNamedById = old.name !== wish.old && old.name !== "";
  const isLost = old.id === wish.lostLearnerId && !old.isUp;
  // The name does not distinguish the new member from the old member: a learner is the new member, unless it is lost.
  if (old.isLearner && !isNamedById && !isLost) return { old: undefined, fresh: old };
  if (!old.isUp) return { old, fresh: undefined };
  if (old.name === wish.name && !isNamedById) return { kind: "done" };
  const reason = `${nameOf(old)} responds at ${old.peerUrls.join(",")}: stop it first, or give ${wish.name} a different address`;
  return { kind: "refused", reason };
}

export function isCalled({ name, id }: MemberHealth, text: string): boolean {
  return name === text || formatId(id) === text.toLowerCase().replace(/^(0x)?0*/, "");
}

/** Without a majority nothing can be changed; but a member that was added too early may complete it. */
function withoutQuorum({ members }: ClusterHealth, fresh: MemberHealth | undefined): Outcome | undefined {
  const voters = votersOf(members);
  const up = voters.filter(({ isUp }) => isUp).length;
  if (up >= quorumSize(voters.length)) return undefined;
  if (fresh?.isLearner === false && !fresh.isUp && up + 1 >= quorumSize(voters.length)) {
    return { kind: "start", member: fresh };
  }
  const reason =
    `the cluster has no quorum: ${missing(members)}, and ${quorumSize(voters.length)} of ${voters.length} are ` +
    "needed. Start them, or run this where their client URLs can be reached. If they are permanently lost, " +
    "run `quorate recover`";
  return { kind: "refused", reason };
}

/** Members refuse an addition when one more that is down would cost the quorum. */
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
  const reason = `adding a member could cause quorum loss, as ${missing(members)}: replace or start that one first`;
  return { kind: "refused", reason };
}

function removalOfLiving({ members, leaderId }: ClusterHealth, old: MemberHealth, fresh: MemberHealth): Outcome {
  const voters = votersOf(members);
  const up = voters.filter(({ isUp }) => isUp).length;
  if (up - 1 < quorumSize(voters.length - 1)) {
    const reason = `without ${nameOf(old)} there would be no quorum, as ${missing(members)}: start that one first`;
    return { kind: "refused", reason };
  }
  if (leaderId !== old.id) return { kind: "remove", member: old, ...(fresh.isLearner && { successor: fresh }) };
  // There is one, or the majority would be lost.
  const heir = fresh.isLearner ? voters.find((voter) => voter.isUp && voter !== old) : fresh;
  return { kind: "moveLeader", from: old, to: heir ?? fresh };
}

function votersOf(members: readonly MemberHealth[]): readonly MemberHealth[] {
  return members.filter(({ isLearner }) => !isLearner);
}

/** `m2 is missing`, `m2 and m3 are missing`. */
function missing(members: readonly MemberHealth[]): string {
  const down = votersOf(members).filter(({ isUp }) => !isUp);
  return `${listOf(down)} ${down.length === 1 ? "is" : "are"} missing`;
}

function listOf(members: readonly MemberHealth[]): string {
  const names = members.map(nameOf);
  return names.length < 2 ? names.join("") : `${names.slice(0, -1).join(", ")} and ${names.at(-1)}`;
}
