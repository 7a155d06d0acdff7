/** Requests to the peer ports from a member that has not started. */
import { messageOf } from "../base/errors.ts";
import type { ClusterMembers, PeerClient } from "../peer/client.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { createPeerClient } from "../server/cluster/peer-client.ts";
import type { MemberConfig } from "../server/contract/config.ts";

const timeoutMs = 10_000;

export interface PeerAccess {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  readonly peerUrls: readonly string[];
}

/**
 * Returns the first member list to which the caller has no objection.
 *
 * @throws {Error} with the reason for each URL.
 */
export function fetchMembers(
  access: PeerAccess,
  objection?: (cluster: ClusterMembers) => string | undefined,
): Promise<ClusterMembers> {
  return withPeerClient(access, async (client) => {
    const reasons: string[] = [];
    for (const url of access.peerUrls) {
      try {
        const cluster = await client.members(url, timeoutMs);
        const reason = cluster.members.length === 0 ? "reports no members" : objection?.(cluster);
        if (reason === undefined) return cluster;
        reasons.push(`${url} ${reason}`);
      } catch (error) {
        access.log.warn("failed to get cluster response", { address: `${url}/members`, error });
        reasons.push(messageOf(error));
      }
    }
    throw new Error(reasons.join("; "));
  });
}

export function withPeerClient<T>(
  { config, platform }: PeerAccess,
  use: (client: PeerClient) => Promise<T>,
): Promise<T> {
  const client = createPeerClient(config, platform);
  return use(client).finally(() => client.close());
}
