/** Adds up the members' traffic by prefix and minute. */
import type { HeatMinute, Totals } from "../../wire/gen/quoratepb/statistics.ts";
import { keyPrefixOf } from "./text.ts";
import type { KeyPrefix, PrefixHeatMap } from "./types.ts";

const minuteMs = 60_000;
const minutesMax = 60;
const rowsMax = 40;

interface Row {
  readonly prefix: KeyPrefix | undefined;
  readonly requests: number[];
  readonly bytes: number[];
}

/** @param reported - the minutes of all members, in any order. */
export function mergeHeat(reported: readonly HeatMinute[]): PrefixHeatMap {
  if (reported.length === 0) return { minutes: [], rows: [] };
  const starts = reported.map(({ start }) => start);
  const last = Math.max(...starts);
  const first = Math.max(Math.min(...starts), last - (minutesMax - 1) * minuteMs);
  const minutes = Array.from({ length: Math.round((last - first) / minuteMs) + 1 }, (_, at) => first + at * minuteMs);
  const emptyRow = (prefix?: KeyPrefix): Row => ({
    prefix,
    requests: minutes.map(() => 0),
    bytes: minutes.map(() => 0),
  });
  const rest = emptyRow();
  const rows = new Map<string, Row>();
  for (const { start, total, prefixes } of reported) {
    if (start < first) continue;
    const column = Math.round((start - first) / minuteMs);
    add(rest, column, total);
    for (const row of prefixes) {
      const prefix = keyPrefixOf(row.prefix);
      if (prefix === undefined) continue;
      if (!rows.has(prefix.base64)) rows.set(prefix.base64, emptyRow(prefix));
      add(rows.get(prefix.base64)!, column, row.totals);
    }
  }
  const weighed = [...rows.values()].map((row) => ({ row, weight: weightOf(row) }));
  const top = weighed
    .sort((one, other) => other.weight - one.weight)
    .slice(0, rowsMax)
    .map(({ row }) => row);
  for (const column of minutes.keys()) {
    rest.requests[column] -= sum(top.map(({ requests }) => requests[column]));
    rest.bytes[column] -= sum(top.map(({ bytes }) => bytes[column]));
  }
  return { minutes, rows: sum(rest.requests) + sum(rest.bytes) > 0 ? [...top, rest] : top };
}

export function weightOf({ requests, bytes }: PrefixHeatMap["rows"][number]): number {
  return sum(requests) + sum(bytes) / 1024;
}

function add(row: Row, column: number, totals: Totals | undefined): void {
  if (totals === undefined) return;
  row.requests[column] += totals.requests;
  row.bytes[column] += totals.receivedBytes + totals.sentBytes;
}

function sum(values: readonly number[]): number {
  return values.reduce((total, value) => total + value, 0);
}
