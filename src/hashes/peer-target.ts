/** A member that provides its hashes on the peer port, over the endpoint that upstream etcd also serves. */
import type { ClusterMember } from "../membership/member.ts";
import { type PeerClient, PeerResponseError } from "../peer/client.ts";
import { databaseScanMs } from "../peer/limits.ts";
import type { HashTarget } from "./collector.ts";

export interface PeerTarget extends HashTarget {
  readonly urls: readonly string[];
  /** Resolves once the peer has applied everything that is committed. */
  catchUp(): Promise<unknown>;
}

export interface PeerTargetOptions {
  readonly client: Pick<PeerClient, "hashKv" | "history" | "downgradeEnabled">;
  readonly clusterId: bigint;
  readonly requestTimeoutMs: number;
  /** The peer port reports no size, so a local database stands for the peer's. */
  readonly databaseBytes: number;
  readonly leaderId?: bigint;
  /** The caller weighs `Comparison.copies`. */
  readonly acceptsCopy?: boolean;
  /** Multiplies the time that a scan may take. */
  readonly timeoutFactor?: number;
}

export function peerTarget(options: PeerTargetOptions, peer: Pick<ClusterMember, "id" | "peerUrls">): PeerTarget {
  const { client, clusterId, requestTimeoutMs, databaseBytes, leaderId, acceptsCopy, timeoutFactor = 1 } = options;
  const timeoutMs = requestTimeoutMs + timeoutFactor * databaseScanMs(databaseBytes);
  const probeUrl = async (url: string): Promise<{ readonly url: string; readonly isUpstream: boolean }> => {
    const history = await client.history(url, 0, requestTimeoutMs).catch((error: unknown) => {
      // A proxy may reject the path, and upstream is the safe assumption.
      if (!(error instanceof PeerResponseError)) throw error;
    });
    return { url, isUpstream: history === undefined };
  };
  let probed: ReturnType<typeof probeUrl> | undefined;
  // The probe selects the URL, because a hash request that is repeated on a second URL would scan twice.
  const probe = (): ReturnType<typeof probeUrl> =>
    (probed ??= Promise.any(peer.peerUrls.map(probeUrl)).catch((error: AggregateError) => {
      throw error.errors.at(-1) ?? error;
    }));
  return {
    id: peer.id,
    urls: peer.peerUrls,
    isLeader: peer.id === leaderId,
    databaseBytes,
    timeoutMs,
    isUpstream: async () => (await probe()).isUpstream,
    hashKv: async (revision) => client.hashKv((await probe()).url, clusterId, revision, timeoutMs, acceptsCopy),
    // This endpoint makes a linearizable read, on upstream members too.
    catchUp: async () => client.downgradeEnabled((await probe()).url, requestTimeoutMs),
  };
}
