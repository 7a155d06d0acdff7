/**
 * Probes the members of the old cluster. A quorum that is only partitioned from clients, or is electing a leader, must not
 * be recovered.
 */
import { printableText } from "../../base/printable-text.ts";
import { quorumSize } from "../../base/quorum.ts";
import { asError } from "../../base/errors.ts";
import type { ClusterMember } from "../../membership/member.ts";
import { PeerClient } from "../../peer/client.ts";
import { NetworkError } from "../../platform/network.ts";
import type { Platform } from "../../platform/platform.ts";
import type { ClientTls } from "../../platform/tls.ts";
import { Url } from "../../base/url.ts";
import { nameOf } from "./new-cluster-members.ts";
import { coversEveryWrite, type Source } from "./source.ts";

export interface PeerProbe {
  readonly member: ClusterMember;
  /**
   * `lives`: it reports this cluster's ID. `unclear`: the address accepts connections but does not identify itself.
   * `silent`: unreachable. `other`: it belongs to another cluster.
   */
  readonly state: "lives" | "unclear" | "silent" | "other";
}

const probeTimeoutMs = 3_000;

/** Errors that mean that no process listens at the address. */
const unreachableCodes = [
  "ECONNREFUSED",
  "EHOSTUNREACH",
  "ENETUNREACH",
  "EHOSTDOWN",
  "ENOTFOUND",
  "EAI_AGAIN",
  "ETIMEDOUT",
];

export async function probePeers(
  platform: Platform,
  members: readonly ClusterMember[],
  clusterId: bigint,
  tls: Pick<ClientTls, "certFile" | "keyFile">,
): Promise<readonly PeerProbe[]> {
  const { network, log } = platform;
  const client = new PeerClient({
    platform,
    dialTimeoutMs: probeTimeoutMs,
    dial: (url, address, timeoutMs) =>
      network.connect(address, {
        timeoutMs,
        proxy: "http",
        // The request only reads the cluster ID.
        tls:
          url.scheme === "https"
            ? { ...tls, serverName: url.hostname, verifiesServer: false, alpn: [], log }
            : undefined,
      }),
  });
  const probe = async (url: string): Promise<PeerProbe["state"]> => {
    try {
      return (await client.members(url, probeTimeoutMs)).clusterId === clusterId ? "lives" : "other";
    } catch (error) {
      const cause = asError(error);
      return cause instanceof NetworkError && unreachableCodes.includes(cause.code) ? "silent" : "unclear";
    }
  };
  try {
    return await Promise.all(
      members.map(async (member): Promise<PeerProbe> => {
        const states = await Promise.all(member.peerUrls.map(probe));
        const order = ["lives", "unclear", "other", "silent"] as const;
        return { member, state: order.find((state) => states.includes(state)) ?? "silent" };
      }),
    );
  } finally {
    client.close();
  }
}

function isRunning({ state }: PeerProbe): boolean {
  return state === "lives" || state === "unclear";
}

/** The reason to refuse recovery if a quorum of voters responds. */
export function refuseLiveQuorum(probes: readonly PeerProbe[]): string | undefined {
  const voters = probes.filter(({ member }) => !member.isLearner);
  const running = voters.filter(isRunning);
  const quorum = quorumSize(voters.length);
  if (voters.length === 0 || running.length < quorum) return undefined;
  return (
    `the cluster is not lost: ${running.length} of ${voters.length} voters respond ` +
    `(${running.map(shownName).join(", ")}), and ${quorum} are enough. Check their server logs and the ` +
    "network between them; a failed member can be replaced. To recover anyway, stop them first"
  );
}

function shownName({ member, state }: PeerProbe): string {
  return `${printableText(nameOf(member))}${state === "unclear" ? " (unidentified)" : ""}`;
}

/**
 * The reason why a running minority must be stopped first: it may hold acknowledged writes that no source has, and files
 * copied from a running member may be inconsistent.
 */
export function refuseRunningMember(probes: readonly PeerProbe[], sources: readonly Source[]): string | undefined {
  const running = probes.filter(isRunning);
  const copied = running.find(({ member }) => sources.some(({ memberId }) => memberId === member.id));
  if (copied !== undefined) {
    const disk = sources.find(({ memberId }) => memberId === copied.member.id)?.name;
    return (
      `${shownName(copied)} still runs, and ${disk} is a copy of its disk: stop it permanently, and rerun this ` +
      "command with its current disk. If you cannot stop it, omit that copy"
    );
  }
  if (
    running.length === 0 ||
    coversEveryWrite(
      probes.map(({ member }) => member),
      sources,
    )
  )
    return undefined;
  const [{ member }] = running;
  return (
    `${running.map(shownName).join(", ")} still ${running.length === 1 ? "runs, and" : "run, and"} may alone have the last writes that were ` +
    `acknowledged: stop it permanently, and give its disk too, as in --from ${Url.parse(member.peerUrls[0]).hostname}:/var/lib/etcd. ` +
    "If you cannot stop it, select the best disk with --use to continue without it"
  );
}
