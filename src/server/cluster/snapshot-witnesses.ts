/** The witnesses of a received snapshot: the voters other than its sender and its receiver. */
import type { SnapshotEvidence } from "../../base/corruption-verdicts.ts";
import type { Comparison } from "../../hashes/comparison.ts";
import { isDeclined } from "../../hashes/declined.ts";
import type { PeerTarget } from "../../hashes/peer-target.ts";
import { type ClusterMember, formatId } from "../../membership/member.ts";
import type { PeerClient } from "../../peer/client.ts";
import type { MemberState } from "../apply/state.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import type { PeerHashes } from "./peer-hashes.ts";

export const mismatchAdvice = "run `quorate doctor`, then repair or replace the member whose data is wrong";

export interface WitnessParts {
  readonly base: MemberContext;
  readonly state: MemberState;
  readonly client: PeerClient;
  readonly hashes: PeerHashes;
  readonly isIsolated: (peerId: bigint) => boolean;
}

export interface Witnesses {
  readonly count: number;
  readonly reachable: readonly PeerTarget[];
  readonly senderUrls: readonly string[];
}

/** A probe keeps a dead witness from delaying the snapshot by a request timeout. An isolated one has other data. */
export async function findWitnesses(
  { base, client, hashes, isIsolated }: WitnessParts,
  members: readonly ClusterMember[],
  senderId: bigint,
  databaseBytes: number,
): Promise<Witnesses> {
  const excluded = [base.bootstrapped.memberId, senderId, ...(base.config.corruptPeerIds ?? [])];
  // A member without a name has never started, and has no data.
  const witnesses = members.filter(({ id, name, isLearner }) => name !== "" && !isLearner && !excluded.includes(id));
  const probe = async (id: bigint, url: string): Promise<PeerTarget[]> => {
    await client.versions(url, base.config.electionTimeoutMs);
    return [hashes.target({ id, peerUrls: [url] }, databaseBytes)];
  };
  const probes = witnesses
    .filter(({ id }) => !isIsolated(id))
    .map(({ id, peerUrls }) => Promise.any(peerUrls.map((url) => probe(id, url))).catch(() => []));
  const senderUrls = members.find(({ id }) => id === senderId)?.peerUrls ?? [];
  return { count: witnesses.length, reachable: (await Promise.all(probes)).flat(), senderUrls };
}

/** @param found - has the hash of the copy under this member's ID. */
export async function evidenceOf(
  { base, client }: WitnessParts,
  { count, senderUrls }: Witnesses,
  found: Comparison,
): Promise<SnapshotEvidence> {
  const { memberId, clusterId } = base.bootstrapped;
  const { agreeing, differing } = found.against(memberId);
  // A request for a future revision causes no scan.
  const isCopy = (url: string): Promise<boolean> =>
    client.hashKv(url, clusterId, Number.MAX_SAFE_INTEGER, base.config.electionTimeoutMs).then(
      () => false,
      (error: unknown) => isDeclined(error, "unverified"),
    );
  return {
    witnesses: count,
    agreeing: agreeing.length,
    differing: differing.flat().length,
    declining: found.absent("unverified", "corrupt").length,
    isSenderCopy: agreeing.length > 0 && (await Promise.all(senderUrls.map(isCopy))).includes(true),
  };
}

export function isLearnerAmong({ base }: WitnessParts, members: readonly ClusterMember[]): boolean {
  return members.some(({ id, isLearner }) => id === base.bootstrapped.memberId && isLearner);
}

/** Whether this member is a learner that promotes itself once its database is verified. */
export function awaitsPromotion(parts: WitnessParts, members: readonly ClusterMember[]): boolean {
  return parts.base.config.promotesOnRequest && isLearnerAmong(parts, members);
}

export function mismatchFields({ base }: WitnessParts, senderId: bigint, found: Comparison): Record<string, unknown> {
  const { agreeing, differing } = found.against(base.bootstrapped.memberId);
  return {
    "remote-snapshot-sender-id": formatId(senderId),
    revision: found.revision,
    "agreeing-peer-ids": agreeing.map(formatId),
    "differing-peer-ids": differing.flat().map(formatId),
    advice: mismatchAdvice,
  };
}
