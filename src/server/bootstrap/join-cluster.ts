/**
 * Joins a running cluster. MemberAdd has already assigned this member's ID, so it fetches the member list from its
 * peers and checks it against the flags. A member with an empty directory also checks whether it has run before;
 * if so, its data is lost and it must not vote again.
 *
 * Source: etcd server/etcdserver/bootstrap.go, cluster_util.go, api/membership/cluster.go
 * (`ValidateClusterAndAssignIDs`).
 */
import { createPeerClient } from "../cluster/peer-client.ts";
import { formatId, type ClusterMember, isPublished } from "../../membership/member.ts";
import type { NamedUrls } from "../../membership/peer-urls.ts";
import {
  compareVersions,
  formatVersion,
  minClusterVersion,
  newestVersion,
  parseVersion,
  toMinor,
  v36,
  type Version,
} from "../../membership/version.ts";
import type { ClusterMembers, PeerClient } from "../../peer/client.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import { NONE } from "../../wire/raft/types.ts";
import { type Admission, type MemberConfig, requestTimeoutMs } from "../contract/config.ts";
import { deriveMemberId } from "../consensus/ids.ts";
import { type InitialCluster, ownMember } from "./initial-cluster.ts";
import { StartError, UsedIdError } from "../contract/start-error.ts";
import { haveSameStrings, UrlEquality } from "./url-equality.ts";

/** Timeout for asking peers whether this member has run before. A peer that responds later is checked then: see history-check.ts. */
const BOOTSTRAP_CHECK_TIMEOUT_MS = 1_000;
const MEMBERS_TIMEOUT_MS = 10_000;

interface JoinContext {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly client: PeerClient;
  readonly log: Logger;
}

/** @throws {StartError} when the running cluster and the flags do not match, or no peer responds. */
export async function joinCluster(
  config: MemberConfig,
  platform: Platform,
): Promise<InitialCluster & { readonly remotes: readonly ClusterMember[] }> {
  const context = createContext(config, platform);
  const { clusterId, memberId, members } = config.admission ?? (await findAdmission(context));
  const peers = members.filter((member) => member.id !== memberId);
  if (!(await isCompatible(context, peers))) throw new StartError("incompatible with current running cluster");
  const learners = members.filter((member) => member.isLearner).length;
  if (learners > config.maxLearners) {
    throw new StartError(
      `number of learners (${learners}) in the cluster exceeds --max-learners (${config.maxLearners}) of this member`,
    );
  }
  return {
    memberId,
    clusterId,
    entries: [],
    hardState: { term: 0, vote: NONE, commit: 0 },
    remotes: peers,
  };
}

/** Finds the member that an operator has added for this process. */
async function findAdmission(context: JoinContext): Promise<Admission> {
  const { config, platform } = context;
  ownMember(config);
  const cluster = await fetchCluster(context);
  const own = await matchMembers(context, cluster);
  if (isPublished(own)) throw new UsedIdError(formatId(own.id), config);
  await rejectIfBootstrapped(config, platform, own.id);
  return { ...cluster, memberId: own.id };
}

/** @throws {StartError} if any peer lists this member as started. One peer is enough, because the other peers may lag. */
export async function rejectIfBootstrapped(config: MemberConfig, platform: Platform, memberId: bigint): Promise<void> {
  const { client } = createContext(config, platform);
  // Ask concurrently: initial members that start together accept each other's connections but respond later.
  const responses = remotePeerUrls(config).map((url) =>
    client.members(url, BOOTSTRAP_CHECK_TIMEOUT_MS).catch(() => undefined),
  );
  for (const response of responses) {
    const own = (await response)?.members.find((member) => member.id === memberId);
    if (isPublished(own)) throw new UsedIdError(formatId(memberId), config);
  }
}

function createContext(config: MemberConfig, platform: Platform): JoinContext {
  const client = createPeerClient(config, platform);
  return { config, platform, client, log: platform.log.withCaller("server/bootstrap/join-cluster.ts") };
}

function remotePeerUrls(config: MemberConfig): string[] {
  return config.initialCluster
    .filter(({ name }) => name !== config.name)
    .flatMap(({ peerUrls }) => peerUrls)
    .sort();
}

/** Uses the first response. */
async function fetchCluster({ config, client, log }: JoinContext): Promise<ClusterMembers> {
  const failure = (text: string): StartError => new StartError(`cannot fetch cluster info from peer urls: ${text}`);
  for (const url of remotePeerUrls(config)) {
    try {
      const cluster = await client.members(url, MEMBERS_TIMEOUT_MS);
      if (cluster.members.length > 0) return cluster;
    } catch (error) {
      log.warn("failed to get cluster response", { address: `${url}/members`, error });
      continue;
    }
    throw failure("failed to get raft cluster member(s) from the given URLs");
  }
  throw failure("could not retrieve cluster information from the given URLs");
}

/**
 * Matches each member of the running cluster to the `--initial-cluster` entry with the same URLs. It compares the URL
 * strings first, because resolving an irrelevant host name may be slow.
 *
 * @returns this member.
 * @throws {StartError}
 */
async function matchMembers({ config, platform, log }: JoinContext, cluster: ClusterMembers): Promise<ClusterMember> {
  const { members } = cluster;
  const failure = (text: string): StartError =>
    new StartError(`error validating peerURLs ${describeCluster(cluster)}: ${text}`);
  if (members.length !== config.initialCluster.length) throw failure("member count is unequal");
  const equality = new UrlEquality({ resolver: platform.resolver, clock: platform.clock, log });
  // Sort by ID, as etcd does, because the error message for a mismatch depends on the order.
  const configured = sortById(config.initialCluster, ({ peerUrls }) =>
    deriveMemberId(peerUrls, config.initialClusterToken),
  );
  let own: ClusterMember | undefined;
  for (const member of sortById(members, ({ id }) => id)) {
    const { match, reason } = await matchOf(member, configured, equality);
    if (match === undefined) {
      throw failure(
        `PeerURLs: no match found for existing member (${formatId(member.id)}, [${member.peerUrls.join(" ")}]), ` +
          `last resolver error (${reason})`,
      );
    }
    if (match.name === config.name) own = member;
  }
  if (own === undefined) throw failure(`no member has the peer URLs of ${JSON.stringify(config.name)}`);
  return own;
}

async function matchOf(
  { peerUrls }: ClusterMember,
  configured: readonly NamedUrls[],
  equality: UrlEquality,
): Promise<{ readonly match: NamedUrls | undefined; readonly reason: string | undefined }> {
  let match = configured.find((candidate) => haveSameStrings(candidate.peerUrls, peerUrls));
  let reason: string | undefined;
  for (const candidate of configured) {
    if (match !== undefined) break;
    reason = await equality.difference(peerUrls, candidate.peerUrls);
    if (reason === undefined) match = candidate;
  }
  return { match, reason };
}

function sortById<T>(items: readonly T[], idOf: (item: T) => bigint): T[] {
  return [...items].sort((a, b) => (idOf(a) < idOf(b) ? -1 : 1));
}

/** Formats the cluster as upstream etcd does. */
function describeCluster({ clusterId, members }: ClusterMembers): string {
  const texts = members.map(
    ({ id, peerUrls, isLearner, name, clientUrls }) =>
      `&{ID:${formatId(id)} RaftAttributes:{PeerURLs:[${peerUrls.join(" ")}] IsLearner:${isLearner}} ` +
      `Attributes:{Name:${name} ClientURLs:[${clientUrls.join(" ")}]}}`,
  );
  return `{ClusterID:${formatId(clusterId)} Members:[${texts.join(" ")}] RemovedMemberIDs:[]}`;
}

/** Requires that at least one peer reports a cluster version, and that every reported version is in the allowed range. */
async function isCompatible(context: JoinContext, peers: readonly ClusterMember[]): Promise<boolean> {
  const { log } = context;
  // Concurrently, so that silent peers cost one timeout in total.
  const [range, texts] = await Promise.all([
    allowedRange(context, peers),
    Promise.all(peers.map((member) => clusterVersionOf(context, member))),
  ]);
  let isKnown = false;
  for (const [at, member] of peers.entries()) {
    const text = texts[at];
    const version = text === undefined ? undefined : parseVersion(text);
    if (version === undefined) continue;
    const isLow = compareVersions(version, range.lowest) < 0;
    if (isLow || compareVersions(range.highest, version) < 0) {
      log.warn(`cluster version of remote member is not compatible; too ${isLow ? "low" : "high"}`, {
        "remote-member-id": formatId(member.id),
        "remote-member-cluster-version": formatVersion(version),
      });
      return false;
    }
    isKnown = true;
  }
  return isKnown;
}

/** During a downgrade the cluster has either its old version or the previous minor version. */
async function allowedRange(
  context: JoinContext,
  peers: readonly ClusterMember[],
): Promise<{ lowest: Version; highest: Version }> {
  const isDowngraded = await isDowngrading(context, peers);
  return { lowest: isDowngraded ? toMinor(v36) : minClusterVersion, highest: toMinor(newestVersion) };
}

function isDowngrading({ config, client, log }: JoinContext, peers: readonly ClusterMember[]): Promise<boolean> {
  const responses = peers.flatMap(({ id, peerUrls }) =>
    peerUrls.map((url) =>
      client.downgradeEnabled(url, requestTimeoutMs(config)).catch((error: unknown) => {
        log.warn("failed to get downgrade enabled status", { "remote-member-id": formatId(id), error });
        throw error;
      }),
    ),
  );
  return Promise.any(responses).catch(() => false);
}

async function clusterVersionOf(
  { config, client, log }: JoinContext,
  member: ClusterMember,
): Promise<string | undefined> {
  for (const url of member.peerUrls) {
    try {
      return (await client.versions(url, requestTimeoutMs(config))).cluster;
    } catch (error) {
      log.warn("failed to get version", { "remote-member-id": formatId(member.id), error });
    }
  }
  return undefined;
}
