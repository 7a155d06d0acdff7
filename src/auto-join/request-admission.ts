/**
 * The waiting member's side of joining a cluster that has a quorum. A voter with auto-join makes the change, and the peer
 * certificate authorizes it. Without such a voter, this member makes the change through the client API.
 */
import { messageOf } from "../base/errors.ts";
import { shellQuote } from "../base/shell-quote.ts";
import { methods } from "../client/methods.ts";
import type { Client } from "../client/tools/client.ts";
import { type ClusterMember, formatId, isPublished } from "../membership/member.ts";
import type { ClusterMembers } from "../peer/client.ts";
import type { Clock } from "../platform/clock.ts";
import { sleep } from "../platform/sleep.ts";
import { type ClusterAccess, withClient as withEndpoints } from "../repair/cluster-health.ts";
import { removeThenAdd } from "../repair/readmit.ts";
import type { Admission, MemberConfig } from "../server/contract/config.ts";
import { EtcdError } from "../wire/errors.ts";
import type { IncomingDials } from "./incoming-dials.ts";
import { type JoinAdmission, type JoinClient, probeTimeoutMs } from "./protocol.ts";
import { membersAt, type PeerState, type RunningPeer, survey } from "./survey.ts";
import { RevertedAdmission, JoinBlockedError } from "./join-blocked.ts";

const changeTimeoutMs = 10_000;
/** The voters dial a new member as soon as they have applied its addition. */
const firstDialTimeoutMs = 10_000;
/** etcd's messages for a caller that is not root. */
const deniedPattern = /permission denied|user name is empty|user name not found|invalid auth token/;

export interface AdmissionParts {
  readonly config: MemberConfig;
  readonly clock: Clock;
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
export async function requestAdmission(parts: AdmissionParts, cluster: LiveCluster): Promise<JoinAdmission> {
  const { name, initialAdvertisePeerUrls: peerUrls } = parts.config;
  const predecessors = membersAt(cluster.members, peerUrls);
  const namesake = cluster.members.find((member) => member.name === name && !predecessors.includes(member));
  if (namesake !== undefined) {
    throw new JoinBlockedError(
      `the member named ${name} has another peer URL, ${namesake.peerUrls.join(",")}`,
      `correct --name or --initial-advertise-peer-urls; if that member is permanently lost, run \`etcdctl member remove ${formatId(namesake.id)}\``,
    );
  }
  const learners = cluster.members.filter((member) => member.isLearner && !predecessors.includes(member));
  // Checked first, because the predecessor's volume could still return until it is removed.
  if (learners.length >= parts.config.maxLearners) throw rejection("the cluster", new EtcdError("tooManyLearners"));
  // An ID is derived from the URLs and the current second, and a removed ID cannot be added again.
  if (!predecessors.every(isPublished)) await sleep(parts.clock, 1_000);
  for (const predecessor of predecessors) await checkNotServing(parts, predecessor);
  const voters = cluster.members.filter((member) => !member.isLearner && !predecessors.includes(member));
  const capable = cluster.peers.flatMap(({ url, status }) =>
    status !== undefined && voters.some(({ id }) => id === status.memberId) ? { url, ...status } : [],
  );
  const voter = capable.find(({ memberId, leaderId }) => memberId === leaderId) ?? capable.at(0);
  const isListed = parts.config.initialCluster.some((listed) => listed.name === name);
  if (voter === undefined || !isListed) checkNoStartedLearner(predecessors);
  const isMixed = cluster.peers.some(({ url, status }) => status === undefined && membersAt(voters, [url]).length > 0);
  if (voter === undefined || isMixed) checkNoSecondLearner(parts.config, learners, predecessors);
  if (voter === undefined) {
    // With a predecessor, the leader's dials prove that it reaches this process.
    if (predecessors.length === 0) await checkOwnUrls(parts);
    const endpoints = voters.flatMap(({ clientUrls }) => clientUrls);
    return withClient(parts, endpoints, (client) => changeMembership(parts, client, cluster, predecessors));
  }
  if (voter.memberId !== voter.leaderId) checkDialedBy(parts, voter.leaderId, predecessors);
  return parts.client.admit(voter.url, { processId: parts.processId, peerUrls }).catch((error: unknown) => {
    throw rejection(voter.url, error);
  });
}

/**
 * The membership does not show whether a learner was meant to vote. That is assumed only for a listed member among voters
 * with auto-join, so a learner on trial among upstream voters never is.
 */
function checkNoStartedLearner(predecessors: readonly ClusterMember[]): void {
  const learner = predecessors.find((member) => member.isLearner && isPublished(member));
  if (learner === undefined) return;
  throw new JoinBlockedError(
    `member ${formatId(learner.id)} at this peer URL is a learner, and its replacement would become a voter`,
    `to allow that, run \`etcdctl member remove ${formatId(learner.id)}\`; to keep a learner, stop this member, remove ` +
      "and add it with etcdctl, and start it without --quorate-auto-join",
  );
}

/**
 * An upstream member checks its own `--max-learners` when it applies an addition, so with different limits the memberships
 * diverge. Its limit is unknown here, unless it has already accepted a learner at this URL.
 */
function checkNoSecondLearner(
  config: MemberConfig,
  learners: readonly ClusterMember[],
  predecessors: readonly ClusterMember[],
): void {
  if (learners.length === 0 || predecessors.some(({ isLearner }) => isLearner)) return;
  throw new JoinBlockedError(
    `member ${formatId(learners[0].id)} is a learner, and the voters without --quorate-auto-join may not allow another`,
    `this ends when it is promoted or removed; if every member runs with --max-learners=${config.maxLearners}, run ${manualCommands(config, predecessors)}`,
  );
}

function manualCommands(
  { name, initialAdvertisePeerUrls }: MemberConfig,
  predecessors: readonly ClusterMember[],
): string {
  return [
    ...predecessors.map(({ id }) => `\`etcdctl member remove ${formatId(id)}\``),
    `\`etcdctl member add ${shellQuote(name)} --learner --peer-urls=${shellQuote(initialAdvertisePeerUrls.join(","))}\``,
  ].join(", then ");
}

/** The client API adds a member without calling it back, and an unreachable learner would keep others from joining. */
async function checkOwnUrls({ config, client, processId }: AdmissionParts): Promise<void> {
  const { initialAdvertisePeerUrls: urls } = config;
  const responses = await survey(client, urls);
  const isOwn = (peer: PeerState): boolean => peer.kind === "waiting" && peer.status.processId === processId;
  const foreign = responses.find((peer) => peer.kind !== "silent" && !isOwn(peer));
  if (foreign === undefined && responses.some(isOwn)) return;
  const errors = responses.flatMap((peer) => (peer.kind === "silent" ? `${peer.url}: ${peer.error}` : []));
  throw new JoinBlockedError(
    foreign === undefined
      ? `this member cannot reach its own peer URL (${errors.join("; ")})`
      : `another process responds at this member's peer URL, ${foreign.url}`,
    "correct --initial-advertise-peer-urls or --listen-peer-urls; if only other machines reach this member at that URL, " +
      `run ${manualCommands(config, [])}`,
  );
}

/** A member that is partitioned from its peers may still respond to clients. */
async function checkNotServing(parts: AdmissionParts, { id, clientUrls }: ClusterMember): Promise<void> {
  for (const url of clientUrls.filter((each) => !parts.config.advertiseClientUrls.includes(each))) {
    const status = await withClient(parts, [url], (client) =>
      client.call(methods.status, {}, { timeoutMs: probeTimeoutMs }),
    ).catch(() => undefined);
    if (status?.header?.memberId !== id) continue;
    throw new JoinBlockedError(
      `member ${formatId(id)} has this peer URL and still responds at ${url}`,
      "stop that member, or give this one its own --initial-advertise-peer-urls",
    );
  }
}

/** Stands in for the check that a leader with auto-join makes of its own connections. */
function checkDialedBy({ dials }: AdmissionParts, leaderId: bigint, predecessors: readonly ClusterMember[]): void {
  for (const { id } of predecessors) {
    if (dials.recent().some(({ from, to }) => from === leaderId && to === id)) continue;
    throw new JoinBlockedError(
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
  const peerUrls = parts.config.initialAdvertisePeerUrls;
  const options = { timeoutMs: changeTimeoutMs };
  try {
    const { header, leader } = await client.call(methods.status, {}, options);
    if (header?.clusterId !== clusterId)
      throw new JoinBlockedError("a client URL of the cluster leads to another cluster");
    checkDialedBy(parts, leader, predecessors);
    const readmission = { members, predecessors, maxLearners: parts.config.maxLearners };
    const added = await removeThenAdd(readmission, {
      remove: ({ id }) => client.call(methods.memberRemove, { ID: id }, options),
      addLearner: () => client.call(methods.memberAdd, { peerURLs: [...peerUrls], isLearner: true }, options),
    });
    if (added.member === undefined) throw new Error("the response to MemberAdd has no member");
    if (predecessors.length === 0 && !(await parts.dials.waitFor(added.member.ID, firstDialTimeoutMs))) {
      await client.call(methods.memberRemove, { ID: added.member.ID }, options);
      throw new RevertedAdmission(
        `no voter has connected to ${peerUrls.join(",")}, so this member has removed itself from the cluster again`,
        "check that the voters can reach that URL and accept its certificate; restart this member to retry immediately",
      );
    }
    const current = added.members.map(({ ID, peerURLs, clientURLs, ...rest }) => ({
      ...rest,
      id: ID,
      peerUrls: peerURLs,
      clientUrls: clientURLs,
    }));
    return { clusterId, memberId: added.member.ID, members: current };
  } catch (error) {
    if (error instanceof JoinBlockedError) throw error;
    if (!deniedPattern.test(messageOf(error))) throw rejection("the client API", error);
    // An operator has added this member. A learner has no vote to lose.
    const prepared = predecessors.find((member) => member.isLearner && !isPublished(member));
    if (prepared !== undefined) return { clusterId, memberId: prepared.id, members };
    throw new JoinBlockedError(
      `no voter runs with --quorate-auto-join, and the client API denies the change: ${messageOf(error)}`,
      `grant the role root to the common name of this member's client certificate, or run as root: ${manualCommands(parts.config, predecessors)}`,
    );
  }
}

function rejection(source: string, error: unknown): JoinBlockedError {
  const text = messageOf(error);
  const reason = `${source} did not add this member: ${text}`;
  if (text.includes("too many learner")) {
    const advice =
      "this ends when the other learner is promoted; if it is permanently lost, remove it with `etcdctl member remove`";
    return new JoinBlockedError(reason, advice);
  }
  if (!/unhealthy cluster|not enough started/.test(text)) return new JoinBlockedError(reason);
  const advice =
    "this ends when enough voters have been connected for five seconds; start those that are down, or remove them " +
    "with `etcdctl member remove`";
  return new JoinBlockedError(reason, advice);
}

export async function withClient<T>(
  { connect }: Pick<AdmissionParts, "connect">,
  endpoints: readonly string[],
  use: (client: Client) => Promise<T>,
): Promise<T> {
  if (endpoints.length === 0) throw new JoinBlockedError("no voter has published a client URL yet");
  return withEndpoints({ connect }, endpoints, use);
}
