/**
 * Bootstrap of a new cluster: validates the flags, derives the IDs and builds the initial Raft log. That log has one
 * ConfChange per member, sorted by ID. It is already committed, at term 1, and identical on all initial members.
 * Sources: etcd server/config/config.go (`VerifyBootstrap`), server/etcdserver/bootstrap.go, etcd-io/raft bootstrap.go.
 */
import { type ClusterMember, memberToJson } from "../../membership/member.ts";
import { formatUrlsMap, type NamedUrls } from "../../membership/peer-urls.ts";
import { encodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import { ConfChangeType, type Entry, EntryType, type HardState, NONE } from "../../wire/raft/types.ts";
import type { MemberConfig } from "../contract/config.ts";
import { deriveClusterId, deriveMemberId } from "../consensus/ids.ts";
import { StartError } from "../contract/start-error.ts";
import { UrlEquality, type UrlEqualityParts } from "./url-equality.ts";

export interface InitialCluster {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
}

/** @throws {StartError} when the flags contradict each other. */
export function initialCluster(config: MemberConfig): InitialCluster {
  const own = ownMember(config);
  const members = config.initialCluster.map((member) => toMember(member, config.initialClusterToken));
  members.sort((a, b) => (a.id < b.id ? -1 : 1));
  const ids = members.map((member) => member.id);
  if (new Set(ids).size !== ids.length || ids.includes(NONE)) {
    throw new StartError("member ids derived from --initial-cluster are not unique; change a peer URL or the token");
  }
  return {
    memberId: toMember(own, config.initialClusterToken).id,
    clusterId: deriveClusterId(ids),
    entries: members.map((member, index) => bootstrapEntry(member, index + 1)),
    hardState: { term: 1, vote: NONE, commit: members.length },
  };
}

function toMember({ name, peerUrls }: NamedUrls, token: string): ClusterMember {
  const sorted = [...peerUrls].sort();
  return { id: deriveMemberId(sorted, token), peerUrls: sorted, isLearner: false, name, clientUrls: [] };
}

function bootstrapEntry(member: ClusterMember, index: number): Entry {
  const context = new Uint8Array(Buffer.from(memberToJson(member), "utf8"));
  const data = encodeConfChange({ id: 0n, type: ConfChangeType.AddNode, nodeId: member.id, context });
  return { type: EntryType.ConfChange, term: 1, index, data };
}

/**
 * This member's entry in `--initial-cluster`.
 *
 * @throws {StartError} if it is missing, or if a URL appears twice.
 */
export function ownMember({ name, initialCluster: cluster }: MemberConfig): NamedUrls {
  const own = cluster.find((member) => member.name === name);
  if (own === undefined) {
    throw new StartError(`couldn't find local name ${JSON.stringify(name)} in the initial cluster configuration`);
  }
  rejectDuplicateUrls(cluster, "initial");
  return own;
}

/** @throws {StartError} when two members, or one member twice, have the same URL. */
export function rejectDuplicateUrls(cluster: readonly NamedUrls[], kind: "initial" | "discovery"): void {
  const urls = cluster.flatMap((member) => member.peerUrls);
  if (new Set(urls).size === urls.length) return;
  const text = formatUrlsMap(cluster);
  throw new StartError(`${kind === "initial" ? "initial cluster" : "discovery cluster"} ${text} has duplicate url`);
}

/**
 * Checks that the advertised peer URLs match this member's entry in `--initial-cluster`.
 *
 * @throws {StartError}
 */
export async function checkAdvertised(
  config: Pick<MemberConfig, "name" | "initialAdvertisePeerUrls" | "initialCluster">,
  parts: UrlEqualityParts,
): Promise<void> {
  const { name, initialAdvertisePeerUrls } = config;
  // `ownMember` reports a missing name, which keeps etcd's order of errors.
  const own = config.initialCluster.find((member) => member.name === name);
  if (own === undefined) return;
  const advertised = [...initialAdvertisePeerUrls].sort();
  const reason = await new UrlEquality(parts).difference(advertised, own.peerUrls);
  if (reason === undefined) return;
  const missing = own.peerUrls.filter((url) => !advertised.includes(url)).map((url) => `${name}=${url}`);
  if (missing.length > 0) {
    throw new StartError(
      `--initial-cluster has ${missing.join(",")} but missing from ` +
        `--initial-advertise-peer-urls=${advertised.join(",")} (${reason})`,
    );
  }
  const map = formatUrlsMap([{ name, peerUrls: advertised }]);
  const unknown = advertised.filter((url) => !own.peerUrls.includes(url));
  if (unknown.length > 0) {
    throw new StartError(
      `--initial-advertise-peer-urls has ${unknown.join(",")} but missing from --initial-cluster=${map}`,
    );
  }
  throw new StartError(`failed to resolve ${advertised.join(",")} to match --initial-cluster=${map} (${reason})`);
}
