/** Everything that the initial members must agree on to bootstrap one cluster. */
import { asObject, asString } from "../membership/json.ts";

export interface BootstrapPlan {
  /** Random. It determines the member IDs and the cluster ID. */
  readonly token: string;
  readonly initialCluster: string;
  /** Undefined for an empty cluster. */
  readonly restore?: PinnedRestore | undefined;
}

/** A restore point that stays the same when the repository grows. */
export interface PinnedRestore {
  readonly url: string;
  /** The ID of the cluster that made the backup, in hex. */
  readonly sourceClusterId: string;
  /** Undefined for a saved snapshot. */
  readonly timeline: string | undefined;
  /** The Raft index in the timeline, or the revision of the snapshot. */
  readonly position: number;
  readonly bumpRevision: number;
  /** The ID of the restored cluster in hex, which covers the restored state. Undefined until the first member has restored. */
  readonly clusterId?: string | undefined;
}

/** @throws {SyntaxError} */
export function parsePlan(value: unknown): BootstrapPlan {
  const { token, initialCluster, restore } = asObject(value);
  return {
    token: asString(token),
    initialCluster: asString(initialCluster),
    restore: restore === undefined ? undefined : parseRestore(restore),
  };
}

function parseRestore(value: unknown): PinnedRestore {
  const { url, sourceClusterId, timeline, position, bumpRevision, clusterId } = asObject(value);
  if (typeof position !== "number" || typeof bumpRevision !== "number") throw new SyntaxError("not a restore point");
  return {
    url: asString(url),
    sourceClusterId: asString(sourceClusterId),
    timeline: asString(timeline) || undefined,
    position,
    bumpRevision,
    clusterId: asString(clusterId),
  };
}
