/** The text output of `quorate space`: a one-sentence summary, a row for each member, then the largest prefixes and keys. */
import { percent } from "../../../tools/diagnosis/text.ts";
import { humanSize } from "../../../base/human-size.ts";
import { printableKey } from "../../../base/printable-key.ts";
import { printableText } from "../../../base/printable-text.ts";
import { describeUsage, describeMinutes } from "../../../server/usage/summary.ts";
import type { UsageResponse } from "../../../wire/gen/quoratepb/space.ts";
import { alarmsIn } from "../../../tools/diagnosis/alarms.ts";
import { bytesOfRows, type MemberSpace, numberOf } from "../../../tools/diagnosis/space.ts";
import type { KeyCounts } from "../../../tools/diagnosis/count-keys.ts";
import { columns } from "../columns.ts";
import { quotasText } from "./quotas-text.ts";

export const keyWidth = 60;
const compactionWarning =
  "  Consequence:    a compaction discards the history that undelete needs; run quorate backup save first\n";
const volumeWarning =
  "  Caution:        a defragmentation, or a backup to this volume, would fill it; never delete WAL or snapshot files\n";

/** @param members - not empty. */
export function spaceText(members: readonly MemberSpace[]): string {
  const reporter = members.find(({ usage }) => usage !== undefined) ?? members[0];
  const sentence = reporter.summary === undefined ? "" : describeUsage(reporter.summary);
  const parts = [sentence === "" ? "" : `${sentence}\n`, ...new Set(members.flatMap(({ status }) => alarms(status)))];
  const isLive = reporter.snapshot === undefined;
  const sizes = isLive ? [memberHeader, ...members.map(memberRow)] : snapshotRows(reporter);
  parts.push(...shortages(members), columns(sizes), ...quotasText(members));
  const source = members.length > 1 ? `Reported by ${reporter.endpoint}.\n` : "";
  if (reporter.usage !== undefined) parts.push(source + usageText(reporter.usage, isLive));
  else if (reporter.counts !== undefined) parts.push(source + countsText(reporter.counts, reporter.isProxy === true));
  return parts.filter((part) => part !== "").join("\n");
}

function alarms({ errors }: MemberSpace["status"]): string[] {
  return alarmsIn({ errors }).map(({ type }) => {
    const advice = type === "NOSPACE" ? "" : " Freeing space does not end it; run quorate doctor first.";
    return `The ${type} alarm is raised: writes are rejected.${advice}\n`;
  });
}

/** One paragraph for each cause, with the figures of the first member that reports it. */
function shortages(members: readonly MemberSpace[]): string[] {
  return members.flatMap((member) => {
    const shortage = member.usage?.shortage;
    if (shortage === undefined) return [];
    const affected = members.filter(({ usage }) => usage?.shortage?.cause === shortage.cause);
    if (affected[0] !== member) return [];
    return (
      `Writes that add data are rejected by ${affected.map(({ endpoint }) => endpoint).join(", ")}.\n` +
      `  Why:            ${shortage.reason}\n` +
      `  Until:          ${shortage.until}\n` +
      (shortage.command === ""
        ? volumeWarning
        : `  ${shortage.cause === "live-data" ? "After deleting: " : "To end it now:  "}${shortage.command}\n`) +
      (shortage.command.includes("compaction") ? compactionWarning : "")
    );
  });
}

const memberHeader = ["MEMBER", "FILE", "QUOTA", "LIVE", "HISTORY", "FREE", "VOLUME FREE", "GROWTH", "FULL IN"];
const unknown = "?";

function memberRow({ endpoint, status, quotaBytes, usage, summary }: MemberSpace): string[] {
  const size = Number(status.dbSize);
  const free = humanSize(size - Number(status.dbSizeInUse));
  const file = [endpoint, humanSize(size), quotaText(size, quotaBytes)];
  if (usage === undefined) return [...file, unknown, unknown, free, unknown, unknown, unknown];
  const volume = usage.volumeBytes === 0n ? unknown : humanSize(Number(usage.volumeFreeBytes));
  const growth = numberOf(usage.bytesPerMinute);
  const left = summary?.minutesLeft;
  return [
    ...file,
    humanSize(Number(usage.total?.liveBytes ?? 0n)),
    humanSize(Number(usage.total?.historyBytes ?? 0n)),
    free,
    volume,
    growthText(growth),
    left === undefined ? (growth === undefined ? unknown : "-") : describeMinutes(left),
  ];
}

function snapshotRows({ endpoint, status, usage, snapshot }: MemberSpace): string[][] {
  const { keys = 0n, liveBytes = 0n, historyBytes = 0n } = usage?.total ?? {};
  const sizes = [status.dbSize, liveBytes, historyBytes, status.dbSize - status.dbSizeInUse].map((bytes) =>
    humanSize(Number(bytes)),
  );
  return [
    ["SNAPSHOT", "DATABASE", "LIVE", "HISTORY", "FREE", "KEYS", "REVISION", "COMPACTED AT"],
    [printableText(endpoint), ...sizes, `${keys}`, `${snapshot?.revision}`, `${snapshot?.compactRevision || "-"}`],
  ];
}

function quotaText(size: number, quotaBytes: number | undefined): string {
  if (quotaBytes === undefined) return unknown;
  return quotaBytes === Infinity ? "none" : `${percent(size / quotaBytes)} of ${humanSize(quotaBytes)}`;
}

/** @param perMinute - undefined in the first seconds after a member starts. */
function growthText(perMinute: number | undefined): string {
  if (perMinute === undefined) return unknown;
  if (perMinute === 0) return "none";
  return `${perMinute < 0 ? "-" : ""}${humanSize(Math.abs(perMinute))}/min`;
}

function usageText({ total, prefixes, largestKeys, mostRevisedKeys }: UsageResponse, hasGrowth: boolean): string {
  const all = bytesOfRows(total);
  const tables = [
    columns([
      ["LARGEST PREFIXES", "SHARE", "LIVE", "HISTORY", "KEYS", ...(hasGrowth ? ["GROWTH"] : [])],
      ...prefixes.map(({ prefix, rows, bytesPerMinute }) => [
        prefix.length === 0 ? "(all keys)" : printableKey(prefix, keyWidth),
        percent(bytesOfRows(rows) / all),
        humanSize(Number(rows?.liveBytes ?? 0n)),
        humanSize(Number(rows?.historyBytes ?? 0n)),
        `${rows?.keys ?? 0n}`,
        ...(hasGrowth ? [growthText(numberOf(bytesPerMinute))] : []),
      ]),
    ]),
    columns([
      ["LARGEST KEYS", "SIZE"],
      ...largestKeys.map(({ key, rows }) => [printableKey(key, keyWidth), humanSize(Number(rows?.liveBytes ?? 0n))]),
    ]),
    columns([
      ["MOST OLD REVISIONS", "REVISIONS", "SIZE"],
      ...mostRevisedKeys.map(({ key, rows }) => [
        printableKey(key, keyWidth),
        `${rows?.historyRows ?? 0n}`,
        humanSize(Number(rows?.historyBytes ?? 0n)),
      ]),
    ]),
  ];
  return tables.filter((table) => table !== "").join("\n");
}

function countsText({ keys, prefixes, isComplete }: KeyCounts, isProxy: boolean): string {
  const server = isProxy
    ? "This endpoint is a gRPC proxy: the file size is any one member's. Pass a member's client URL for a usage breakdown."
    : "This member runs upstream etcd: it reports its file size but no usage breakdown.";
  const rows = prefixes.map((each) => [printableKey(each.prefix, keyWidth), `${each.keys}`, percent(each.keys / keys)]);
  return (
    `${server}\nIt has ${keys} keys${isComplete ? "" : "; not all of their prefixes were counted"}.\n\n` +
    columns([["PREFIX", "KEYS", "SHARE OF KEYS"], ...rows]) +
    (rows.length === 0 ? "" : "\n") +
    "These are key counts, not sizes. For bytes, history and the largest keys,\n" +
    "take a snapshot and run quorate space --snapshot FILE.\n"
  );
}
