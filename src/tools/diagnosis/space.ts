/** What one member says of its space: ours everything, Go's etcd the size of its file and how many keys there are. */
import { ClientError } from "../../client/client-error.ts";
import type { Client } from "../../client/tools/client.ts";
import { type Method, methods } from "../../client/methods.ts";
import { isContainer } from "../../mvcc/usage/main-prefix.ts";
import { type UsageSummary, summarizeUsage } from "../../mvcc/usage/summary.ts";
import { Code } from "../../wire/errors.ts";
import type { StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { type PrefixUsage, type Rows, UsageRequest, UsageResponse } from "../../wire/gen/quoratepb/space.ts";
import { countKeys, type KeyCounts } from "./count-keys.ts";

const usageMethod: Method<UsageRequest, UsageResponse> = {
  path: "/quoratepb.Space/Usage",
  request: UsageRequest,
  response: UsageResponse,
  repeatable: true,
};

export interface MemberSpace {
  readonly endpoint: string;
  readonly status: StatusResponse;
  /** Infinity without one; undefined when the member does not tell it (before 3.6). */
  readonly quotaBytes: number | undefined;
  /** Exactly one of the two is there. */
  readonly usage: UsageResponse | undefined;
  readonly counts: KeyCounts | undefined;
  readonly filling: UsageSummary | undefined;
}

export interface Question {
  readonly endpoint: string;
  /** Prefixes and keys to name. */
  readonly limit: number;
  readonly timeoutMs: number;
}

/** @throws {ClientError} by rejection. */
export async function askMember(
  client: Pick<Client, "call">,
  { endpoint, limit, timeoutMs }: Question,
): Promise<MemberSpace> {
  const status = await client.call(methods.status, {}, { timeoutMs });
  const told = Number(status.dbSizeQuota);
  const quotaBytes = told === 0 ? undefined : told < 0 ? Infinity : told;
  const known = { endpoint, status, quotaBytes };
  try {
    const usage = await client.call(usageMethod, { limit }, { timeoutMs, mayBeMissing: true });
    return { ...known, usage, counts: undefined, filling: fillingOfUsage(usage, leftBytes(status, quotaBytes, usage)) };
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== Code.Unimplemented) throw error;
    return { ...known, usage: undefined, counts: await countKeys(client, timeoutMs), filling: undefined };
  }
}

/** By the quota, and by the volume, where the file can only grow after its free pages are used up. */
function leftBytes({ dbSize, dbSizeInUse }: StatusResponse, quotaBytes = Infinity, usage: UsageResponse): number {
  const free = Number(dbSize - dbSizeInUse);
  const onVolume = usage.volumeBytes === 0n ? Infinity : Number(usage.volumeFreeBytes) + free;
  return Math.min(quotaBytes - Number(dbSizeInUse), onVolume);
}

function fillingOfUsage({ total, bytesPerMinute, prefixes, mainPrefix }: UsageResponse, left: number): UsageSummary {
  // Older members do not report the main prefix.
  const largest = mainPrefix ?? prefixes.find(({ prefix }) => !isContainer(prefix));
  return summarizeUsage({
    bytes: bytesOfRows(total),
    bytesPerMinute: numberOf(bytesPerMinute),
    leftBytes: left,
    largest: largest && {
      prefix: largest.prefix,
      bytes: bytesOfRows(largest.rows),
      bytesPerMinute: numberOf(largest.bytesPerMinute),
    },
  });
}

export function bytesOfRows(rows: Rows | undefined): number {
  return rows === undefined ? 0 : Number(rows.liveBytes + rows.historyBytes);
}

export function numberOf(value: PrefixUsage["bytesPerMinute"]): number | undefined {
  return value === undefined ? undefined : Number(value);
}
