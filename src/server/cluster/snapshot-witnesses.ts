/** The witnesses of a received snapshot: the voters other than its sender and its receiver. */
import { snapshotVerdict, type SnapshotVerdict } from "../../base/corruption-verdicts.ts";
import type { PeerTarget } from "../../hashes/peer-target.ts";
import type { Tally } from "../../hashes/tally.ts";
import { type ClusterMember, formatId } from "../../membership/member.ts";
import type { PeerClient } from "../../peer/client.ts";
import type { MemberState } from "../apply/state.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import type { PeerHashes } from "./peer-hashes.ts";

export const mismatchAdvice =
  "compare `etcdctl endpoint hashkv --cluster`, then remove or repair the member whose data is wrong";

export interface WitnessParts {
  readonly base: MemberContext;
  readonly state: MemberState;
  readonly client: PeerClient;
  readonly hashes: PeerHashes;
  readonly isIsolated: (peerId: bigint) => boolean;
}

/** A member without a name has never started, and has no data. */
export function witnessesOf(
  { base }: WitnessParts,
  members: readonly ClusterMember[],
  senderId: bigint,
): ClusterMember[] {
  const excluded = [base.bootstrapped.memberId, senderId, ...(base.config.corruptPeerIds ?? [])];
  return members.filter(({ id, name, isLearner }) => name !== "" && !isLearner && !excluded.includes(id));
}

/** Keeps a dead witness from delaying the snapshot by a request timeout. An isolated one has other data. */
export async function reachableWitnesses(
  { base, client, hashes, isIsolated }: WitnessParts,
  witnesses: readonly ClusterMember[],
  databaseBytes: number,
): Promise<PeerTarget[]> {
  const probe = async (id: bigint, url: string): Promise<PeerTarget[]> => {
    await client.versions(url, base.config.electionTimeoutMs);
    return [hashes.target({ id, peerUrls: [url] }, databaseBytes)];
  };
  const probes = witnesses
    .filter(({ id }) => !isIsolated(id))
    .map(({ id, peerUrls }) => Promise.any(peerUrls.map((url) => probe(id, url))).catch(() => []));
  return (await Promise.all(probes)).flat();
}

/** Whether this member is a learner that promotes itself once its database is verified. */
export function awaitsPromotion({ base }: WitnessParts, members: readonly ClusterMember[]): boolean {
  const { config, bootstrapped } = base;
  return config.promotesOnRequest && members.some(({ id, isLearner }) => id === bootstrapped.memberId && isLearner);
}

export function verdictOf({ agreeing, differing, declining }: Tally, witnesses: number): SnapshotVerdict {
  return snapshotVerdict({
    witnesses,
    agreeing: agreeing.length,
    differing: differing.flat().length,
    declining: declining.length,
  });
}

export function mismatchFields(senderId: bigint, { revision, agreeing, differing }: Tally): Record<string, unknown> {
  return {
    "remote-snapshot-sender-id": formatId(senderId),
    revision,
    "agreeing-peer-ids": agreeing.map(formatId),
    "differing-peer-ids": differing.flat().map(formatId),
    advice: mismatchAdvice,
  };
}
