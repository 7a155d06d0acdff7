/** Gathers the evidence on a received database, from the local rows and the witnesses, until `snapshotVerdict` needs no more. */
import { scanCanConfirm, type SnapshotVerdict, snapshotVerdict } from "../../../base/corruption-verdicts.ts";
import { PRESENT } from "../../../hashes/collector.ts";
import type { Comparison } from "../../../hashes/comparison.ts";
import type { PeerTarget } from "../../../hashes/peer-target.ts";
import { Membership } from "../../../membership/membership.ts";
import { type HashedBackend, hashedRevisions } from "../../../mvcc/hash-backend.ts";
import { slicerOf } from "../../../platform/slicer.ts";
import type { Backend } from "../../../storage/backend/backend.ts";
import { hashKv } from "../integrity/peer-hashes.ts";
import { compactRevisionOf, type SharedRevisions } from "./shared-revisions.ts";
import {
  awaitsPromotion,
  evidenceOf,
  isLearnerAmong,
  probeSender,
  type Sender,
  type Witnesses,
  witnessesOnReceipt,
  type WitnessParts,
} from "./snapshot-witnesses.ts";

export interface ReceivedCopy {
  readonly copy: Backend;
  readonly senderId: bigint;
  /** Whether the local database is independent of its peers. */
  readonly isLocalVerified: boolean;
  /** The sender of an earlier snapshot that the present local rows contradicted, and that the witnesses did not confirm. */
  readonly suspectId: bigint | undefined;
  /** Reads the copy when it is first called. @throws {CorruptionError} if one of its rows cannot be read. */
  readonly hashCopy: () => Promise<HashedBackend["hash"]>;
  /** Reads both databases. */
  readonly compareRows: () => Promise<SharedRevisions>;
}

export interface Judgement {
  readonly verdict: SnapshotVerdict;
  readonly found: Comparison;
  readonly sender: Sender;
  readonly witnesses: Witnesses;
  /** Undefined if the verdict did not need them. */
  readonly rows?: SharedRevisions;
}

export async function judgeCopy(parts: WitnessParts, received: ReceivedCopy): Promise<Judgement> {
  const { copy, senderId, suspectId } = received;
  const { config, bootstrapped } = parts.base;
  const members = Membership.open(copy, Infinity).members();
  const [witnesses, sender] = await Promise.all([
    witnessesOnReceipt(parts, members, senderId, copy.size),
    probeSender(parts, members, senderId),
  ]);
  const { reachable } = witnesses;
  const unasked = {
    witnesses: witnesses.ids.length,
    agreeing: 0,
    differing: 0,
    isSenderCopy: sender.isIndependent !== true,
  };
  const mayScan = awaitsPromotion(parts, members) && scanCanConfirm(unasked, reachable.length);
  const first = await askWitnesses(parts, received, witnesses, mayScan);
  const firstEvidence = evidenceOf(parts, witnesses, sender, first);
  // The local rows could not change this verdict. An upstream witness, however, may be an unverified copy of the sender.
  if (snapshotVerdict({ ...firstEvidence, isContradicted: true }) === "confirmed") {
    const agreeing = reachable.filter(({ id }) => first.confirming(bootstrapped.memberId).includes(id));
    const areUpstream = await Promise.all(agreeing.map((witness) => witness.isUpstream()));
    if (areUpstream.includes(false)) return { verdict: "confirmed", found: first, sender, witnesses };
  }
  const rows = await received.compareRows();
  // A repair that has found a corrupt peer must not install that peer's data again.
  const isContradicted = rows.differing.size > 0 || config.corruptPeerIds?.includes(senderId) === true;
  const local = { isContradicted, isAlone: reachable.length === 0, isLearner: isLearnerAmong(parts, members) };
  // A difference justifies the scan of large upstream witnesses, but not again for each snapshot of the same leader.
  const hasDifference = isContradicted || first.differs || suspectId !== undefined;
  const isUndecided =
    first.absent("omitted").length > 0 && snapshotVerdict({ ...firstEvidence, ...local }) !== "confirmed";
  const needsScan = hasDifference && isUndecided && suspectId !== senderId;
  const found = needsScan ? await askWitnesses(parts, received, witnesses, true) : first;
  const evidence = { ...evidenceOf(parts, witnesses, sender, found), ...local };
  const verdict = snapshotVerdict(evidence);
  const judgement = { verdict, found, sender, witnesses, rows };
  if (verdict === "confirmed" || !found.differs || isContradicted || !rows.hasEqual || !received.isLocalVerified)
    return judgement;
  if (snapshotVerdict({ ...evidence, isSupported: true }) !== "confirmed") return judgement;
  const dissenters = reachable.filter(({ id }) => found.against(bootstrapped.memberId).differing.flat().includes(id));
  const isSupported = await contradictsAll(parts, received, dissenters);
  return { ...judgement, verdict: snapshotVerdict({ ...evidence, isSupported }) };
}

/** The copy is hashed even if no witness may be asked. @throws {CorruptionError} if one of its rows cannot be read. */
async function askWitnesses(
  { base, hashes }: WitnessParts,
  { copy, hashCopy }: ReceivedCopy,
  witnesses: Witnesses,
  mayScan: boolean,
): Promise<Comparison> {
  const revisions = await slicerOf(base.platform.clock).run("snapshot verification", hashedRevisions(copy));
  const [responses, hash] = await Promise.all([hashes.askEarly(witnesses, revisions, mayScan), hashCopy()]);
  return hashes.confirm(witnesses, hash, mayScan, responses);
}

/** Whether the local database differs from each of these witnesses. Their hashes show that only until the next compaction. */
async function contradictsAll(
  { base, state, hashes }: WitnessParts,
  { copy, suspectId }: ReceivedCopy,
  witnesses: readonly PeerTarget[],
): Promise<boolean> {
  const others = witnesses.filter(({ id }) => id !== suspectId);
  if (others.length === 0) return true;
  if (compactRevisionOf(copy) > Math.max(0, state.store.compactRevision)) return false;
  const own = await hashKv({ store: state.store, clock: base.platform.clock }, PRESENT);
  const found = await hashes.confirm({ reachable: others, sufficient: 1 }, own, true);
  return found.against(base.bootstrapped.memberId).differing.flat().length === others.length;
}
