/**
 * The answer for programs: an array with an object for each member. Sizes are bytes. What a member does not tell is left
 * out. Keys come twice: as the text of the tables, and whole in base64.
 */
import { asBuffer } from "../../../base/bytes.ts";
import { printableKey } from "../../../base/printable-key.ts";
import type { Rows, UsageResponse } from "../../../wire/gen/quoratepb/space.ts";
import { hex } from "../../shared/go-number.ts";
import { type MemberSpace, numberOf } from "./ask.ts";
import type { KeyCounts } from "./count-keys.ts";

export function spaceJson(members: readonly MemberSpace[]): string {
  return `${JSON.stringify(members.map(memberObject))}\n`;
}

function memberObject({ endpoint, status, quotaBytes, usage, counts, filling }: MemberSpace): object {
  const size = Number(status.dbSize);
  return {
    endpoint,
    memberId: hex(status.header?.memberId ?? 0n),
    size,
    free: size - Number(status.dbSizeInUse),
    quota: quotaBytes === Infinity ? undefined : quotaBytes,
    ...(usage === undefined ? {} : usageObject(usage)),
    minutesUntilFull: filling?.minutesLeft,
    ...(counts === undefined ? {} : countsObject(counts)),
  };
}

function usageObject(usage: UsageResponse): object {
  const isVolumeKnown = usage.volumeBytes > 0n;
  return {
    volume: isVolumeKnown ? Number(usage.volumeBytes) : undefined,
    volumeFree: isVolumeKnown ? Number(usage.volumeFreeBytes) : undefined,
    shortage: usage.shortage,
    ...rowsObject(usage.total),
    bytesPerMinute: numberOf(usage.bytesPerMinute),
    prefixes: usage.prefixes.map(({ prefix, isKey, rows, bytesPerMinute }) => ({
      ...nameObject("prefix", prefix),
      isKey,
      ...rowsObject(rows),
      bytesPerMinute: numberOf(bytesPerMinute),
    })),
    largestKeys: usage.largestKeys.map(({ key, rows }) => ({ ...nameObject("key", key), ...rowsObject(rows) })),
    mostRevisedKeys: usage.mostRevisedKeys.map(({ key, rows }) => ({ ...nameObject("key", key), ...rowsObject(rows) })),
  };
}

function countsObject({ keys, prefixes, isComplete }: KeyCounts): object {
  return {
    keys,
    prefixes: prefixes.map((one) => ({ ...nameObject("prefix", one.prefix), keys: one.keys })),
    isComplete,
  };
}

function rowsObject(rows: Rows | undefined): object {
  return {
    keys: Number(rows?.keys ?? 0n),
    live: Number(rows?.liveBytes ?? 0n),
    history: Number(rows?.historyBytes ?? 0n),
    oldRevisions: Number(rows?.historyRows ?? 0n),
  };
}

function nameObject(kind: "key" | "prefix", name: Uint8Array): Record<string, string> {
  return { [kind]: printableKey(name), [`${kind}Base64`]: asBuffer(name).toString("base64") };
}
