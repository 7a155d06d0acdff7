/** `quorate backup list`: the snapshots and the restorable windows of a repository. */
import type { Backup } from "../../../backup/catalog.ts";
import { describePoint, formatTime, type Point } from "../../../backup/repository/repository.ts";
import { listSnapshots } from "../../../backup/repository/snapshots.ts";
import { listStartedTimelines, type Timeline } from "../../../backup/repository/timeline.ts";
import { readVerification, type Verification } from "../../../backup/repository/verification.ts";
import { listWindows, type RestorableWindow } from "../../../backup/repository/windows.ts";
import type { ObjectStore } from "../../../backup/store/object-store.ts";
import { humanSize } from "../../../base/human-size.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import { renderTable } from "../../shared/text-table.ts";
import { s3Flags, withRepository } from "./repository-flags.ts";

export const directoryFlag = {
  name: "dir",
  type: "string",
  initial: "",
  usage: "backup directory, or s3://bucket/prefix",
} as const;

export const listCommand: Command = {
  name: "list",
  summary: "Lists the snapshots and the restorable windows of a repository, and when they were verified",
  flags: [directoryFlag, ...s3Flags],
  requiredFlags: ["dir"],
  run: list,
};

interface ListedTimeline {
  readonly timeline: Timeline;
  readonly windows: readonly RestorableWindow[];
  readonly verification: Verification;
}

async function list({ flags, terminal }: Invocation): Promise<void> {
  const format = flags.text("write-out");
  if (!["simple", "table", "json"].includes(format))
    throw new CommandFailure(ExitCode.BadFeature, `${format} not supported as output format`);
  const disk = new NodeDisk(new ConsoleLogger(terminal.error, "backup/list-command.ts"));
  const [backups, timelines] = await withRepository(
    flags.text("dir"),
    flags,
    { disk },
    async ({ store }) => [await listSnapshots(store), await readTimelines(store)] as const,
  );
  const { output } = terminal;
  if (format === "json") output.write(`${JSON.stringify([...timelines.map(timelineJson), ...backups])}\n`);
  else if (format === "table") {
    if (backups.length > 0 || timelines.length === 0)
      output.write(renderTable(["name", "revision", "size", "encrypted", "verified"], backups.map(rowOf)));
    if (timelines.length > 0)
      output.write(
        renderTable(["timeline", "cluster", "from", "to", "bases", "verified"], timelines.flatMap(windowRows)),
      );
  } else {
    for (const backup of backups) output.write(`${rowOf(backup).join(", ")}\n`);
    for (const timeline of timelines) output.write(timelineText(timeline));
  }
}

async function readTimelines(store: ObjectStore): Promise<ListedTimeline[]> {
  const windows = await listWindows(store);
  const listed: ListedTimeline[] = [];
  for (const timeline of await listStartedTimelines(store)) {
    const own = windows.filter((window) => window.timeline === timeline.id);
    listed.push({ timeline, windows: own, verification: await readVerification(store, timeline.id) });
  }
  return listed;
}

function rowOf({ name, facts }: Backup): string[] {
  if (facts === undefined) return [name, "", "", String(name.endsWith(".age")), "never"];
  const { revision, size, recipients, verifiedAt } = facts;
  return [name, String(revision), humanSize(size), String(recipients.length > 0), verifiedAt];
}

function verifiedText({ attemptedMs, succeededMs }: Verification): string {
  if (attemptedMs > succeededMs) return `FAILED at ${formatTime(attemptedMs)}`;
  return succeededMs === 0 ? "never" : formatTime(succeededMs);
}

function windowRows({ timeline: { id, clusterId }, windows, verification }: ListedTimeline): string[][] {
  const ranges = windows.map(({ from, to, bases }) => [describePoint(from), describePoint(to), String(bases.length)]);
  return (ranges.length === 0 ? [["", "", "0"]] : ranges).map((range) => [
    id,
    clusterId,
    ...range,
    verifiedText(verification),
  ]);
}

function timelineText({ timeline: { id, clusterId, parent }, windows, verification }: ListedTimeline): string {
  const origin =
    parent === null
      ? ""
      : `, ${parent.reason === "restore" ? "restored from" : "after a gap in"} ${parent.timeline} at revision ${parent.revision}`;
  const ranges = windows.map(({ from, to, bases }) => {
    const encrypted = bases.some(({ isEncrypted }) => isEncrypted) ? ", encrypted" : "";
    return `  restorable from ${describePoint(from)} to ${describePoint(to)} (${bases.length} base(s)${encrypted})\n`;
  });
  const body = ranges.join("  gap: changes are missing\n") || "  not restorable: it has no base\n";
  return `Timeline ${id} of cluster ${clusterId}${origin}\n${body}  verified: ${verifiedText(verification)}\n`;
}

export function pointJson({ index, revision, timeMs }: Point): { index: number; revision: number; time: string } {
  return { index, revision, time: formatTime(timeMs) };
}

function timelineJson({ timeline: { id, ...rest }, windows, verification }: ListedTimeline): object {
  const time = (ms: number): string | null => (ms === 0 ? null : formatTime(ms));
  return {
    name: `timelines/${id}`,
    timeline: id,
    ...rest,
    windows: windows.map(({ from, to, bases }) => ({
      from: pointJson(from),
      to: pointJson(to),
      bases: bases.map((base) => ({ ...pointJson(base), key: base.key, size: base.size })),
    })),
    verification: { attemptedAt: time(verification.attemptedMs), succeededAt: time(verification.succeededMs) },
  };
}
