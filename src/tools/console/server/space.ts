/** A member's space for the treemap. The member reports nested prefixes; a treemap needs disjoint parts. */
import { limitsReport } from "../../diagnosis/prefix-quotas.ts";
import { type MemberSpace, numberOf } from "../../diagnosis/space.ts";
import { describeMinutes } from "../../../server/usage/summary.ts";
import type { KeyUsage, Rows } from "../../../wire/gen/quoratepb/space.ts";
import type { Space, SpacePart, SpaceUsage } from "../api.ts";
import { nameOf, toByteString } from "./byte-string.ts";

const keysShown = 10;

export function spaceOf({ endpoint, snapshot, status, quotaBytes, usage, counts, summary }: MemberSpace): Space {
  const total = usage === undefined ? countOnly(counts?.keys ?? 0) : usageOf(usage.total);
  const prefixes =
    usage?.prefixes.map(({ prefix, isKey, rows, bytesPerMinute }) => ({
      ...partOf(prefix, usageOf(rows)),
      isKey,
      bytesPerMinute: numberOf(bytesPerMinute),
    })) ??
    counts?.prefixes.map(({ prefix, keys }) => partOf(prefix, countOnly(keys))) ??
    [];
  return {
    endpoint,
    snapshot,
    fileBytes: Number(status.dbSize),
    freeBytes: Number(status.dbSize - status.dbSizeInUse),
    quotaBytes: quotaBytes === Infinity ? undefined : quotaBytes,
    volumeFreeBytes: usage === undefined || usage.volumeBytes === 0n ? undefined : Number(usage.volumeFreeBytes),
    hasSizes: usage !== undefined,
    total,
    bytesPerMinute: numberOf(usage?.bytesPerMinute),
    timeUntilFull: summary?.minutesLeft === undefined ? undefined : describeMinutes(summary.minutesLeft),
    shortage: usage?.shortage,
    limits: usage?.limits && limitsReport(usage.limits),
    parts: disjointParts(total, prefixes),
    largestKeys: usage?.largestKeys.slice(0, keysShown).map(keyOf) ?? [],
    mostRevisedKeys: usage?.mostRevisedKeys.slice(0, keysShown).map(keyOf) ?? [],
  };
}

/** Subtracts each prefix from the longest prefix that contains it, or else from `total`. */
export function disjointParts(total: SpaceUsage, prefixes: readonly SpacePart[]): SpacePart[] {
  const idOf = (part: SpacePart): string => part.name?.id ?? "";
  const nested = [
    ...prefixes
      .filter((part) => idOf(part) !== "")
      .sort((a, b) => idOf(b).length - idOf(a).length || Number(b.isKey) - Number(a.isKey)),
    { ...total, name: undefined, isKey: false, isRemainder: true, bytesPerMinute: undefined },
  ];
  const parts = [...nested];
  for (const [at, child] of nested.entries()) {
    const parent = nested.findIndex((part, index) => index > at && !part.isKey && idOf(child).startsWith(idOf(part)));
    if (parent >= 0) parts[parent] = subtract(parts[parent], child);
  }
  const bytesOf = (part: SpacePart): number => part.liveBytes + part.historyBytes;
  return parts
    .filter((part) => part.keys > 0 || bytesOf(part) > 0)
    .sort((a, b) => bytesOf(b) - bytesOf(a) || b.keys - a.keys);
}

/** The figures are collected while writes continue, so a child may exceed its parent. */
function subtract(parent: SpacePart, child: SpacePart): SpacePart {
  const [growth, childGrowth] = [parent.bytesPerMinute, child.bytesPerMinute];
  return {
    ...parent,
    isRemainder: true,
    keys: Math.max(0, parent.keys - child.keys),
    liveBytes: Math.max(0, parent.liveBytes - child.liveBytes),
    historyBytes: Math.max(0, parent.historyBytes - child.historyBytes),
    bytesPerMinute: growth === undefined || childGrowth === undefined ? undefined : growth - childGrowth,
  };
}

function partOf(prefix: Uint8Array, usage: SpaceUsage): SpacePart {
  return { ...usage, name: nameOf(toByteString(prefix)), isKey: false, isRemainder: false, bytesPerMinute: undefined };
}

function keyOf({ key, rows }: KeyUsage): Space["mostRevisedKeys"][number] {
  return { ...usageOf(rows), name: nameOf(toByteString(key)), oldRevisions: Number(rows?.historyRows ?? 0) };
}

function usageOf(rows: Rows | undefined): SpaceUsage {
  const { keys = 0, liveBytes = 0, historyBytes = 0 } = rows ?? {};
  return { keys: Number(keys), liveBytes: Number(liveBytes), historyBytes: Number(historyBytes) };
}

function countOnly(keys: number): SpaceUsage {
  return { keys, liveBytes: 0, historyBytes: 0 };
}
