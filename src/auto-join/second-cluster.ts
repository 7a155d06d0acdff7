/**
 * Retained volumes can revive a cluster that was abandoned in a recovery or a restore. Behind one DNS name, clients would
 * then reach both clusters. The abandoned one is recognized by a voter whose name and peer URL now belong to the other.
 */
import { PeerClient } from "../peer/client.ts";
import type { Member } from "../server/contract/member.ts";
import { currentMembers, membersAt, peerClientOptions } from "./survey.ts";

/** @returns the ID of a cluster that has a quorum, and a member in place of one of this cluster's voters. */
export async function findSecondCluster(member: Member): Promise<bigint | undefined> {
  const { config, platform, membership, memberId, clusterId } = member;
  const absent = membership.voters().filter(({ id }) => id !== memberId && !member.isConnectedTo(id));
  if (absent.length === 0) return undefined;
  const client = new PeerClient(peerClientOptions(config, platform));
  const ask = async (name: string, url: string): Promise<bigint> => {
    const other = await currentMembers(client, url);
    const isSuccessor = membersAt(other?.members ?? [], [url]).some((each) => each.name === name);
    if (other === undefined || other.clusterId === clusterId || !isSuccessor) throw new Error("no second cluster");
    return other.clusterId;
  };
  // A silent peer must not delay the result, because this cluster is about to serve.
  return Promise.any(absent.flatMap(({ name, peerUrls }) => peerUrls.map((url) => ask(name, url))))
    .catch(() => undefined)
    .finally(() => client.close());
}
