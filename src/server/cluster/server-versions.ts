/** Fetches the server version of every peer, trying each of its peer URLs. */
import { formatId, type ClusterMember } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import { parseVersion, type Version } from "../../membership/version.ts";
import type { PeerClient } from "../../peer/client.ts";
import type { Logger } from "../../platform/logger.ts";

export interface ServerVersionsParts {
  readonly membership: Pick<Membership, "members">;
  readonly memberId: bigint;
  readonly client: Pick<PeerClient, "versions">;
  readonly log: Logger;
  readonly timeoutMs: number;
}

/** The entry of an unreachable peer is undefined. */
export function serverVersionsOf(parts: ServerVersionsParts): Promise<(Version | undefined)[]> {
  const peers = parts.membership.members().filter(({ id }) => id !== parts.memberId);
  return Promise.all(peers.map((member) => serverVersionOf(parts, member)));
}

async function serverVersionOf({ client, log, timeoutMs }: ServerVersionsParts, member: ClusterMember) {
  const remote = { "remote-member-id": formatId(member.id) };
  let failure: unknown;
  for (const url of member.peerUrls) {
    try {
      return parseVersion((await client.versions(url, timeoutMs)).server);
    } catch (error) {
      failure = error;
      log.warn("failed to reach the peer URL", { address: `${url}/version`, ...remote, error });
    }
  }
  log.warn("failed to get version", { ...remote, error: failure });
  return undefined;
}
