/**
 * Asks the members of a cluster that is to be given up whether they live. A majority that is only cut off from clients, or has lost
 * its leader for a moment, needs no recovery, and would be hurt by one.
 */
import { asError } from "../base/errors.ts";
import type { ClusterMember } from "../membership/member.ts";
import { PeerClient } from "../peer/client.ts";
import { NetworkError } from "../platform/network.ts";
import type { Platform } from "../platform/platform.ts";
import type { ClientTls } from "../platform/tls.ts";
import { Url } from "../base/url.ts";
import { nameOf } from "./new-cluster-members.ts";
import { isEveryWriteHere, type Source } from "./source.ts";

export interface PeerProbe {
  readonly member: ClusterMember;
  /**
   * `lives`: it says that it belongs to this cluster. `unclear`: something takes connections at its address and does not say who it is.
   * `silent`: nobody is there. `other`: a member of another cluster is.
   */
  readonly state: "lives" | "unclear" | "silent" | "other";
}

const answerMs = 3_000;

/** What a host says, or is silent about, on which nobody listens. */
const silentCodes = ["ECONNREFUSED", "EHOSTUNREACH", "ENETUNREACH", "EHOSTDOWN", "ENOTFOUND", "EAI_AGAIN", "ETIMEDOUT"];

export async function probePeers(
  platform: Platform,
  members: readonly ClusterMember[],
  clusterId: bigint,
  tls: Pick<ClientTls, "certFile" | "keyFile">,
): Promise<readonly PeerProbe[]> {
  const { network, log } = platform;
  const client = new PeerClient({
    platform,
    dialTimeoutMs: answerMs,
    dial: (url, address, timeoutMs) =>
      network.connect(address, {
        timeoutMs,
        proxy: "http",
        // It is only asked who it is.
        tls:
          url.scheme === "https"
            ? { ...tls, serverName: url.hostname, verifiesServer: false, alpn: [], log }
            : undefined,
      }),
  });
  const ask = async (url: string): Promise<PeerProbe["state"]> => {
    try {
      return (await client.members(url, answerMs)).clusterId === clusterId ? "lives" : "other";
    } catch (error) {
      const cause = asError(error);
      return cause instanceof NetworkError && silentCodes.includes(cause.code) ? "silent" : "unclear";
    }
  };
  try {
    return await Promise.all(
      members.map(async (member): Promise<PeerProbe> => {
        const states = await Promise.all(member.peerUrls.map(ask));
        const order = ["lives", "unclear", "other", "silent"] as const;
        return { member, state: order.find((state) => states.includes(state)) ?? "silent" };
      }),
    );
  } finally {
    client.close();
  }
}

function isLiving({ state }: PeerProbe): boolean {
  return state === "lives" || state === "unclear";
}

/** Why the cluster must not be given up: so many voters live that it can go on by itself. Undefined when it cannot. */
export function refuseLiveQuorum(probes: readonly PeerProbe[]): string | undefined {
  const voters = probes.filter(({ member }) => !member.isLearner);
  const living = voters.filter(isLiving);
  const quorum = Math.floor(voters.length / 2) + 1;
  if (voters.length === 0 || living.length < quorum) return undefined;
  return (
    `the cluster is not lost: ${living.length} of ${voters.length} voters answer (${living.map(shownName).join(", ")}), and ${quorum} are enough. ` +
    "Look at their logs and at the network between them; a member that is beyond help can be replaced. " +
    "To give the cluster up all the same, stop them first"
  );
}

function shownName({ member, state }: PeerProbe): string {
  return `${nameOf(member)}${state === "unclear" ? " (does not say who it is)" : ""}`;
}

/**
 * Why a member that still runs, alone or with a few others, has to be stopped first. Nobody can see from outside whether it has
 * writes that others have acknowledged with it, and files that were copied while it ran may be of two moments.
 */
export function refuseRunningMember(probes: readonly PeerProbe[], sources: readonly Source[]): string | undefined {
  const living = probes.filter(isLiving);
  const copied = living.find(({ member }) => sources.some(({ memberId }) => memberId === member.id));
  if (copied !== undefined) {
    const disk = sources.find(({ memberId }) => memberId === copied.member.id)?.name;
    return (
      `${shownName(copied)} still runs, and ${disk} is a copy of its disk: stop it for good, and run this again with the disk as it ` +
      "is then. If you cannot stop it, leave that copy out"
    );
  }
  if (
    living.length === 0 ||
    isEveryWriteHere(
      probes.map(({ member }) => member),
      sources,
    )
  )
    return undefined;
  const [{ member }] = living;
  return (
    `${living.map(shownName).join(", ")} still ${living.length === 1 ? "runs, and" : "run, and"} may alone have the last writes that clients ` +
    `have an answer for: stop it for good, and give its disk too, as in --from ${Url.parse(member.peerUrls[0]).hostname}:/var/lib/etcd. ` +
    "If you cannot stop it, --use and the name of the best disk above goes on without it"
  );
}
