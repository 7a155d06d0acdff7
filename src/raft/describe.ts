/**
 * Formats Raft state for log messages, exactly as etcd-io/raft does (util.go, tracker). As upstream, IDs are
 * hexadecimal in log messages and decimal in configurations and states.
 */
import { ConfChangeTransition, ConfChangeType, MessageType } from "../wire/raft/types.ts";
import type { ConfChange, ConfChangeV2, ConfState } from "../wire/raft/types.ts";
import type { Progress, ProgressState } from "./progress.ts";
import type { Role } from "./soft-state.ts";
import type { GroupConfig } from "./tracker.ts";

const messageNames = namesOf("Msg", MessageType);
const changeNames = namesOf("ConfChange", ConfChangeType);
const transitionNames = namesOf("ConfChangeTransition", ConfChangeTransition);

const roleNames: Record<Role, string> = {
  follower: "StateFollower",
  candidate: "StateCandidate",
  leader: "StateLeader",
  preCandidate: "StatePreCandidate",
};

const progressNames: Record<ProgressState, string> = {
  probe: "StateProbe",
  replicate: "StateReplicate",
  snapshot: "StateSnapshot",
};

function namesOf(prefix: string, values: Readonly<Record<string, number>>): readonly string[] {
  const names: string[] = [];
  for (const [name, value] of Object.entries(values)) names[value] = prefix + name;
  return names;
}

/** An ID in hexadecimal without leading zeros, as in log lines. */
export function hex(id: bigint): string {
  return id.toString(16);
}

/** A name such as `MsgApp`, or the number of an unknown type. */
export function describeMessageType(type: MessageType): string {
  return messageNames[type] ?? String(type);
}

/** A name such as `StateLeader`. */
export function describeRole(role: Role): string {
  return roleNames[role];
}

export function describeConfState(state: ConfState): string {
  const list = (ids: readonly bigint[]): string => `[${ids.join(" ")}]`;
  return (
    `Voters:${list(state.voters)} VotersOutgoing:${list(state.votersOutgoing)} ` +
    `Learners:${list(state.learners)} LearnersNext:${list(state.learnersNext)} AutoLeave:${state.autoLeave}`
  );
}

/** `StateReplicate match=4 next=5` followed by any flags that are set. */
export function describeProgress(progress: Progress): string {
  let text = `${progressNames[progress.state]} match=${progress.match} next=${progress.next}`;
  if (progress.isLearner) text += " learner";
  if (progress.paused) text += " paused";
  if (progress.pendingSnapshot > 0) text += ` pendingSnap=${progress.pendingSnapshot}`;
  if (!progress.recentActive) text += " inactive";
  if (progress.inflights.count > 0)
    text += ` inflight=${progress.inflights.count}${progress.inflights.full ? "[full]" : ""}`;
  return text;
}

/** `voters=(1 2 4)&&(1 2 3) learners=(5) learners_next=(3) autoleave` */
export function describeConfig(config: GroupConfig): string {
  let text = `voters=${config.voters.toString()}`;
  if (config.learners.size > 0) text += ` learners=${config.learners.toString()}`;
  if (config.learnersNext.size > 0) text += ` learners_next=${config.learnersNext.toString()}`;
  if (config.autoLeave) text += " autoleave";
  return text;
}

/** The change as Go prints the struct: `{ConfChangeTransitionAuto [{ConfChangeAddNode 3}] []}`. */
export function describeConfChange(change: ConfChange | ConfChangeV2): string {
  const context = `[${change.context.join(" ")}]`;
  if ("nodeId" in change) return `{${changeNames[change.type]} ${change.nodeId} ${context} ${change.id}}`;
  const changes = change.changes.map((single) => `{${changeNames[single.type]} ${single.nodeId}}`);
  return `{${transitionNames[change.transition]} [${changes.join(" ")}] ${context}}`;
}
