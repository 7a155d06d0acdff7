/**
 * The waiting member's side of joining a cluster that has a quorum. A voter with auto-join makes the change, and the peer
 * certificate authorizes it. Without such a voter, this member makes the change through the client API.
 */
import { messageOf } from "../base/errors.ts";
import { methods } from "../client/methods.ts";
import type { Client } from "../client/tools/client.ts";
import { type ClusterMember, formatId, isPublished } from "../membership/member.ts";
import type { ClusterMembers } from "../peer/client.ts";
import type { ClusterAccess } from "../repair/cluster-health.ts";
import type { Admission, MemberConfig } from "../server/contract/config.ts";
import { EtcdError } from "../wire/errors.ts";
import type { IncomingDials } from "./incoming-dials.ts";
import { type JoinClient, probeTimeoutMs } from "./protocol.ts";
import { membersAt, type RunningPeer } from "./survey.ts";
import { Wait } from "./wait.ts";

const changeTimeoutMs = 10_000;
/** etcd's messages for a caller that is not root. */
const deniedPattern = /permission denied|user name is empty|user name not found|invalid auth token/;

export interface AdmissionParts {
  readonly config: MemberConfig;
  readonly processId: string;
  readonly client: JoinClient;
  readonly connect: ClusterAccess["connect"];
  readonly dials: IncomingDials;
}

/** A cluster whose membership was read just now, with a quorum. */
export interface LiveCluster extends ClusterMembers {
  readonly peers: readonly RunningPeer[];
}

/** Repeating it after a crash at any point is safe. @throws {Error} with the reason to wait. */
export async function requestAdmission(parts: AdmissionParts, cluster: LiveCluster): Promise<Admission> {
  const { name, initialAdvertisePeerUrls: peerUrls } = parts.config;
  const predecessors = membersAt(cluster.members, peerUrls);
  const namesake = cluster.members.find((member) => member.name === name && !predecessors.includes(member));
  if (namesake !== undefined) {
    throw new Wait(
      `the member named ${name} has another peer URL, ${namesake.peerUrls.join(",")}`,
      `correct --name or --initial-advertise-peer-urls; if that member is permanently lost, run \`etcdctl member remove ${formatId(namesake.id)}\``,
    );
  }
  const learners = cluster.members.filter((member) => member.isLearner && !predecessors.includes(member));
  // Checked first, because the predecessor's volume could still return until it is removed.
  if (learners.length >= parts.config.maxLearners) throw rejection("the cluster", new EtcdError("tooManyLearners"));
  for (const predecessor of predecessors) await checkNotServing(parts, predecessor);
  const voters = cluster.members.filter((member) => !member.isLearner && !predecessors.includes(member));
  const capable = cluster.peers.flatMap(({ url, status }) =>
    status !== undefined && voters.some(({ id }) => id === status.memberId) ? { url, ...status } : [],
  );
  const voter = capable.find(({ memberId, leaderId }) => memberId === leaderId) ?? capable.at(0);
  if (voter === undefined) {
    const endpoints = voters.flatMap(({ clientUrls }) => clientUrls);
    return withClient(parts, endpoints, (client) => changeMembership(parts, client, cluster, predecessors));
  }
  if (voter.memberId !== voter.leaderId) checkDialedBy(parts, voter.leaderId, predecessors);
  return parts.client.admit(voter.url, { processId: parts.processId, peerUrls }).catch((error: unknown) => {
    throw rejection(voter.url, error);
  });
}

/** A member that is partitioned from its peers may still respond to clients. */
async function checkNotServing(parts: AdmissionParts, { id, clientUrls }: ClusterMember): Promise<void> {
  for (const url of clientUrls.filter((each) => !parts.config.advertiseClientUrls.includes(each))) {
    const status = await withClient(parts, [url], (client) =>
      client.call(methods.status, {}, { timeoutMs: probeTimeoutMs }),
    ).catch(() => undefined);
    if (status?.header?.memberId !== id) continue;
    throw new Wait(
      `member ${formatId(id)} has this peer URL and still responds at ${url}`,
      "stop that member, or give this one its own --initial-advertise-peer-urls",
    );
  }
}

/** Stands in for the check that a leader with auto-join makes of its own connections. */
function checkDialedBy({ dials }: AdmissionParts, leaderId: bigint, predecessors: readonly ClusterMember[]): void {
  for (const { id } of predecessors) {
    if (dials.recent().some(({ from, to }) => from === leaderId && to === id)) continue;
    throw new Wait(
      `the leader may still be connected to member ${formatId(id)}, which has this peer URL`,
      "stop that member if it runs elsewhere, and check that the leader can reach this member's peer URL",
    );
  }
}

async function changeMembership(
  parts: AdmissionParts,
  client: Client,
  { clusterId, members }: LiveCluster,
  predecessors: readonly ClusterMember[],
): Promise<Admission> {
  const { name, initialAdvertisePeerUrls: peerUrls } = parts.config;
  const options = { timeoutMs: changeTimeoutMs };
  try {
    const { header, leader } = await client.call(methods.status, {}, options);
    if (header?.clusterId !== clusterId) throw new Wait("a client URL of the cluster leads to another cluster");
    checkDialedBy(parts, leader, predecessors);
    for (const { id } of predecessors) await client.call(methods.memberRemove, { ID: id }, options);
    const added = await client.call(methods.memberAdd, { peerURLs: [...peerUrls], isLearner: true }, options);
    if (added.member === undefined) throw new Error("the response to MemberAdd has no member");
    const current = added.members.map(({ ID, peerURLs, clientURLs, ...rest }) => ({
      ...rest,
      id: ID,
      peerUrls: peerURLs,
      clientUrls: clientURLs,
    }));
    return { clusterId, memberId: added.member.ID, members: current };
  } catch (error) {
    if (error instanceof Wait) throw error;
    if (!deniedPattern.test(messageOf(error))) throw rejection("the client API", error);
    // An operator has added this member. A learner has no vote to lose.
    const prepared = predecessors.find((member) => member.isLearner && !isPublished(member));
    if (prepared !== undefined) return { clusterId, memberId: prepared.id, members };
    const commands = [
      ...predecessors.map(({ id }) => `\`etcdctl member remove ${formatId(id)}\``),
      `\`etcdctl member add ${name} --learner --peer-urls=${peerUrls.join(",")}\``,
    ];
    throw new Wait(
      `no voter runs with --quorate-auto-join, and the client API denies the change: ${messageOf(error)}`,
      `grant the role root to the common name of this member's client certificate, or run as root: ${commands.join(", then ")}`,
    );
  }
}

function rejection(source: string, error: unknown): Wait {
  const text = messageOf(error);
  const reason = `${source} did not add this member: ${text}`;
  if (text.includes("too many learner")) {
    const advice =
      "this ends when the other learner is promoted; if it is permanently lost, remove it with `etcdctl member remove`";
    return new Wait(reason, advice);
  }
  if (!/unhealthy cluster|not enough started/.test(text)) return new Wait(reason);
  const advice =
    "this ends when enough voters have been connected for five seconds; start those that are down, or remove them " +
    "with `etcdctl member remove`";
  return new Wait(reason, advice);
}

export async function withClient<T>(
  { connect }: Pick<AdmissionParts, "connect">,
  endpoints: readonly string[],
  use: (client: Client) => Promise<T>,
): Promise<T> {
  if (endpoints.length === 0) throw new Wait("no voter has published a client URL yet");
  const client = await connect(endpoints);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}
