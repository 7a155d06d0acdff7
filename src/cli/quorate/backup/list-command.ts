/** `quorate backup list`: the snapshots and the restorable windows of a repository. */
import type { Backup, BackupMetadata } from "../../../backup/catalog.ts";
import { judgeBackup } from "../../../backup/judgement/evidence.ts";
import type { Judgement } from "../../../backup/judgement/judge.ts";
import { describePoint, formatTime, type Point } from "../../../backup/repository/repository.ts";
import { listAllSnapshots } from "../../../backup/repository/snapshots.ts";
import { relate } from "../../../backup/repository/lineage.ts";
import {
  describeLastWrite,
  describeTimeline,
  summarizeTimelines,
  type TimelineSummary,
} from "../../../backup/repository/timeline-summary.ts";
import { encryptionOf, isEncryptedName, type TimelineEncryption } from "../../../backup/repository/encryption.ts";
import type { Note } from "../../../backup/repository/keys.ts";
import { readVerification, type Verification } from "../../../backup/repository/verification.ts";
import { sampleWindows, scanWindows, type Windows } from "../../../backup/repository/windows.ts";
import type { ObjectStore } from "../../../backup/store/object-store.ts";
import { summaryRows } from "../../../base/backup-summary.ts";
import { humanSize } from "../../../base/human-size.ts";
import { printableText } from "../../../base/printable-text.ts";
import { readBackupStatus } from "../../../offline/restore/backup-status.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments } from "../../shared/failure.ts";
import { renderTable } from "../../shared/text-table.ts";
import { columns } from "../columns.ts";
import { namedCluster } from "./named-cluster.ts";
import { s3Flags, withRepository } from "./repository-flags.ts";

export const directoryFlag = {
  name: "dir",
  type: "string",
  initial: "",
  usage: "backup directory, or s3://bucket/prefix",
  completes: "directory",
} as const;

export const listCommand: Command = {
  name: "list",
  summary: "Lists the snapshots and the restorable windows of a repository, and how they were checked",
  description:
    "Begins with the newest good point, the verdict on the latest state, the lag behind the cluster if endpoints are given, and the last verification. " +
    "Shows each snapshot's verdict, when it passed its test restore, and whether it was compared with the member's peers. " +
    "Shows each timeline with its parent, its windows and its last write. In a long timeline, it checks the first " +
    "segments and those around the gaps that members have recorded; --scan lists all of them.",
  example: "quorate backup list --dir s3://backups/production",
  flags: [
    directoryFlag,
    { name: "scan", type: "bool", initial: false, usage: "list every segment, with one request for each thousand" },
    ...s3Flags,
  ],
  requiredFlags: ["dir"],
  formats: ["simple", "json", "table"],
  exitCodes: { 1: "The repository could not be read." },
  run: list,
};

interface ListedTimeline extends TimelineSummary, Windows {
  readonly verification: Verification;
  readonly encryption: TimelineEncryption;
  /** The newest timeline that replaced this one. */
  readonly supersededBy: string | undefined;
}

type ListedBackup = Backup & Pick<Judgement, "verdict" | "reason">;

async function list(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length > 0) throw badArguments("backup list takes no arguments");
  const format = flags.text("write-out");
  const disk = new NodeDisk(new ConsoleLogger(terminal.error, "backup/list-command.ts"));
  const { all, timelines, status } = await withRepository(flags.text("dir"), flags, { disk }, async ({ store }) => {
    const cluster = format === "json" ? undefined : await namedCluster(invocation);
    const [all, timelines] = [await listAllSnapshots(store), await readTimelines(store, flags.bool("scan"))];
    const isOwn = [...all, ...timelines.map(({ timeline }) => timeline)].some(
      (each) => each.clusterId === cluster?.clusterId,
    );
    const own = (isOwn ? cluster : undefined) ?? { clusterId: undefined, revision: undefined };
    return {
      all,
      timelines,
      status: await readBackupStatus(store, { ...own, nowMs: Date.now(), readsBack: false }),
    };
  });
  const judgements = new Map(status.snapshots.map(({ snapshot, judgement }) => [snapshot.key, judgement]));
  const backups = all.map((backup): ListedBackup => {
    const { verdict, reason } = judgements.get(backup.name) ?? judgeBackup(backup, all);
    return { ...backup, verdict, reason };
  });
  const { output } = terminal;
  if (format === "json") return output.write(`${JSON.stringify([...timelines.map(timelineJson), ...backups])}\n`);
  output.write(
    `${summaryRows(status)
      .map(([label, text]) => `${label}: ${printableText(text)}\n`)
      .join("")}\n`,
  );
  if (format === "table") {
    if (backups.length > 0 || timelines.length === 0) output.write(renderTable(headings, backups.map(tableRow)));
    if (timelines.length > 0)
      output.write(
        renderTable(["timeline", "cluster", "from", "to", "bases", "test restore"], timelines.flatMap(windowRows)),
      );
  } else {
    if (backups.length > 0)
      output.write(columns([headings.map((name) => name.toUpperCase()), ...backups.map(tableRow)], headings.length));
    for (const timeline of timelines) output.write(timelineText(timeline));
  }
}

async function readTimelines(store: ObjectStore, isScan: boolean): Promise<ListedTimeline[]> {
  const { summaries } = await summarizeTimelines(store);
  const listed: ListedTimeline[] = [];
  for (const summary of summaries) {
    const { id } = summary.timeline;
    const later = summaries.map(({ timeline }) => timeline).filter((timeline) => timeline.id > id);
    listed.push({
      ...summary,
      ...(await (isScan ? scanWindows : sampleWindows)(store, summary)),
      encryption: await encryptionOf(store, summary, isScan),
      verification: await readVerification(store, id),
      supersededBy: later.findLast((timeline) => relate(timeline, summary, summaries) === "superseded")?.id,
    });
  }
  return listed;
}

/** A test restore alone does not verify a snapshot, so the comparison has its own column. */
const headings = ["name", "revision", "size", "encrypted", "test restore", "compared with peers", "verdict"];

function tableRow({ name, facts, verdict }: ListedBackup): string[] {
  const recorded = facts === undefined ? ["", ""] : [String(facts.revision), humanSize(facts.size)];
  const checks = [facts?.verifiedAt ?? "never", comparisonText(facts), verdict];
  return [name, ...recorded, String(isEncryptedName(name)), ...checks].map((cell) => printableText(cell));
}

function comparisonText(facts: BackupMetadata | undefined): string {
  if (facts === undefined) return "no";
  if (facts.disputed === true) return "DISPUTED";
  if (facts.uncompared !== true) return facts.peerUrls?.length === 1 ? "no peers" : "yes";
  return facts.comparedRevision === undefined ? "no" : `up to revision ${facts.comparedRevision}`;
}

function verifiedText({ attemptedMs, succeededMs }: Verification): string {
  if (attemptedMs > succeededMs) return `FAILED at ${formatTime(attemptedMs)}`;
  return succeededMs === 0 ? "never" : formatTime(succeededMs);
}

function windowRows({ timeline: { id, clusterId }, windows, verification, bases: all }: ListedTimeline): string[][] {
  const dispute = all.at(-1)?.isDisputed === true ? " (DISPUTED)" : "";
  const ranges = windows.map(({ from, to, bases }) => [describePoint(from), describePoint(to), String(bases.length)]);
  return (ranges.length === 0 ? [["", "", "0"]] : ranges).map((range) => [
    id,
    clusterId,
    ...range,
    verifiedText(verification) + dispute,
  ]);
}

function timelineText(listed: ListedTimeline): string {
  const { timeline, windows, isComplete, verification, supersededBy } = listed;
  const encrypted = { none: "", mixed: ", partly in plain text", bases: ", encrypted bases", all: ", encrypted" }[
    listed.encryption
  ];
  const ranges = windows.map(({ from, to, bases }) => {
    return `  restorable from ${describePoint(from)} to ${describePoint(to)} (${bases.length} base(s)${encrypted})\n`;
  });
  const body = ranges.join("  gap: changes are missing\n") || "  not restorable: it has no base\n";
  const lines = [
    `test restore: ${verifiedText(verification)}`,
    ...listed.notes.flatMap(noteText),
    ...listed.bases.flatMap((base) => (base.isDisputed === true ? `DISPUTED: the base at ${describePoint(base)}` : [])),
    `last write: ${describeLastWrite(listed)}`,
    ...(supersededBy === undefined ? [] : [`superseded by ${supersededBy}`]),
    ...(isComplete ? [] : ["only recorded gaps are shown; --scan looks for others"]),
  ];
  return `Timeline ${describeTimeline(timeline)}\n${body}${lines.map((line) => `  ${line}\n`).join("")}`;
}

function noteText(note: Note): string[] {
  if (note.kind === "gap") return [`found missing or corrupt: entries ${note.first} to ${note.index}`];
  if (note.kind === "damaged") return [`found corrupt: the base at index ${note.index}`];
  return note.kind === "mismatch" ? [`MISMATCH after the base at index ${note.index}; see quorate backup verify`] : [];
}

/** `time` is empty for a snapshot file, which records none. */
export function pointJson({ index, revision, timeMs }: Point): { index: number; revision: number; time: string } {
  return { index, revision, time: Number.isNaN(timeMs) ? "" : formatTime(timeMs) };
}

function timelineJson(listed: ListedTimeline): object {
  const { timeline, windows, isComplete, verification, last, supersededBy = null } = listed;
  const { id, clusterId, createdAt, parent } = timeline;
  const time = (ms: number): string | null => (ms === 0 ? null : formatTime(ms));
  return {
    name: `timelines/${id}`,
    timeline: id,
    clusterId,
    createdAt,
    parent,
    supersededBy,
    last: pointJson(last),
    scanned: isComplete,
    windows: windows.map(({ from, to, bases }) => ({
      from: pointJson(from),
      to: pointJson(to),
      bases: bases.map((base) => ({
        ...pointJson(base),
        key: base.key,
        size: base.size,
        ...(base.isDisputed === true && { disputed: true }),
      })),
    })),
    verification: { attemptedAt: time(verification.attemptedMs), succeededAt: time(verification.succeededMs) },
  };
}
