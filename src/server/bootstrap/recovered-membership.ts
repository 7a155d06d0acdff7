/** Logs the membership recovered from the database at a restart, with etcd's messages. */
import { formatId } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import { formatMinor, formatVersion, releaseFor, type Version } from "../../membership/version.ts";
import type { Logger } from "../../platform/logger.ts";

export interface RecoveredMembership {
  readonly membership: Membership;
  readonly requestedVersion: Version;
  readonly clusterId: bigint;
  readonly memberId: bigint;
}

export function logRecoveredMembership(
  log: Logger,
  { membership, requestedVersion, clusterId, memberId }: RecoveredMembership,
): void {
  const { clusterVersion, downgrade } = membership;
  if (downgrade.enabled) {
    log.info("cluster is downgrading to target version", {
      "target-cluster-version": downgrade.targetVersion,
      "current-server-version": formatVersion(releaseFor([requestedVersion, clusterVersion])),
    });
  }
  for (const { id, peerUrls, isLearner } of membership.members()) {
    log.info("recovered/added member from store", {
      "cluster-id": formatId(clusterId),
      "local-member-id": formatId(memberId),
      "recovered-remote-peer-id": formatId(id),
      "recovered-remote-peer-urls": peerUrls,
      "recovered-remote-peer-is-learner": isLearner,
    });
  }
  if (clusterVersion === undefined) return;
  log.info("set cluster version from store", { "cluster-version": formatMinor(clusterVersion) });
  log.info("enabled capabilities for version", { "cluster-version": formatMinor(clusterVersion) });
}
