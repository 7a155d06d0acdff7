/** Asks the peers for their state. A peer that does not respond is `silent`, which never counts as empty. */
import { messageOf } from "../base/errors.ts";
import type { ClusterMember } from "../membership/member.ts";
import type { ClusterMembers, PeerClient } from "../peer/client.ts";
import { type JoinClient, type MemberStatus, probeTimeoutMs, type WaitingStatus } from "./protocol.ts";

export interface RunningPeer {
  readonly kind: "running";
  readonly url: string;
  /** Undefined if the peer does not support auto-join. */
  readonly status: MemberStatus | undefined;
}

export type PeerState =
  | RunningPeer
  | { readonly kind: "waiting"; readonly url: string; readonly status: WaitingStatus }
  | { readonly kind: "silent"; readonly url: string; readonly error: string };

export function survey(client: JoinClient, urls: Iterable<string>): Promise<PeerState[]> {
  const ask = async (url: string): Promise<PeerState> => {
    try {
      const status = await client.status(url);
      if (status === undefined || status.state === "member") return { kind: "running", url, status };
      return { kind: "waiting", url, status };
    } catch (error) {
      return { kind: "silent", url, error: messageOf(error) };
    }
  };
  return Promise.all([...new Set(urls)].map(ask));
}

/**
 * The membership after a linearizable read, which `/downgrade/enabled` performs on upstream members too.
 *
 * @returns undefined if the peer has no quorum.
 */
export async function currentMembers(client: PeerClient, url: string): Promise<ClusterMembers | undefined> {
  try {
    await client.downgradeEnabled(url, probeTimeoutMs);
    const cluster = await client.members(url, probeTimeoutMs);
    return cluster.members.length > 0 ? cluster : undefined;
  } catch {
    return undefined;
  }
}

/** The members that have one of the peer URLs. */
export function membersAt(members: readonly ClusterMember[], urls: readonly string[]): ClusterMember[] {
  return members.filter(({ peerUrls }) => peerUrls.some((url) => urls.includes(url)));
}
