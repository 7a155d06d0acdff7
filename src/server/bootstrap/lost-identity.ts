/**
 * Recovers a member's identity when the WAL metadata is lost. The member ID is found in the member list by peer URL.
 * The cluster ID is derived from the IDs of the initial members, and those from their peer URLs. If every member that
 * ever existed is an initial member, the cluster ID is recomputed; otherwise it is fetched from a peer.
 */
import { messageOf } from "../../base/errors.ts";
import type { MemberTable } from "../../membership/member-table.ts";
import { type ClusterMember, formatId } from "../../membership/member.ts";
import type { Platform } from "../../platform/platform.ts";
import { createPeerClient } from "../cluster/peer-client.ts";
import { deriveClusterId, deriveMemberId } from "../consensus/ids.ts";
import type { MemberConfig } from "../contract/config.ts";

const REQUEST_TIMEOUT_MS = 5_000;

export interface Identity {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

/** @throws {Error} with advice, if the identity cannot be determined. */
export async function recoverIdentity(config: MemberConfig, platform: Platform, table: MemberTable): Promise<Identity> {
  const members = table.list();
  const own = findLocalMember(members, config);
  if (own === undefined) {
    const known = members.map(({ id, name, peerUrls }) => `${formatId(id)} ${name} ${peerUrls.join(",")}`).join("; ");
    throw new Error(
      `none of its members has the URLs ${config.initialAdvertisePeerUrls.join(",")}: start it with the --name and ` +
        `--initial-advertise-peer-urls that it had (${known})`,
    );
  }
  const clusterId =
    derivedClusterId(config, members, table.removedIds()) ?? (await fetchClusterId(config, platform, own, members));
  return { memberId: own.id, clusterId };
}

/** Peer URLs are unique in a cluster. */
function findLocalMember(members: readonly ClusterMember[], config: MemberConfig): ClusterMember | undefined {
  const { name, initialAdvertisePeerUrls: urls } = config;
  const found = members.filter(({ peerUrls }) => peerUrls.some((url) => urls.includes(url)));
  const candidates = found.length > 0 ? found : members.filter((member) => member.name === name);
  return candidates.length === 1 ? candidates[0] : undefined;
}

/** The ID of a member added later includes the time of its addition, so it cannot be derived from the URLs. */
function derivedClusterId(
  { initialCluster, initialClusterToken }: MemberConfig,
  members: readonly ClusterMember[],
  removed: readonly bigint[],
): bigint | undefined {
  const initialIds = new Set(
    [...members, ...initialCluster].map(({ peerUrls }) => deriveMemberId(peerUrls, initialClusterToken)),
  );
  const all = [...members.map(({ id }) => id), ...removed];
  return all.every((id) => initialIds.has(id)) ? deriveClusterId(all) : undefined;
}

async function fetchClusterId(
  config: MemberConfig,
  platform: Platform,
  own: ClusterMember,
  members: readonly ClusterMember[],
): Promise<bigint> {
  const client = createPeerClient(config, platform);
  const reasons: string[] = [];
  try {
    for (const url of members.filter(({ id }) => id !== own.id).flatMap(({ peerUrls }) => peerUrls)) {
      try {
        const cluster = await client.members(url, REQUEST_TIMEOUT_MS);
        if (cluster.members.some(({ id }) => id === own.id)) return cluster.clusterId;
        reasons.push(`${url} does not list this member`);
      } catch (error) {
        reasons.push(`${url}: ${messageOf(error)}`);
      }
    }
  } finally {
    client.close();
  }
  throw new Error(
    reasons.length === 0
      ? "start it with the --initial-cluster-token that the cluster was bootstrapped with"
      : `start it while another member is running and can report the cluster ID (${reasons.join("; ")})`,
  );
}
