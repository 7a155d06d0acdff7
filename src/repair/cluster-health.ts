/** Queries a cluster's membership and the health of each member through the client API. */
import { quorumSize } from "../base/quorum.ts";
import type { Client } from "../client/tools/client.ts";
import { methods } from "../client/methods.ts";
import type { Clock } from "../platform/clock.ts";
import { sleep } from "../platform/sleep.ts";
import { hasStalledDisk } from "../wire/data-dir-problems.ts";
import type { Member, StatusResponse } from "../wire/gen/etcdserverpb/rpc.ts";
import type { MissingMembers } from "./missing-members.ts";
import type { ClusterHealth, MemberHealth } from "./replacement.ts";

/** How to reach a cluster. */
export interface ClusterAccess {
  readonly clock: Clock;
  /** The initial endpoints. */
  readonly endpoints: readonly string[];
  /**
   * Opens a client, which the caller closes. Rejects if no endpoint is usable.
   *
   * @param voter - a client of the voters whose token is reused, because a learner cannot issue tokens.
   */
  readonly connect: (endpoints: readonly string[], voter?: Pick<Client, "token">) => Promise<Client>;
  /** A GET request to a client URL. */
  readonly httpGet?: (url: string, path: string) => Promise<{ readonly body: Uint8Array }>;
  /** The timeout of each request. */
  readonly timeoutMs: number;
  /**
   * The caller's own peer URLs, if it is a member that is not serving yet. That member counts as down, because a
   * request to it would block.
   */
  readonly ownPeerUrls?: readonly string[];
  /** Shared by the inspections of one job. Without it, each inspection waits a full timeout for a dead member. */
  readonly missing?: MissingMembers;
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
const pollsMax = 5;
const pollMs = 500;

/**
 * Polls until every responding member agrees on the leader and no disk is stalled, or {@link pollsMax} times. Rejects if no member returns the
 * member list.
 */
export async function inspectCluster(access: ClusterAccess): Promise<ClusterReport> {
  for (let poll = 1; ; poll++) {
    const report = await pollOnce(access);
    const isSettled = report.members.every(({ isUp, status }) => isUp === (status !== undefined));
    if (isSettled || poll === pollsMax) return report;
    await sleep(access.clock, pollMs);
  }
}

/** Runs `action` with a client of `endpoints`, then closes the client. */
export async function withClient<T>(
  { connect }: Pick<ClusterAccess, "connect">,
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

/** The first result that `parse` gets from a client URL of the member. */
export async function readHttp<T>(
  { httpGet }: Pick<ClusterAccess, "httpGet">,
  { clientUrls }: Pick<MemberReport, "clientUrls">,
  path: string,
  parse: (body: Uint8Array) => T | undefined,
): Promise<T | undefined> {
  for (const url of clientUrls) {
    const result = await httpGet?.(url, path)
      .then(({ body }) => parse(body))
      .catch(() => undefined);
    if (result !== undefined) return result;
  }
  return undefined;
}

async function pollOnce(access: ClusterAccess): Promise<ClusterReport> {
  const { members, token } = await listMembers(access);
  const statuses = await Promise.all(members.map((member) => statusOf(access, member, { token })));
  const newest = statuses
    .filter((status) => status !== undefined && status.leader !== 0n)
    .reduce((best, other) => ((other?.raftTerm ?? 0n) > (best?.raftTerm ?? 0n) ? other : best), undefined);
  // Terms are not comparable with the term of a member that has bootstrapped a second cluster.
  const votes = statuses.filter((_, position) => !members[position].isLearner).map((status) => status?.leader ?? 0n);
  const hasQuorum = (id: bigint): boolean => votes.filter((vote) => vote === id).length >= quorumSize(votes.length);
  const leaderId = votes.find((id) => id !== 0n && hasQuorum(id)) ?? newest?.leader;
  return {
    leaderId,
    members: members.map(({ ID, name, peerURLs, clientURLs, isLearner }, position) => {
      const status = statuses[position];
      // Without a leader, any responding member can take part in an election.
      const follows = status !== undefined && (leaderId === undefined || status.leader === leaderId);
      const health = hasStalledDisk(status) ? { isUp: false, isStalled: true } : { isUp: follows };
      return { id: ID, name, peerUrls: peerURLs, clientUrls: clientURLs, isLearner, ...health, status };
    }),
  };
}

/** Tries a linearizable MemberList first, and falls back to a serializable one if there is no quorum. */
function listMembers(
  access: ClusterAccess,
): Promise<{ readonly members: readonly Member[]; readonly token: string | undefined }> {
  const { endpoints, timeoutMs } = access;
  return withClient(access, endpoints, async (client) => {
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
  if (clientURLs.length === 0 || peerURLs.some((url) => ownPeerUrls.includes(url))) return undefined;
  const getStatus = (client: Client): Promise<StatusResponse> => client.call(methods.status, {}, { timeoutMs });
  const statusAt = async (url: string): Promise<StatusResponse> => {
    const status = await withClient(access, [url], getStatus, isLearner ? voter : undefined);
    if (status.header?.memberId !== ID) throw new Error(`another member responded at ${url}`);
    return status;
  };
  const request = Promise.any(clientURLs.map(statusAt)).catch(() => undefined);
  return access.missing?.waitFor(ID, request) ?? request;
}
