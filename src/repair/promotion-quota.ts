/**
 * Whether a learner's quota allows its automatic promotion. A voter near its quota causes a compaction, and at its quota
 * the NOSPACE alarm, which stops all writes. A learner with the cluster's own quota adds no such risk.
 */
import { humanSize } from "../base/human-size.ts";
import { reserveOf } from "../server/apply/quota.ts";
import { shares } from "../server/space/member-space.ts";

/** The default of `--max-request-bytes`. */
const requestBytes = 1.5 * 2 ** 20;
/** The alarm stops writes before a database grows to this multiple of its quota. */
const overshootMax = 1.5;

export interface LearnerSpace {
  readonly sizeBytes: number;
  /** Infinity if the quota is disabled. */
  readonly quotaBytes: number;
  /** Undefined if it is unknown. */
  readonly reserveBytes?: number;
  readonly hasSpaceAlarm: boolean;
}

/** The upper median of the known quotas, which is the majority's quota if there is one. */
export function commonQuota(quotas: readonly (number | undefined)[]): number | undefined {
  const known = quotas.filter((quota) => quota !== undefined).sort((a, b) => a - b);
  return known.at(Math.floor(known.length / 2));
}

/**
 * @param clusterQuota - called only if the learner is near its quota.
 * @returns why the learner must not be promoted, if so.
 */
export async function quotaObjection(
  { sizeBytes, quotaBytes, reserveBytes = reserveOf(quotaBytes, 0, requestBytes), hasSpaceAlarm }: LearnerSpace,
  clusterQuota: () => Promise<number | undefined>,
): Promise<string | undefined> {
  if (sizeBytes < shares.compact * (quotaBytes - reserveBytes)) return undefined;
  // If no voter reports its quota, the size of the database gives a lower bound.
  if (quotaBytes >= ((await clusterQuota()) ?? sizeBytes / (hasSpaceAlarm ? overshootMax : 1))) return undefined;
  return `its quota of ${humanSize(quotaBytes)} is too small for the database of ${humanSize(sizeBytes)}`;
}

/** For a member that was promoted. Small differences are ignored, because a reported limit also depends on the reserve. */
export function quotaWarning(own: number | undefined, common: number | undefined): string | undefined {
  if (own === undefined || common === undefined || own >= shares.compact * common) return undefined;
  return `its quota of ${humanSize(own)} is lower than most voters', and all writes stop when the database reaches it`;
}

/** Reads the quota from the body of `/metrics`, which has it in every version of etcd and needs no user. */
export function quotaInMetrics(body: Uint8Array): number | undefined {
  return reportedQuota(Number(/^etcd_server_quota_backend_bytes (\S+)$/m.exec(Buffer.from(body).toString())?.[1]));
}

/** A negative quota is disabled. etcd 3.5 reports 0 in its status. */
export function reportedQuota(bytes: number): number | undefined {
  return bytes < 0 ? Infinity : bytes || undefined;
}
