/** History that takes a large part of the quota, and how to compact it without losing it. */
import { downloadCommand } from "../chart-pods.ts";
import { withLongTimeout } from "../../../server/space/shortage.ts";
import { alarmsOf } from "../alarms.ts";
import { isRunning, nowOf, type Observation, type ObservedMember, summarize } from "../observation.ts";
import { connected } from "../shell.ts";
import { counted, duration, listNames, percent, size } from "../text.ts";
import type { Step } from "../types.ts";
import {
  backupCommand,
  change,
  defaultBackupDirectory,
  type Draft,
  inspect,
  reconfigureStep,
  thisMachine,
} from "./remedies.ts";

export const historyQuotaShareMax = 0.1;
/** For history that is compacted regularly. */
const compactedQuotaShareMax = 0.5;
/** A few large values that are overwritten often escape the estimate, so a database of this size is reported anyway. */
const unmeasuredQuotaShareMax = 0.25;
export const defaultQuotaBytes: number = 2 ** 31;
const compactionAgeMaxMs = 3_600_000;

export function checkCompaction(observation: Observation): Draft[] {
  const { isKubernetes } = observation;
  // A learner's quota and compaction settings do not apply to the cluster.
  const members = observation.members.filter(({ isLearner }) => !isLearner);
  const member = members.find(({ health }) => health !== undefined) ?? members.find(({ metrics }) => metrics);
  if (member?.metrics === undefined) return [];
  const { metrics } = member;
  const { revision = 0, dbBytesInUse = 0, quotaBytes = defaultQuotaBytes } = summarize(member, observation);
  const compacted = Math.max(metrics.value("etcd_debugging_mvcc_compact_revision") ?? 0, 0);
  // After a restart the time of the last compaction is unknown, and the start is the latest that it can be.
  const lastSeconds =
    metrics.value("etcd_debugging_mvcc_db_compaction_last") || metrics.value("process_start_time_seconds");
  const ageMs = nowOf(member, observation) - 1000 * (lastSeconds ?? 0);
  const isRegular =
    members.some(({ health }) => health?.hasAutoCompaction === true) || (compacted > 1 && ageMs < compactionAgeMaxMs);
  const keys = metrics.value("etcd_debugging_mvcc_keys_total") ?? 0;
  const measuredBytes = measuredHistoryOf(member);
  // At most this many revisions have overwritten or deleted a value.
  const changes = Math.max(0, compacted > 1 ? revision - compacted : revision - 1 - keys);
  const hasHistory = changes > 0 || (compacted <= 1 && (metrics.value("etcd_mvcc_put_total") ?? 0) > keys);
  const historyBytes = measuredBytes ?? (dbBytesInUse * changes) / Math.max(1, changes + keys);
  const isLarge = historyBytes >= quotaBytes * (isRegular ? compactedQuotaShareMax : historyQuotaShareMax);
  const mayBeLarge =
    measuredBytes === undefined && !isRegular && hasHistory && dbBytesInUse >= quotaBytes * unmeasuredQuotaShareMax;
  if (!isLarge && !mayBeLarge) return [];
  const since = compacted > 1 ? `not been compacted for ${duration(ageMs)}` : "never been compacted";
  const bytes = measuredBytes ?? dbBytesInUse;
  const apiServer = change(
    "disruptive",
    "every API server",
    "Check that --etcd-compaction-interval is not 0s (the default is 5m), and the log for compaction errors.",
    "Changing the flag restarts the API server. It then keeps five to ten minutes of history for undelete.",
  );
  const retention = reconfigureStep(
    observation,
    isRegular ? "a shorter --auto-compaction-retention" : "--auto-compaction-retention=1h",
    "Older history is then discarded regularly, and undelete reaches back only that far without a backup.",
  );
  return [
    {
      check: "missing-compaction",
      severity: "warning",
      summary: isRegular ? "The history grows large between compactions" : `The history has ${since}`,
      members: [],
      evidence: [
        `${counted(revision - compacted, "revision")} are kept for ${counted(keys, "key")}`,
        `${measuredBytes === undefined ? "data and history, which this member does not measure separately" : "old revisions"}: ` +
          `${size(bytes)}, ${percent(bytes / quotaBytes)} of the quota`,
      ],
      advice: isKubernetes
        ? "Under Kubernetes the API server should compact. A manual compaction would also make its watchers list again."
        : "Set up regular compaction, unless a client compacts, as Kubernetes does.",
      steps: [spaceStep(observation), ...(isKubernetes ? [apiServer] : [retention, ...compactSteps(observation)])],
    },
  ];
}

export function measuredHistoryOf({ metrics }: ObservedMember): number | undefined {
  return metrics?.value("quorate_usage_history_bytes");
}

export function spaceStep(observation: Observation): Step {
  const action = observation.members.some(({ isLearner, health }) => !isLearner && health !== undefined)
    ? "See what uses the space."
    : "Count the keys by prefix. For bytes, take a snapshot and run quorate space --snapshot FILE.";
  return inspect(thisMachine, action, connected(observation, "quorate space"));
}

/** What must be repaired before `quorate defrag --cluster` agrees to run. */
export function defragPreconditions({ members }: Observation): Step[] {
  const absent = members
    .filter((member) => member.endpoint !== undefined && !(member.isLearner ? isRunning(member) : member.hasQuorum))
    .map(({ name }) => name);
  const repairs = [
    ...(members.flatMap(alarmsOf).some(({ type }) => type === "CORRUPT") ? ["resolve the CORRUPT alarm"] : []),
    ...(absent.length > 0 ? [`bring ${listNames(absent)} back into service`] : []),
  ];
  if (repairs.length === 0) return [];
  const action = `First ${repairs.join(" and ")}: quorate defrag needs a healthy cluster. Then run doctor again.`;
  return [change("low", thisMachine, action, "Do not compact before that: it would not shrink the file.")];
}

/**
 * The compaction runs only if the backup has succeeded. Empty while no defragmentation could follow.
 *
 * @param defrag - runs even if the compaction fails, as it does when the command is repeated.
 */
export function compactSteps(observation: Observation, defrag?: string): Step[] {
  const revisions = observation.members.flatMap((member) => summarize(member, observation).revision ?? []);
  if (revisions.length === 0 || defragPreconditions(observation).length > 0) return [];
  const revision = Math.max(...revisions);
  const compaction = connected(observation, withLongTimeout(`etcdctl compaction --physical ${revision}`));
  const { pod } = observation.shell;
  const consequence =
    `Discards the history before revision ${revision}, which cannot be undone: undelete then needs --from ${defaultBackupDirectory}, ` +
    "a copy of the whole database with its secrets. Watchers that lag must list again." +
    (pod === undefined ? "" : ` The copy is lost with the pod, so download it with: ${downloadCommand(pod)}`);
  const command = `${backupCommand(observation)} && ${defrag === undefined ? compaction : `{ ${compaction}; ${defrag}; }`}`;
  return [
    change("destructive", thisMachine, "If space is needed now, take a backup and compact.", consequence, command),
  ];
}
