/**
 * Describes the difference between two states of a cluster as events. A member compares its own states as it applies entries.
 * For upstream members, the diagnosis library compares what it has polled.
 */
import { withoutCredentials } from "../../base/url-credentials.ts";
import type { EventDraft } from "../contract/event-log.ts";

/** IDs are hexadecimal. */
export interface ClusterState {
  /** The last known leader. */
  readonly leader: { readonly id: string; readonly term: number } | undefined;
  readonly members: readonly ListedMember[];
  readonly alarms: readonly { readonly memberId: string; readonly name: string }[];
  readonly compactRevision: number;
  /** The applied index. It distinguishes changes that can occur more than once. */
  readonly index: number;
}

interface ListedMember {
  readonly id: string;
  /** Empty until the member has started. */
  readonly name: string;
  readonly isLearner: boolean;
  readonly peerUrls: readonly string[];
}

export function electionBetween(before: ClusterState, after: ClusterState): EventDraft[] {
  const [old, { leader }] = [before.leader, after];
  if (leader === undefined || leader.term <= (old?.term ?? 0)) return [];
  const name = nameOf(leader.id, after, before);
  const summary =
    old?.id === leader.id
      ? `${name} was re-elected leader in term ${leader.term}`
      : `${name} became leader in term ${leader.term}${old ? `, after ${nameOf(old.id, after, before)}` : ""}`;
  return [{ kind: "election", level: "notable", summary, key: `term ${leader.term}` }];
}

/** Changes of the replicated state. */
export function changesBetween(before: ClusterState, after: ClusterState): EventDraft[] {
  const compactions = after.compactRevision > before.compactRevision ? [compactionEvent(after.compactRevision)] : [];
  return [...membershipChanges(before, after), ...alarmChanges(before, after), ...compactions];
}

export function compactionEvent(revision: number): EventDraft {
  const summary = `History before revision ${revision} was compacted`;
  return { kind: "compaction", level: "routine", summary, key: `compaction ${revision}` };
}

function membershipChanges(before: ClusterState, after: ClusterState): EventDraft[] {
  const events: EventDraft[] = [];
  const add = (id: string, change: string, key: string): void => {
    const summary = `${nameOf(id, after, before)} ${change}`;
    events.push({ kind: "membership", level: "notable", summary, key: `${key} ${id}` });
  };
  for (const { id } of before.members) {
    if (!after.members.some((member) => member.id === id)) add(id, "was removed", "removal");
  }
  for (const { id, isLearner, peerUrls } of after.members) {
    const old = before.members.find((member) => member.id === id);
    const urls = peerUrls.map(withoutCredentials).join(", ");
    if (old === undefined) add(id, `was added as a ${isLearner ? "learner" : "voter"} at ${urls}`, "addition");
    else if (old.isLearner && !isLearner) add(id, "was promoted to a voter", "promotion");
    else if (old.peerUrls.join() !== peerUrls.join()) add(id, `moved to ${urls}`, `update ${after.index}`);
  }
  return events;
}

function alarmChanges(before: ClusterState, after: ClusterState): EventDraft[] {
  const onlyIn = (one: ClusterState, other: ClusterState, change: "raised" | "disarmed"): EventDraft[] =>
    one.alarms
      .filter(({ memberId, name }) => !other.alarms.some((alarm) => alarm.memberId === memberId && alarm.name === name))
      .map(({ memberId, name }) => ({
        kind: "alarm",
        level: change === "raised" ? "problem" : "notable",
        summary: `Alarm ${name} was ${change} for ${memberId === "0" ? "the cluster" : nameOf(memberId, after, before)}`,
        key: `alarm ${after.index} ${memberId} ${name}`,
      }));
  return [...onlyIn(after, before, "raised"), ...onlyIn(before, after, "disarmed")];
}

function nameOf(id: string, ...states: readonly ClusterState[]): string {
  return states.flatMap(({ members }) => members).find((member) => member.id === id)?.name || `Member ${id}`;
}
