/** A member's space as plain JSON. Sizes are bytes. What the member does not report is absent. */
import { asBuffer } from "../../base/bytes.ts";
import { printableKey } from "../../base/printable-key.ts";
import { formatId } from "../../membership/member.ts";
import type { Rows, Shortage, UsageResponse } from "../../wire/gen/quoratepb/space.ts";
import { alarmsIn, type RaisedAlarm } from "./alarms.ts";
import type { KeyCounts } from "./count-keys.ts";
import { limitsReport } from "./prefix-quotas.ts";
import type { LimitsReport } from "./quota-types.ts";
import { type MemberSpace, numberOf, type SnapshotRevisions } from "./space.ts";

export interface RowsReport {
  readonly keys: number;
  readonly live: number;
  readonly history: number;
  readonly oldRevisions: number;
}

/** Upstream members report only `keys`. */
export interface PrefixReport extends Partial<RowsReport> {
  /** Printable. */
  readonly prefix: string;
  readonly prefixBase64: string;
  readonly keys: number;
  readonly isKey?: boolean;
  readonly bytesPerMinute?: number | undefined;
}

export interface KeyReport extends RowsReport {
  /** Printable. */
  readonly key: string;
  readonly keyBase64: string;
}

export interface SpaceReport extends Partial<RowsReport> {
  readonly endpoint: string;
  readonly memberId: string;
  readonly size: number;
  readonly free: number;
  readonly quota?: number | undefined;
  readonly volume?: number | undefined;
  readonly volumeFree?: number | undefined;
  /** Absent if there is none. */
  readonly alarms?: readonly RaisedAlarm[];
  readonly shortage?: Shortage | undefined;
  /** Absent without a limits file. */
  readonly limits?: LimitsReport | undefined;
  readonly bytesPerMinute?: number | undefined;
  readonly prefixes?: readonly PrefixReport[];
  readonly largestKeys?: readonly KeyReport[];
  readonly mostRevisedKeys?: readonly KeyReport[];
  readonly minutesUntilFull?: number | undefined;
  /** For upstream members: false if there may be more prefixes. */
  readonly isComplete?: boolean;
}

export function spaceReport({ endpoint, status, quotaBytes, usage, counts, summary }: MemberSpace): SpaceReport {
  const size = Number(status.dbSize);
  const alarms = alarmsIn(status);
  return {
    endpoint,
    memberId: formatId(status.header?.memberId ?? 0n),
    size,
    free: size - Number(status.dbSizeInUse),
    quota: quotaBytes === Infinity ? undefined : quotaBytes,
    ...(alarms.length === 0 ? {} : { alarms }),
    ...(usage === undefined ? {} : usageReport(usage)),
    minutesUntilFull: summary?.minutesLeft,
    ...(counts === undefined ? {} : countsReport(counts)),
  };
}

function usageReport(usage: UsageResponse): Partial<SpaceReport> {
  const isVolumeKnown = usage.volumeBytes > 0n;
  return {
    volume: isVolumeKnown ? Number(usage.volumeBytes) : undefined,
    volumeFree: isVolumeKnown ? Number(usage.volumeFreeBytes) : undefined,
    shortage: usage.shortage,
    limits: usage.limits && limitsReport(usage.limits),
    ...rowsReport(usage.total),
    bytesPerMinute: numberOf(usage.bytesPerMinute),
    prefixes: usage.prefixes.map(({ prefix, isKey, rows, bytesPerMinute }) => ({
      ...prefixNames(prefix),
      isKey,
      ...rowsReport(rows),
      bytesPerMinute: numberOf(bytesPerMinute),
    })),
    largestKeys: usage.largestKeys.map(keyReport),
    mostRevisedKeys: usage.mostRevisedKeys.map(keyReport),
  };
}

export type SnapshotReport = Omit<SpaceReport, "endpoint" | "memberId"> &
  Partial<SnapshotRevisions> & { readonly snapshot: string };

export function snapshotReport(space: MemberSpace): SnapshotReport {
  const { endpoint, memberId: _, ...sizes } = spaceReport(space);
  return { snapshot: endpoint, ...space.snapshot, ...sizes };
}

function countsReport({ keys, prefixes, isComplete }: KeyCounts): Partial<SpaceReport> {
  return { keys, prefixes: prefixes.map((one) => ({ ...prefixNames(one.prefix), keys: one.keys })), isComplete };
}

function keyReport({ key, rows }: UsageResponse["largestKeys"][number]): KeyReport {
  return { key: printableKey(key), keyBase64: asBuffer(key).toString("base64"), ...rowsReport(rows) };
}

function prefixNames(prefix: Uint8Array): Pick<PrefixReport, "prefix" | "prefixBase64"> {
  return { prefix: printableKey(prefix), prefixBase64: asBuffer(prefix).toString("base64") };
}

function rowsReport(rows: Rows | undefined): RowsReport {
  return {
    keys: Number(rows?.keys ?? 0n),
    live: Number(rows?.liveBytes ?? 0n),
    history: Number(rows?.historyBytes ?? 0n),
    oldRevisions: Number(rows?.historyRows ?? 0n),
  };
}
