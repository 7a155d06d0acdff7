/**
 * Reads one member's space usage. quorate reports it in detail; upstream etcd provides only the file size and key
 * counts.
 */
import { ClientError } from "../../client/client-error.ts";
import type { Client } from "../../client/tools/client.ts";
import { type Method, methods } from "../../client/methods.ts";
import { type UsageSummary, summarizeUsage } from "../../server/usage/summary.ts";
import { Code } from "../../wire/errors.ts";
import type { StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { type PrefixUsage, type Rows, UsageRequest, UsageResponse } from "../../wire/gen/quoratepb/space.ts";
import { countKeys, type KeyCounts } from "./count-keys.ts";
import { listsProxies } from "./proxy.ts";

const usageMethod: Method<UsageRequest, UsageResponse> = {
  path: "/quoratepb.Space/Usage",
  request: UsageRequest,
  response: UsageResponse,
  repeatable: true,
};

export interface MemberSpace {
  readonly endpoint: string;
  readonly status: StatusResponse;
  /** Infinity if there is no quota; undefined if the member does not report it (before 3.6). */
  readonly quotaBytes: number | undefined;
  /** Whether the endpoint is a gRPC proxy. The status is then any member's. */
  readonly isProxy?: boolean;
  /** Set for a snapshot file. `endpoint` is then its path, and `status` has only the sizes. */
  readonly snapshot?: SnapshotRevisions;
  /** Exactly one of `usage` and `counts` is set. */
  readonly usage: UsageResponse | undefined;
  readonly counts: KeyCounts | undefined;
  readonly summary: UsageSummary | undefined;
}

export interface SnapshotRevisions {
  readonly revision: number;
  /** 0 if there was no compaction. */
  readonly compactRevision: number;
}

export interface SpaceQuery {
  readonly endpoint: string;
  /** The maximum number of prefixes and keys to report. */
  readonly limit: number;
  readonly timeoutMs: number;
}

/** @throws {ClientError} */
export async function readMemberSpace(
  client: Pick<Client, "call">,
  { endpoint, limit, timeoutMs }: SpaceQuery,
): Promise<MemberSpace> {
  const status = await client.call(methods.status, {}, { timeoutMs });
  const reportedQuota = Number(status.dbSizeQuota);
  const quotaBytes = reportedQuota === 0 ? undefined : reportedQuota < 0 ? Infinity : reportedQuota;
  const common = { endpoint, status, quotaBytes };
  try {
    const usage = await client.call(usageMethod, { limit }, { timeoutMs, mayBeMissing: true });
    return {
      ...common,
      usage,
      counts: undefined,
      summary: summarize(usage, Number(status.dbSizeInUse), remainingBytes(status, quotaBytes, usage)),
    };
  } catch (error) {
    if (!(error instanceof ClientError) || error.code !== Code.Unimplemented) throw error;
    const list = await client.call(methods.memberList, { linearizable: false }, { timeoutMs }).catch(() => undefined);
    const isProxy = listsProxies(list?.members ?? []);
    return { ...common, isProxy, usage: undefined, counts: await countKeys(client, timeoutMs), summary: undefined };
  }
}

/** The space left for ordinary writes and on the volume, whichever is less. Free pages are reused before the file grows. */
function remainingBytes({ dbSize, dbSizeInUse }: StatusResponse, quotaBytes = Infinity, usage: UsageResponse): number {
  const free = Number(dbSize - dbSizeInUse);
  const onVolume = usage.volumeBytes === 0n ? Infinity : Number(usage.volumeFreeBytes) + free;
  return Math.min(Number(usage.ordinaryWriteLimit ?? quotaBytes) - Number(dbSizeInUse), onVolume);
}

export function summarize(
  { total, bytesPerMinute, mainPrefix: largest }: UsageResponse,
  usedBytes: number,
  remaining: number,
): UsageSummary {
  return summarizeUsage({
    bytes: bytesOfRows(total),
    bytesPerMinute: numberOf(bytesPerMinute),
    usedBytes,
    remainingBytes: remaining,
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
