/** The witnesses of a received snapshot: the members that its copy is compared with. */
import { type SnapshotEvidence, sufficientWitnesses } from "../../../base/corruption-verdicts.ts";
import { SMALL_DATABASE_BYTES_MAX } from "../../../hashes/collector.ts";
import type { Comparison } from "../../../hashes/comparison.ts";
import { askIfVerified, requestVerification } from "../../../hashes/verification-requests.ts";
import { type ClusterMember, formatId } from "../../../membership/member.ts";
import type { PeerClient } from "../../../peer/client.ts";
import type { MemberState } from "../../apply/state.ts";
import type { MemberContext } from "../../consensus/member-context.ts";
import type { PeerHashes, WitnessTargets } from "../integrity/peer-hashes.ts";

export const mismatchAdvice = "run `quorate doctor`, then repair or replace the member whose data is wrong";

/** No sender waits for the verdict on an installed copy, and a scan that timed out would only be repeated. */
const INSTALLED_TIMEOUT_FACTOR = 4;

export interface WitnessParts {
  readonly base: MemberContext;
  readonly state: MemberState;
  readonly client: PeerClient;
  readonly hashes: PeerHashes;
  readonly isIsolated: (peerId: bigint) => boolean;
}

export interface Witnesses extends WitnessTargets {
  /** Without a second independent vote, all of these must agree. */
  readonly ids: readonly bigint[];
  /** The member that is replacing its corrupt files, and so holds no other data. */
  readonly repairingId?: bigint | undefined;
}

export interface Sender {
  readonly id: bigint;
  /** Its database was no unverified copy when it sent the snapshot. Undefined if that is unknown. */
  readonly isIndependent: boolean | undefined;
}

/**
 * Asks the voters other than the sender. A learner must not delay or reject a snapshot, so its turn comes after the installation.
 * A sender whose previous rows contradict its database holds other data, like a witness that does not respond.
 */
export async function witnessesOnReceipt(
  parts: WitnessParts,
  members: readonly ClusterMember[],
  senderId: bigint,
  databaseBytes: number,
): Promise<Witnesses> {
  const others = peersWithData(parts, members).filter(({ id }) => id !== senderId);
  const voters = others.filter(({ isLearner }) => !isLearner);
  const [reachable, sharesHash] = await Promise.all([
    reachableAmong(parts, voters, databaseBytes),
    askSender(parts, members, senderId, true),
  ]);
  const ids = [...others.map(({ id }) => id), ...(sharesHash === false ? [senderId] : [])];
  return { ids, reachable, sufficient: sufficientWitnesses(reachable.length) };
}

/**
 * The sender may have other data by now, so it is asked too. A learner can dispute the copy, but need not respond. Neither justifies
 * a scan of an upstream member.
 *
 * @param isRepairWaiting - a member that is repairing itself has asked for this verification. It sends no ID and responds to no peer,
 * so it is identified as the only absent member.
 */
export async function witnessesOfInstalled(
  parts: WitnessParts,
  senderId: bigint,
  isRepairWaiting: boolean,
): Promise<Witnesses & { readonly hasUpstreamSender: boolean }> {
  const members = parts.state.membership.members();
  const peers = peersWithData(parts, members);
  const voterIds = peers.filter(({ isLearner }) => !isLearner).map(({ id }) => id);
  const targets = await reachableAmong(parts, peers, parts.state.backend.size, INSTALLED_TIMEOUT_FACTOR);
  const voters = targets.filter(({ id }) => id !== senderId && voterIds.includes(id));
  const others = targets.filter((target) => !voters.includes(target));
  const areUpstream = await Promise.all(others.map((other) => other.isUpstream().catch(() => undefined)));
  const hasUpstreamSender = others.some(({ id }, at) => id === senderId && areUpstream[at] === true);
  const presentIds = [parts.base.bootstrapped.memberId, ...targets.map(({ id }) => id)];
  const absent = members.filter(({ id }) => !presentIds.includes(id));
  return {
    repairingId: isRepairWaiting && absent.length === 1 ? absent[0].id : undefined,
    ids: voterIds.filter((id) => id !== senderId || !hasUpstreamSender),
    reachable: [...voters, ...others.filter((_, at) => areUpstream[at] === false)],
    sufficient: sufficientWitnesses(voters.length),
    hasUpstreamSender,
  };
}

/** A member without a name has never started. */
function peersWithData({ base }: WitnessParts, members: readonly ClusterMember[]): ClusterMember[] {
  const excluded = [base.bootstrapped.memberId, ...(base.config.corruptPeerIds ?? [])];
  return members.filter(({ id, name }) => name !== "" && !excluded.includes(id));
}

/** A probe keeps a dead witness from delaying the snapshot by a request timeout. An isolated one has other data. */
async function reachableAmong(
  { base, client, hashes, isIsolated }: WitnessParts,
  members: readonly ClusterMember[],
  databaseBytes: number,
  timeoutFactor = 1,
): Promise<Witnesses["reachable"]> {
  const probe = async (id: bigint, url: string): Promise<Witnesses["reachable"]> => {
    await client.versions(url, base.config.electionTimeoutMs);
    return [hashes.target({ id, peerUrls: [url] }, databaseBytes, { acceptsCopy: true, timeoutFactor })];
  };
  const probes = members
    .filter(({ id }) => !isIsolated(id))
    .map(({ id, peerUrls }) => Promise.any(peerUrls.map((url) => probe(id, url))).catch(() => []));
  return (await Promise.all(probes)).flat();
}

/** Asks the sender whether its own database is verified. Never rejects. */
export async function probeSender(parts: WitnessParts, members: readonly ClusterMember[], id: bigint): Promise<Sender> {
  return { id, isIndependent: await askSender(parts, members, id, false) };
}

/**
 * Whether the sender would provide a hash; undefined without a response.
 *
 * @param acceptsCopy - an unverified sender then declines only if its previous rows contradict its database.
 */
function askSender(
  { base, client }: WitnessParts,
  members: readonly ClusterMember[],
  id: bigint,
  acceptsCopy: boolean,
): Promise<boolean | undefined> {
  const probe = (url: string): Promise<boolean> =>
    askIfVerified((revision) =>
      client.hashKv(url, base.bootstrapped.clusterId, revision, base.config.electionTimeoutMs, acceptsCopy),
    );
  const urls = members.find((member) => member.id === id)?.peerUrls ?? [];
  return Promise.any(urls.map(probe)).catch(() => undefined);
}

/** @param found - has the hash of the copy under this member's ID. */
export function evidenceOf(
  { base }: WitnessParts,
  { ids, repairingId }: Witnesses,
  sender: Sender,
  found: Comparison,
): SnapshotEvidence {
  const { agreeing, differing } = found.against(base.bootstrapped.memberId);
  const isCopy = (id: bigint): boolean => found.copies.has(id);
  const confirming = found.confirming(base.bootstrapped.memberId).filter((id) => ids.includes(id));
  return {
    witnesses: ids.length,
    agreeing: confirming.length,
    agreeingCopies: agreeing.filter((id) => isCopy(id) && ids.includes(id)).length,
    differing: differing.flat().filter((id) => !isCopy(id) && ids.includes(id)).length,
    hasDifferingCopy: differing.flat().some((id) => isCopy(id) || !ids.includes(id)),
    unreadable: ids.filter((id) => id === repairingId || found.absent("corrupt").includes(id)).length,
    isSenderCopy: sender.isIndependent !== true || confirming.includes(sender.id),
  };
}

/** Whether a hash is missing until large upstream members compact. */
export function awaitsCompactions({ reachable }: Witnesses, found: Comparison): boolean {
  const missing = found.absent("omitted", "unverified");
  return reachable.some(({ id, databaseBytes }) => missing.includes(id) && databaseBytes > SMALL_DATABASE_BYTES_MAX);
}

/** Asks the unverified voters to end their deferral, in turn, because each may scan an upstream member. Never rejects. */
export async function requestVerifications({ ids, reachable }: Witnesses, found: Comparison): Promise<void> {
  const unverified = [...found.copies, ...found.absent("unverified")];
  for (const witness of reachable.filter(({ id }) => ids.includes(id) && unverified.includes(id)))
    await requestVerification((revision) => witness.hashKv(revision)).catch(() => undefined);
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
