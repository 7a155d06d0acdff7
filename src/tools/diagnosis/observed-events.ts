/** Derives events from successive observations, for what no member's event log reports. */
import { printableText } from "../../base/printable-text.ts";
import { formatId } from "../../membership/member.ts";
import type { EventDraft } from "../../server/contract/event-log.ts";
import {
  changesBetween,
  type ClusterState,
  compactionEvent,
  electionBetween,
} from "../../server/statistics/cluster-changes.ts";
import { processOf } from "./member-process.ts";
import { isRunning, type Observation, type ObservedMember, startedAtOf } from "./observation.ts";

/** Counters of upstream etcd that each stand for one event. */
const countedEvents: readonly (readonly [metric: string, event: EventDraft])[] = [
  [
    "etcd_disk_backend_defrag_duration_seconds_count",
    { kind: "compaction", level: "notable", summary: "Defragmented the database" },
  ],
  [
    "etcd_disk_backend_snapshot_duration_seconds_count",
    { kind: "backup", level: "routine", summary: "Sent a snapshot to a client or a peer" },
  ],
  [
    "etcd_network_snapshot_receive_success",
    { kind: "repair", level: "notable", summary: "Received the leader's snapshot" },
  ],
];

export function hasEventLog({ health }: ObservedMember): boolean {
  return health?.cursor !== undefined;
}

/** Events whose time a member's metrics state, on its own clock. */
export function datedEvents(
  member: ObservedMember,
  before: ObservedMember | undefined,
): (EventDraft & { readonly at: number })[] {
  const { id, metrics } = member;
  const events: (EventDraft & { at: number })[] = [];
  const startedAt = startedAtOf(member);
  if (startedAt !== undefined) {
    const summary = `Started ${processOf(member).product ?? "the process"}`;
    events.push({ kind: "member", level: "notable", summary, key: `start ${id} ${startedAt}`, at: startedAt });
  }
  const compactedAt = compactedAtOf(member);
  const revision = metrics?.value("etcd_debugging_mvcc_compact_revision") ?? 0;
  // The revision changes when a compaction starts, and the time when it ends.
  const hasEnded = compactedAt > (before === undefined ? 0 : compactedAtOf(before));
  if (!hasEventLog(member) && hasEnded && revision > 0) {
    events.push({ ...compactionEvent(revision), at: compactedAt });
  }
  return events;
}

function compactedAtOf({ metrics }: ObservedMember): number {
  return (metrics?.value("etcd_debugging_mvcc_db_compaction_last") ?? 0) * 1000;
}

/** What happened to one member between two observations. */
export function memberChanges(before: ObservedMember, after: ObservedMember): EventDraft[] {
  if (isRunning(before) !== isRunning(after)) {
    if (before.endpoint === undefined) return [];
    const [level, summary] = isRunning(after)
      ? (["notable", "Became reachable again"] as const)
      : (["problem", "Became unreachable"] as const);
    return [{ kind: "member", level, summary }];
  }
  const [old, now] = [before.metrics, after.metrics];
  if (old === undefined || now === undefined || hasEventLog(before) || hasEventLog(after)) return [];
  if (startedAtOf(before) !== startedAtOf(after)) return [];
  return countedEvents.filter(([name]) => (now.value(name) ?? 0) > (old.value(name) ?? 0)).map(([, event]) => event);
}

/**
 * The state according to the member that has applied the most. Undefined if no member reports one, or only members that lag
 * behind `last`.
 */
export function clusterStateOf(
  { members, isComplete }: Observation,
  last: ClusterState | undefined,
): ClusterState | undefined {
  const statuses = members.flatMap(({ status }) => status ?? []);
  const newest = statuses.toSorted((one, other) => Number(other.raftAppliedIndex - one.raftAppliedIndex)).at(0);
  if (!isComplete || newest === undefined || Number(newest.raftAppliedIndex) < (last?.index ?? 0)) return undefined;
  const led = statuses
    .filter(({ leader }) => leader !== 0n)
    .sort((one, other) => Number(other.raftTerm - one.raftTerm))
    .at(0);
  return {
    leader: led === undefined ? last?.leader : { id: formatId(led.leader), term: Number(led.raftTerm) },
    members: members.map(({ id, name, isLearner, peerUrls }) => ({
      id,
      name: name === id ? "" : name,
      isLearner,
      peerUrls: peerUrls.map(printableText),
    })),
    alarms: newest.errors.flatMap((error) => {
      const [, id = "0", name] = /(?:memberID:\s*(\d+)\s+)?alarm:\s*(\w+)/.exec(error) ?? [];
      return name === undefined ? [] : [{ memberId: formatId(BigInt(id)), name }];
    }),
    // Compactions come from `datedEvents`.
    compactRevision: 0,
    index: Number(newest.raftAppliedIndex),
  };
}

export function clusterChanges(before: ClusterState, after: ClusterState): EventDraft[] {
  return [...(before.leader === undefined ? [] : electionBetween(before, after)), ...changesBetween(before, after)];
}
