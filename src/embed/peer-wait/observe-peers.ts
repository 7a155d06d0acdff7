/** Observes the peers of a starting member, for the decision in wait-cause.ts. */
import { JoinClient } from "../../auto-join/protocol.ts";
import { currentMembers } from "../../auto-join/survey.ts";
import { messageOf } from "../../base/errors.ts";
import { ipVersion } from "../../base/ip.ts";
import { type ClusterMember, isPublished } from "../../membership/member.ts";
import { peerUrlOf } from "../../peer/url-picker.ts";
import { NetworkError } from "../../platform/network.ts";
import type { Platform } from "../../platform/platform.ts";
import { createPeerClient, peerClientOptions } from "../../server/cluster/peer-client.ts";
import type { MemberConfig } from "../../server/contract/config.ts";
import type { Member } from "../../server/contract/member.ts";
import { joinWait, type PeerObservation, type PeerWait, quorumWait } from "./wait-cause.ts";

interface Local {
  readonly config: MemberConfig;
  readonly platform: Platform;
}

/** No process listens on the port or Unix socket. */
const stoppedCodes = new Set(["ECONNREFUSED", "ENOENT"]);
/** A process has accepted the TCP connection. */
const rejectionCodes = /^(ETLS|EOF|ECONNRESET|EPIPE|EPROTO|ERR_(SSL|TLS)_.*)$/;
/** A peer with several URLs is in the first of these states that one of its URLs shows. */
const precedence = ["accepting", "joining", "rejecting", "stopped", "unreachable"];

/** Why a member that has opened its data does not serve clients. */
export async function observeMemberWait(member: Member): Promise<PeerWait> {
  const { membership, memberId, raft, lifecycle } = member;
  const voters = member.knownPeers().filter(({ isLearner }) => !isLearner);
  const [peers, wrongListener] = await Promise.all([
    Promise.all(voters.map((peer) => observePeer(member, peer))),
    checkOwnListener(member, membership.member(memberId)?.peerUrls),
  ]);
  if (lifecycle.isStopping) return { cause: "pending", reason: "restarting" };
  if (raft.leaderId !== 0n && member.peerLink(raft.leaderId)?.hasInbound !== false) {
    return { cause: "pending", reason: "catching up with the leader" };
  }
  const own = membership.member(memberId);
  // A member that was added to a running cluster has no name until it publishes one.
  const isNewCluster = own !== undefined && own.name !== "" && !membership.members().some(isPublished);
  return wrongListener ?? quorumWait(peers, { isVoter: !raft.isLearner, isNewCluster });
}

/** Why a member with auto-join and without data has not started. */
export async function observeJoinWait(local: Local): Promise<PeerWait> {
  const { config, platform } = local;
  const listed = config.initialCluster.filter(({ name }) => name !== config.name);
  const client = createPeerClient(config, platform);
  const [peers, clusters, wrongListener] = await Promise.all([
    Promise.all(listed.map(({ peerUrls }) => probe(local, peerUrls))),
    Promise.all(listed.flatMap(({ peerUrls }) => peerUrls.map((url) => currentMembers(client, url)))),
    checkOwnListener(local),
  ]).finally(() => client.close());
  const hasQuorum = clusters.some((cluster) => cluster !== undefined);
  return wrongListener ?? joinWait(peers, hasQuorum);
}

async function observePeer(member: Member, { id, peerUrls }: ClusterMember): Promise<PeerObservation> {
  const detail = peerUrls.join(",");
  const rejecting = (problem: string): PeerObservation => ({ state: "rejecting", detail: `${detail}: ${problem}` });
  if (member.integrity.isolatedMemberIds.includes(id)) return rejecting("it has a different history");
  const link = member.peerLink(id);
  if (link?.hasOutbound === true) {
    return link.hasInbound ? { state: "accepting", detail } : rejecting("it has not connected to this member");
  }
  const probed = await probe(member, peerUrls);
  // The peer checks the cluster ID, the version and the membership only for Raft requests.
  if (probed.state === "accepting") return rejecting(link?.dialError ?? "it has not accepted a stream");
  return link?.hasInbound === true ? { ...probed, state: "rejecting" } : probed;
}

/**
 * Peers that all listen on the wrong address appear stopped to each other. Host names are not checked, because a machine may
 * resolve its own name to a loopback address.
 */
async function checkOwnListener(
  local: Local,
  urls = local.config.initialAdvertisePeerUrls,
): Promise<PeerWait | undefined> {
  if (!urls.every((url) => ipVersion(peerUrlOf(url).hostname) !== 0)) return undefined;
  const { state, detail } = await probe(local, urls);
  if (state !== "stopped") return undefined;
  return { cause: "rejected", reason: `this member does not listen on its peer URL ${detail}` };
}

/** Requests the auto-join status, to which any other member responds with 404. */
async function probe({ config, platform }: Local, urls: readonly string[]): Promise<PeerObservation> {
  const client = new JoinClient(peerClientOptions(config, platform));
  const probeUrl = async (url: string): Promise<PeerObservation> => {
    try {
      const status = await client.status(url);
      return { state: status === undefined || status.state === "member" ? "accepting" : "joining", detail: url };
    } catch (error) {
      return { state: stateAfter(error), detail: `${url}: ${messageOf(error)}` };
    }
  };
  const results = await Promise.all(urls.map(probeUrl));
  client.close();
  return results.sort((a, b) => precedence.indexOf(a.state) - precedence.indexOf(b.state))[0];
}

function stateAfter(error: unknown): PeerObservation["state"] {
  if (!(error instanceof NetworkError) || rejectionCodes.test(error.code)) return "rejecting";
  return stoppedCodes.has(error.code) ? "stopped" : "unreachable";
}
