/**
 * The text report that is printed before anything is changed: each source, the writes that it would lose on its own,
 * and the plan.
 */
import { printableText } from "../../../base/printable-text.ts";
import { formatDuration } from "../../../base/duration.ts";
import { type ClusterMember, formatId } from "../../../membership/member.ts";
import type { SourceComparison } from "../../../tools/recovery/compare-sources.ts";
import { nameOf } from "../../../tools/recovery/new-cluster-members.ts";
import { previousMemberName, type Plan } from "../../../tools/recovery/plan.ts";
import type { Findings } from "../../../tools/recovery/prepare.ts";
import type { Assessment, State } from "../../../tools/recovery/select-source.ts";
import { CopyStrategy } from "../../../tools/recovery/disk-space.ts";
import { absentVoters, coversEveryWrite, type Source } from "../../../tools/recovery/source.ts";

export function describeDisks({ clusterId, members, selection, nowMs, probes }: Findings): string {
  const { assessments, best } = selection;
  const lines = [`Surviving data of cluster ${formatId(clusterId)} (${members.map(describeMember).join(", ")}):`, ""];
  for (const [at, assessment] of assessments.entries()) {
    const { source, alone } = assessment;
    const owner = ownerOf(source, members);
    lines.push(`${at + 1}. ${source.name}`);
    const age = source.writtenMs === 0 ? "never written" : `last written ${ageOf(source, nowMs)} ago`;
    lines.push(`   ${[owner, describeState(alone), age].join("; ")}`);
    for (const problem of source.damage) lines.push(`   problem: ${problem}`);
    lines.push(`   ${describeLoss(assessment, best)}`);
  }
  lines.push("", ...describeAbsent(members, assessments));
  for (const { member, state } of probes) {
    if (state === "silent") continue;
    const descriptions = {
      lives: "still runs",
      unclear: "accepts connections but does not identify itself (try a peer's --cert and --key)",
      other: "has been replaced by a member of another cluster",
    };
    const advice = state === "other" ? "" : ": stop it permanently. Until then it serves stale reads";
    lines.push(`${nameOf(member)} (${member.peerUrls.join(", ")}) ${descriptions[state]}${advice}.`);
  }
  return `${lines.map(printableText).join("\n")}\n`;
}

function describeMember(member: ClusterMember): string {
  return `${nameOf(member)}${member.isLearner ? ", a learner" : ""}`;
}

function ownerOf({ kind, memberId }: Source, members: readonly ClusterMember[]): string {
  if (kind === "backup") return "a backup";
  if (memberId === undefined) return "a member's disk, owner unknown";
  const member = members.find(({ id }) => id === memberId);
  return member === undefined
    ? `disk of ${formatId(memberId)}, which was removed`
    : `disk of ${describeMember(member)}`;
}

function ageOf({ writtenMs }: Source, nowMs: number): string {
  return formatDuration(Math.max(0, Math.round((nowMs - writtenMs) / 1000)) * 1000);
}

function describeState(state: State | undefined): string {
  if (state === undefined) return "not usable on its own";
  const { database, history } = state;
  const walEntries = history.end.index - state.base.index;
  const revision = database === undefined ? "no database" : `revision ${database.revision}`;
  return `term ${history.end.term}, index ${history.end.index}; ${revision}${walEntries > 0 ? ` and the ${entriesText(walEntries)} after it` : ""}`;
}

function entriesText(count: number): string {
  return count === 1 ? "log entry" : `${count} log entries`;
}

function describeLoss({ alone, lostEntries }: Assessment, best: State | undefined): string {
  if (best === undefined) return "it cannot be used for recovery";
  if (alone === undefined) return "alone it would lose everything";
  if (lostEntries > 0) return `alone it would lose the last ${entriesText(lostEntries)}`;
  return "it holds every known write";
}

function describeAbsent(members: readonly ClusterMember[], assessments: readonly Assessment[]): string[] {
  const sources = assessments.map(({ source }) => source);
  const absent = absentVoters(members, sources);
  if (absent.length === 0) return [];
  const names = absent.map(nameOf).join(", ");
  if (coversEveryWrite(members, sources)) {
    return [
      `No complete WAL from: ${names}. Every acknowledged write is also on a disk above, unless that is an older copy.`,
    ];
  }
  return [
    `No complete WAL from: ${names}. The last writes may have been acknowledged by these alone, and would be lost.`,
    "If one of their disks can still be read, or a backup is not listed above, add it with --from.",
  ];
}

export function describePlan(
  plan: Plan,
  state: State,
  strategy: CopyStrategy,
  { verified, corrupt, disputes }: SourceComparison,
): string {
  const { base, history, database } = state;
  const entries = history.end.index - base.index;
  const lines = [
    "What will be done:",
    `  A new cluster ${plan.newClusterId} begins with ${database === undefined ? "the whole WAL" : (database.name ?? database.path)}${database !== undefined && entries > 0 ? ` and the ${entriesText(entries)} after it` : ""}.`,
    `  Revisions continue at ${plan.revision}. All older ones are marked compacted, so API servers and ` +
      "watchers relist automatically.",
    "  Members of the old cluster cannot rejoin. Leases restart with their full TTL.",
  ];
  if (database !== undefined && !verified.has(database)) {
    const reason =
      corrupt.get(database) ?? disputes.at(0) ?? "no second source on this machine has all of its revisions";
    lines.push(`  Warning: this database is unverified: ${reason}.`);
  }
  for (const { name, dataDir, isInPlace } of plan.members) {
    lines.push(
      `  ${name}: ${dataDir}${isInPlace ? `; its old contents are kept as ${previousMemberName(plan)}` : ", to be copied to its machine"}`,
    );
  }
  if (strategy === CopyStrategy.Shared) {
    lines.push(
      "  There is not enough disk space for a copy for each: the directories to be copied share one file. Start none of them here.",
    );
  }
  if (strategy === CopyStrategy.InPlace) {
    lines.push(
      "  THERE IS NO DISK SPACE FOR A COPY: the database itself becomes the new one, and there is no way back to the old one.",
      "  To keep it, specify a directory on another disk with --to.",
    );
  }
  return `${lines.map(printableText).join("\n")}\n`;
}
