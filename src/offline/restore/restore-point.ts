/** `quorate restore`: creates a member of a new cluster at a restore point. */
import { createHash } from "node:crypto";
import { boundedPeerUrls } from "../../backup/repository/deployment.ts";
import type { Base } from "../../backup/repository/keys.ts";
import { writeOrigin } from "../../backup/repository/origin.ts";
import type { Point, Repository } from "../../backup/repository/repository.ts";
import { clearCheckpoints } from "../../lease/lease-rows.ts";
import { Membership } from "../../membership/membership.ts";
import type { Platform } from "../../platform/platform.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { readScheduledCompact, writeConfState } from "../../storage/backend/schema.ts";
import { createMember } from "./create-member.ts";
import { materialize, type MaterializeOptions } from "./materialize.ts";
import { type ClusterFlags, type NewCluster, newCluster } from "./new-cluster.ts";
import { addMembers, bumpRevision, clearBucket, trimMembers } from "./new-member.ts";
import type { RestorePlan } from "./restore-plan.ts";
import { startRevision } from "./start-revision.ts";

export interface MemberOptions extends ClusterFlags {
  readonly dataDir: string;
  /** Undefined: inside the data directory. */
  readonly walDir: string | undefined;
}

export interface RestorePointOptions extends MemberOptions, Pick<MaterializeOptions, "onProgress" | "onWarning"> {
  /** 0 keeps the revision and the MVCC history. */
  readonly bumpRevision: number;
}

export interface RestoredPoint {
  readonly point: Point;
  readonly startRevision: number;
  readonly clusterId: bigint;
  readonly memberCount: number;
}

/** Differs with every call, so the members of one cluster must be given the first member's. */
export function defaultBump(revision: number, highestRevision: number, nowMs: number): number {
  return startRevision(Math.max(revision, highestRevision), nowMs) - revision;
}

/** Durable when the promise resolves. A failure leaves no member, and the restore can be repeated. */
export async function restorePoint(
  platform: Platform,
  repository: Repository,
  plan: RestorePlan,
  options: RestorePointOptions,
): Promise<RestoredPoint> {
  const { cluster, point } = await createMember(platform, options, async ({ memberDir, databasePath: path }) => {
    let used = plan.base;
    const point = await materialize(platform, repository, plan, { ...options, path, onBuilt: (base) => (used = base) });
    const { index, revision } = point;
    const { cluster, peerUrls } = await replaceCluster(platform, path, plan, { ...options, point, used });
    const parent =
      plan.timeline && ({ timeline: plan.timeline.id, index, revision, reason: "restore", peerUrls } as const);
    const origin = parent === undefined ? { clusterId: plan.clusterId } : { parent, parentClusterId: plan.clusterId };
    writeOrigin(platform.disk, memberDir, origin);
    return { cluster, point };
  });
  const { clusterId, members } = cluster;
  return { point, startRevision: point.revision + options.bumpRevision, clusterId, memberCount: members.length };
}

/** @returns the new cluster, and the peer URLs of the replaced one if it wrote a timeline. */
async function replaceCluster(
  { disk, clock, log }: Platform,
  path: string,
  { timeline, isContested, clusterId }: RestorePlan,
  options: RestorePointOptions & { readonly point: Point; readonly used: Base },
): Promise<{ readonly cluster: NewCluster; readonly peerUrls: readonly string[] }> {
  const { point, used } = options;
  // Another machine may have restored the same point from another base, with different data.
  const recorded = timeline === undefined || isContested ? used.key : timeline.id;
  // A file may have another name on each machine.
  const source = used.isUnrecorded === true ? `${clusterId} ${point.index}` : recorded;
  const backend = await Backend.open(disk, clock, log, path, { batchIntervalMs: 3_600_000, noSync: true });
  try {
    const replaced = timeline === undefined ? [] : Membership.open(backend, Infinity).members();
    trimMembers(backend, log);
    // The alarms name old members. New members raise their own.
    clearBucket(backend, buckets.alarm);
    clearCheckpoints(backend);
    if (options.bumpRevision > 0)
      bumpRevision(backend, point.revision + options.bumpRevision - (backend.lastRow()?.main ?? 0), log);
    const state = stateDigest(backend, `${source} ${point.revision}`);
    const cluster = newCluster({ ...options, initialClusterToken: `${options.initialClusterToken}-${state}` });
    addMembers(backend, cluster, log);
    writeConfState(backend, cluster.confState);
    await backend.commit();
    return { cluster, peerUrls: boundedPeerUrls(replaced.flatMap(({ peerUrls }) => peerUrls)) };
  } finally {
    await backend.close();
  }
}

/**
 * Becomes part of the cluster token. Each machine restores independently, and "20m ago" and the default bump differ on each:
 * such members get different cluster IDs and reject each other, instead of serving different data or revisions.
 */
function stateDigest(backend: Backend, keysOrigin: string): string {
  const hash = createHash("sha256").update(`${keysOrigin} ${readScheduledCompact(backend)}`);
  for (const bucket of [buckets.lease, buckets.auth, buckets.authUsers, buckets.authRoles]) {
    backend.range(bucket, new Uint8Array(0), undefined, 0, (key, value) => {
      hash.update(key).update(value);
      return true;
    });
  }
  return hash.digest("hex").slice(0, 16);
}
