/** What `--initial-cluster` decides for auto-join: which cluster a member may join, and when and by whom one is bootstrapped. */
import type { ClusterMember } from "../membership/member.ts";
import { formatUrlsMap, type NamedUrls } from "../membership/peer-urls.ts";
import type { MemberConfig } from "../server/contract/config.ts";
import type { WaitingStatus } from "./protocol.ts";
import { membersAt, type PeerState } from "./survey.ts";
import { JoinBlockedError } from "./join-blocked.ts";

export interface EmptyPeer {
  readonly url: string;
  readonly status: WaitingStatus;
}

/** The member that decides on a bootstrap. With a single decider, two bootstraps cannot split the members. */
export function firstMember(initialCluster: readonly NamedUrls[]): string {
  return initialCluster.map(({ name }) => name).sort()[0];
}

/**
 * Whether a cluster has another listed member, by name and URL. A cluster that only dials this member may be a stranger that
 * once had a member at this address.
 */
export function isListedCluster({ name, initialCluster }: MemberConfig, members: readonly ClusterMember[]): boolean {
  const others = initialCluster.filter((listed) => listed.name !== name);
  return (others.length > 0 ? others : initialCluster).some((listed) =>
    membersAt(members, listed.peerUrls).some((member) => member.name === listed.name),
  );
}

/**
 * Requires that every listed member responds that it is empty, and has the same list.
 *
 * @param peers - the responses of the listed members, and of any other known member. None has a quorum.
 * @returns the other listed members.
 * @throws {JoinBlockedError}
 */
export function requireAllEmpty({ name, initialCluster }: MemberConfig, peers: readonly PeerState[]): EmptyPeer[] {
  const running = peers.filter(({ kind }) => kind === "running").map(({ url }) => url);
  if (running.length > 0) {
    throw new JoinBlockedError(
      `the cluster at ${running.join(", ")} has no quorum`,
      "start the members that still have their data. If a quorum is permanently lost, stop all members, the empty ones first, and run " +
        "`quorate recover` with the remaining data directories and any backup repository, which may be newer",
    );
  }
  if (!initialCluster.some((member) => member.name === name)) {
    throw new JoinBlockedError(
      "no cluster responds, and this member is not in --initial-cluster",
      "start the listed members",
    );
  }
  const list = formatUrlsMap(initialCluster);
  const empty: EmptyPeer[] = [];
  const silent: string[] = [];
  for (const member of initialCluster.filter((each) => each.name !== name)) {
    const responses = peers.filter(({ url }) => member.peerUrls.includes(url));
    const peer = responses.find((response) => response.kind === "waiting");
    if (peer === undefined) {
      const errors = responses.flatMap((response) => (response.kind === "silent" ? response.error : []));
      silent.push(`${member.name} (${errors.join("; ")})`);
      continue;
    }
    checkEmpty(member.name, peer, list);
    empty.push(peer);
  }
  if (silent.length === 0) return empty;
  throw new JoinBlockedError(
    `no response from ${silent.join(", ")}, which may have data`,
    "start every member of --initial-cluster with --quorate-auto-join. If a member with data is permanently lost, " +
      "start it with an empty data directory; if only its disk is left, run `quorate recover` with it and any backup repository",
  );
}

function checkEmpty(name: string, { url, status }: EmptyPeer, list: string): void {
  if (status.name !== name) throw new JoinBlockedError(`${url} is listed as ${name}, but leads to ${status.name}`);
  if (status.state === "starting") throw new JoinBlockedError(`${name} is starting or restoring a backup`);
  if (status.state === "removed") {
    throw new JoinBlockedError(
      `${name} has the data of a removed member`,
      `to keep that data, stop ${name} and run \`quorate recover --from DATA_DIR --initial-cluster ${name}=${url}\` there, with another --from for any backup repository; otherwise move the data and WAL directories of ${name} away and restart it`,
    );
  }
  if (status.initialCluster !== list) {
    throw new JoinBlockedError(
      `${name} has another --initial-cluster, ${status.initialCluster}`,
      "restart the members with the same list",
    );
  }
}
