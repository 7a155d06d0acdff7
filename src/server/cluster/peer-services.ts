/** The implementation of this member's peer endpoints. */
import { CorruptionError } from "../../base/corruption.ts";
import { promised } from "../../base/promised.ts";
import { anonymous } from "../../auth/caller.ts";
import { bareToken } from "../../auth/tokens.ts";
import { declined } from "../../hashes/declined.ts";
import { isVerificationRequest } from "../../hashes/verification-requests.ts";
import { formatVersion } from "../../membership/version.ts";
import type { PeerServices, RevisionHash } from "../../peer/handlers.ts";
import { notRenewed } from "../../peer/renewal-batch.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { MemberState } from "../apply/state.ts";
import type { Consensus } from "../consensus/consensus.ts";
import type { LeaseExpiry } from "../background/lease-expiry.ts";
import type { LeaseRequests } from "./lease-requests.ts";
import type { Reconfiguration } from "./reconfiguration.ts";
import type { OwnVersion } from "./own-version.ts";
import { hashKv } from "./integrity/peer-hashes.ts";
import type { UnverifiedDatabase } from "./snapshots/unverified-database.ts";
import { storageVersion } from "./version-monitor.ts";

export interface PeerServicesParts {
  readonly memberId: bigint;
  readonly clusterId: bigint;
  readonly log: Logger;
  readonly clock: Clock;
  readonly state: MemberState;
  readonly ownVersion: OwnVersion;
  readonly consensus: Consensus;
  readonly database: UnverifiedDatabase;
  readonly changes: Reconfiguration;
  readonly leaseRequests: LeaseRequests;
  readonly leases: LeaseExpiry;
  /** @see MemberConfig.promotesOnRequest */
  readonly promotesOnRequest: boolean;
}

export function peerServices(parts: PeerServicesParts): PeerServices {
  const { clusterId, log, state, ownVersion, consensus, changes, leaseRequests, leases, promotesOnRequest } = parts;
  const { membership, auth, backend } = state;
  return {
    slicer: slicerOf(parts.clock),
    clusterId,
    log,
    members: () => membership.members(),
    versions: () => {
      const storage = storageVersion(backend);
      return {
        server: formatVersion(ownVersion.current),
        cluster: membership.clusterVersion === undefined ? "not_decided" : formatVersion(membership.clusterVersion),
        storage: storage === undefined ? "unknown" : formatVersion(storage),
      };
    },
    promoteMember: async (id, token) => {
      // A learner has no token. By setting the flag, the operator allows the promotion of any learner that has caught
      // up.
      const isAllowed = token === undefined && promotesOnRequest;
      if (auth.isEnabled && !isAllowed)
        auth.authorizer.requireAdmin(token === undefined ? anonymous : auth.callerOf(bareToken(token)));
      return await changes.promoteAsLeader(id);
    },
    renewLease: (id) => promised<number>((done) => leases.renewForPeer(id, done)),
    renewLeases: async (ids) => (await leases.tryRenewForPeer(ids)).map((ttl) => ttl ?? notRenewed),
    leaseTimeToLive: (id, withKeys) => leaseRequests.timeToLiveForPeer(id, withKeys),
    hashKv: (revision, acceptsCopy) => hashForPeer(parts, revision, acceptsCopy),
    downgradeEnabled: async () => {
      await consensus.confirmRead();
      return membership.downgrade.enabled;
    },
  };
}

async function hashForPeer(
  { memberId, database, state: { store, membership, backend }, clock }: PeerServicesParts,
  revision: number,
  acceptsCopy: boolean,
): Promise<RevisionHash> {
  if (isVerificationRequest(revision)) await database.verifyFor(acceptsCopy ? "promotion" : "repair");
  const { isVerified } = database;
  // The agreement of a contradicted copy would tell the receiver that no other data is left.
  if (!isVerified && (!acceptsCopy || database.isContradicted)) throw new Error(declined.unverified);
  // If a learner's hash differs, upstream etcd raises CORRUPT for the cluster, or refuses to start. A request for a future
  // revision only asks whether the database is verified.
  const isLearner = membership.member(memberId)?.isLearner ?? membership.members().length > 0;
  if (isLearner && !acceptsCopy && revision <= store.currentRevision) throw new Error(declined.learner);
  try {
    return { ...(await hashKv({ store, clock }, revision)), isCopy: !isVerified || isLearner };
  } catch (cause) {
    if (!(cause instanceof CorruptionError)) throw cause;
    backend.noteCorruption();
    throw new Error(`${declined.corrupt}: ${cause.message}`, { cause });
  }
}
