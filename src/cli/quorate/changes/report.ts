/** Prints a list of changes one at a time, as text or JSON. `revert` prints its plan with the same rows. */
import { formatTime } from "../../../backup/repository/repository.ts";
import { counted } from "../../../base/counted.ts";
import type { ChangeGroup, ChangeSet } from "../../../tools/changes/change-set.ts";
import type { Change } from "../../../tools/changes/key-change.ts";
import type { Write } from "../../../tools/changes/key-writes.ts";
import type { Window } from "../../../tools/changes/window.ts";
import { keyBytes } from "../../../tools/history/scope.ts";
import { diffValues, formatDiff } from "../../../tools/kubernetes/diff.ts";
import { jsonText } from "../../../tools/kubernetes/json.ts";
import type { ViewOptions } from "../../../tools/kubernetes/view.ts";
import type { KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import type { Sink } from "../../shared/terminal.ts";
import { keyFields, shownKey } from "../get/value-flags.ts";

export interface Listing {
  readonly changes: ChangeSet;
  readonly window: Window;
  readonly hasBackup: boolean;
  /** Why the list may be incomplete, apart from its gaps. */
  readonly doubts: readonly string[];
}

const managerColumnsMax = 30;

/** Aligns the rows of changes. The column of times is left out if none is known. */
export class ChangeTable {
  readonly #widths: readonly [action: number, time: number, revision: number, manager: number];

  constructor(changes: Iterable<Change>, actionWidth = "changed-back".length) {
    let [time, revision, manager] = [0, "REVISION".length, "MANAGER".length];
    for (const change of changes) {
      if (change.timeMs !== undefined) time = timeText(change.timeMs).length;
      revision = Math.max(revision, String(change.revision ?? "").length);
      manager = Math.max(manager, Math.min(managersText(change).length, managerColumnsMax));
    }
    this.#widths = [actionWidth, time, revision, manager];
  }

  header(action: string): string {
    return this.line([action, "TIME", "REVISION", "MANAGER"], "KEY");
  }

  row(action: string, change: Change, { indent = "", note = "" } = {}): string {
    const { key, timeMs, revision, writeCount, isInGap } = change;
    const notes = [writeCount > 1 && !isInGap ? counted(writeCount, "write") : "", note].filter((it) => it !== "");
    const cells = [action, timeText(timeMs), String(revision ?? "unknown"), managersText(change)];
    return this.line(cells, indent + shownKey(keyBytes(key)) + (notes.length > 0 ? ` (${notes.join("; ")})` : ""));
  }

  line(cells: readonly string[], last: string): string {
    const padded = this.#widths.flatMap((width, at) => (width === 0 ? [] : (cells.at(at) ?? "").padEnd(width)));
    return `${[...padded, last].join("  ")}\n`;
  }
}

/** @param diffs - undefined prints none. */
export function printText(output: Sink, listing: Listing, diffs: ViewOptions | undefined): void {
  const { changes, window } = listing;
  const table = new ChangeTable(changes.groups().flatMap(membersOf));
  if (changes.groupCount > 0) output.write(table.header("CHANGE"));
  for (const group of changes.groups()) {
    if (group.owner !== undefined)
      output.write(table.line(["owner"], `${shown(group.owner.kind)} ${shown(group.owner.name)}`));
    for (const change of membersOf(group)) {
      output.write(table.row(change.type, change, { indent: change === group.change ? "" : "  " }));
      for (const write of diffs === undefined ? [] : changes.writes(change)) {
        if (change.writeCount > 1) output.write(`    ${writeText(write)}\n`);
        output.write(indentedDiff(write.before?.kv, write.after?.kv, diffs));
      }
    }
  }
  const counts = Object.entries(changes.counts).map(([type, count]) => `${count.toLocaleString("en-US")} ${type}`);
  const lines = [
    `From revision ${window.since} to ${window.until}: ${counts.length === 0 ? "no changes" : counts.sort(byType).join(", ")}.`,
    ...hiddenLines(changes, "; --all lists them"),
    ...gapLines(listing),
  ];
  output.write(`${changes.groupCount > 0 ? "\n" : ""}${lines.join("\n")}\n`);
}

const byType = (a: string, b: string): number => a.split(" ")[1].localeCompare(b.split(" ")[1], "en");

export function printJson(output: Sink, listing: Listing, diffs: ViewOptions | undefined): void {
  const { changes } = listing;
  const open = (fields: object, list: string): string => `${jsonText(fields).slice(0, -1)},"${list}":[`;
  output.write(open({ ...listingFields(listing), counts: changes.counts }, "changes"));
  let separator = "";
  for (const group of changes.groups()) {
    const topOwner = group.owner ?? group.change?.object;
    for (const change of membersOf(group)) {
      output.write(
        separator + open({ ...changeFields(change), ...(change !== group.change && { topOwner }) }, "writes"),
      );
      separator = "";
      for (const { revision = null, timeMs, manager = null, before, after } of changes.writes(change)) {
        const diff = diffs && formatDiff(diffValues(before?.kv, after?.kv, diffs));
        output.write(separator + jsonText({ revision, time: timeField(timeMs), manager, diff }));
        separator = ",";
      }
      output.write("]}");
      separator = ",";
    }
  }
  output.write("]}\n");
}

export function listingFields({ changes: { gaps, hidden, unattributedKeys }, window, doubts }: Listing): object {
  const ranges = gaps.map(({ after, until }) => ({ from: after + 1n, to: until }));
  return { since: window.since, until: window.until, gaps: ranges, doubts, hidden, unattributedKeys };
}

/** What cannot be known is null. */
export function changeFields({ key, type, revision, timeMs, managers, isInGap, object }: Change): object {
  const when = { revision: revision ?? null, time: timeField(timeMs) };
  return { ...keyFields(keyBytes(key)), type, ...when, managers, isInGap, ...object };
}

export function hiddenLines({ hidden, unattributedKeys }: ChangeSet, advice: string): string[] {
  const parts = (
    [
      [hidden.leases, "of Leases"],
      [hidden.events, "of Events"],
      [hidden.status, "of status alone"],
      [hidden.unchanged, "of the same content"],
    ] as const
  ).flatMap(([count, what]) => (count === 0 ? [] : `${counted(count, "write")} ${what}`));
  const unattributed = `Not selected: ${counted(unattributedKeys, "key")} written by an unknown manager; omit --manager to see all.`;
  return [
    ...(parts.length === 0 ? [] : [`Hidden: ${parts.join(", ")}${advice}.`]),
    ...(unattributedKeys > 0 ? [unattributed] : []),
  ];
}

export function gapLines({ changes, window, hasBackup, doubts }: Listing): string[] {
  const gaps = changes.gaps.map(({ after, until, isCompared }) => {
    const range = after + 1n === until ? `revision ${until} is` : `revisions ${after + 1n} to ${until} are`;
    const cause = hasBackup ? "not in the backup" : "compacted, and need --from";
    const effect = isCompared
      ? "Only the difference between the two sides is known."
      : `Those writes are not listed${after === window.since && until < window.until ? `; the list begins after revision ${until}` : ""}.`;
    return `Gap: ${range} ${cause}. ${effect}`;
  });
  return [...gaps, ...doubts.map((doubt) => `May be incomplete: ${doubt}`)];
}

export function indentedDiff(before: KeyValue | undefined, after: KeyValue | undefined, options?: ViewOptions): string {
  const lease =
    before && after && before.lease !== after.lease
      ? `lease ${before.lease.toString(16)} -> ${after.lease.toString(16)}\n`
      : "";
  const text = lease + formatDiff(diffValues(before, after, options));
  return text
    .split("\n")
    .slice(0, -1)
    .map((line) => `    ${line}\n`)
    .join("");
}

function membersOf({ change, dependents }: ChangeGroup): readonly Change[] {
  return change === undefined ? dependents : [change, ...dependents];
}

function writeText({ revision, timeMs, manager, isInGap }: Write): string {
  const when = isInGap ? "in a gap" : `revision ${revision}${timeMs === undefined ? "" : ` at ${timeText(timeMs)}`}`;
  return `${when}, manager ${managersText({ managers: [manager ?? null] })}:`;
}

function managersText({ managers }: Pick<Change, "managers">): string {
  return managers.map((manager) => (manager === null ? "unknown" : shown(manager))).join(",");
}

const shown = (text: string): string => shownKey(Buffer.from(text));
const timeField = (timeMs: number | undefined): string | null => (timeMs === undefined ? null : formatTime(timeMs));
const timeText = (timeMs: number | undefined): string => timeField(timeMs) ?? "unknown";
