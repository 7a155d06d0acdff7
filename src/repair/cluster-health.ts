/** Who the members are and how they do, asked with ordinary requests at their client ports. */
import { quorumSize } from "../base/quorum.ts";
import type { Client } from "../client/tools/client.ts";
import { methods } from "../client/methods.ts";
import type { Clock } from "../platform/clock.ts";
import type { Member, StatusResponse } from "../wire/gen/etcdserverpb/rpc.ts";
import type { ClusterHealth, MemberHealth } from "./replacement.ts";

/** What asking takes. */
export interface ClusterAccess {
  readonly clock: Clock;
  /** Where the members are looked for first. */
  readonly endpoints: readonly string[];
  /**
   * The client is closed by who asked for it. @throws {Error} by rejection, when none of the endpoints will do.
   *
   * @param voter - for a learner, which gives out no tokens: the one of a client of voters is shown to it.
   */
  readonly connect: (endpoints: readonly string[], voter?: Pick<Client, "token">) => Promise<Client>;
  /** For each request. */
  readonly timeoutMs: number;
  /**
   * Peer URLs of a member that checks its cluster before it serves. It counts as down, since it would only wait for
   * itself.
   */
  readonly ownPeerUrls?: readonly string[];
}

export interface MemberReport extends MemberHealth {
  readonly clientUrls: readonly string[];
  /** Undefined when it does not respond. */
  readonly status: StatusResponse | undefined;
}

export interface ClusterReport extends ClusterHealth {
  readonly members: readonly MemberReport[];
}

/** An election takes a second; a member without a leader after this many polls is isolated. */
const looksMax = 5;
const betweenLooksMs = 500;

/** @throws {Error} by rejection, when no member tells who belongs to the cluster. */
export async function lookAtCluster(access: ClusterAccess): Promise<ClusterReport> {
  for (let look = 1; ; look++) {
    const report = await lookOnce(access);
    const isSettled = report.members.every(({ isUp, status }) => isUp === (status !== undefined));
    if (isSettled || look === looksMax) return report;
    await pause(access.clock, betweenLooksMs);
  }
}

export function pause(clock: Clock, ms: number): Promise<void> {
  return new Promise((resolve) => void clock.setTimer(resolve, ms));
}

/** Lets a client of some members do something, and closes it. */
export async function withMembers<T>(
  { connect }: ClusterAccess,
  endpoints: readonly string[],
  action: (client: Client) => Promise<T>,
  voter?: Pick<Client, "token">,
): Promise<T> {
  const client = await connect(endpoints, voter);
  try {
    return await action(client);
  } finally {
    client.close();
  }
}

async function lookOnce(access: ClusterAccess): Promise<ClusterReport> {
  const { members, token } = await listMembers(access);
  const statuses = await Promise.all(members.map((member) => statusOf(access, member, { token })));
  const newest = statuses
    .filter((status) => status !== undefined && status.leader !== 0n)
    .reduce((one, other) => ((other?.raftTerm ?? 0n) > (one?.raftTerm ?? 0n) ? other : one), undefined);
  // Terms are not comparable with the term of a member that has bootstrapped a second cluster.
  const votes = statuses.filter((_, position) => !members[position].isLearner).map((status) => status?.leader ?? 0n);
  const hasQuorum = (id: bigint): boolean => votes.filter((vote) => vote === id).length >= quorumSize(votes.length);
  const leaderId = votes.find((id) => id !== 0n && hasQuorum(id)) ?? newest?.leader;
  return {
    leaderId,
    members: members.map(({ ID, name, peerURLs, clientURLs, isLearner }, position) => {
      const status = statuses[position];
      // Without a leader, any responding member can take part in an election.
      const isUp = status !== undefined && (leaderId === undefined || status.leader === leaderId);
      return { id: ID, name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner, isUp, status };
    }),
  };
}

/** As a majority knows them; without one as any member does. */
function listMembers(
  access: ClusterAccess,
): Promise<{ readonly members: readonly Member[]; readonly token: string | undefined }> {
  const { endpoints, timeoutMs } = access;
  return withMembers(access, endpoints, async (client) => {
    const list = async (linearizable: boolean): Promise<readonly Member[]> =>
      (await client.call(methods.memberList, { linearizable }, { timeoutMs })).members;
    // Cluster problems show in the members' own responses.
    const members = await list(true).catch(() => list(false));
    return { members, token: client.token };
  });
}

/** Uses the first URL that responds. A different member that now has that address does not count. */
async function statusOf(
  access: ClusterAccess,
  { ID, peerURLs, clientURLs, isLearner }: Member,
  voter: Pick<Client, "token">,
): Promise<StatusResponse | undefined> {
  const { timeoutMs, ownPeerUrls = [] } = access;
  if (peerURLs.some((url) => ownPeerUrls.includes(url))) return undefined;
  const ask = (client: Client): Promise<StatusResponse> => client.call(methods.status, {}, { timeoutMs });
  for (const url of clientURLs) {
    try {
      const status = await withMembers(access, [url], ask, isLearner ? voter : undefined);
      if (status.header?.memberId === ID) return status;
    } catch {
      // It is down, or has another way to it.
    }
  }
  return undefined;
}
