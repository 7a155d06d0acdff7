/** The fields of the `starting an etcd server` log entry: the effective configuration, with etcd's field names. */
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { formatDuration } from "../../base/duration.ts";
import { formatVersion, releaseFor } from "../../membership/version.ts";
import type { Disk } from "../../platform/disk.ts";
import { QUOTA_BYTES_DEFAULT } from "../../server/apply/quota.ts";
import type { MemberConfig } from "../../server/contract/config.ts";
import type { Settings } from "../settings/settings.ts";
import { goArchitecture } from "../version.ts";

type Fields = Record<string, unknown>;

export function effectiveConfiguration(settings: Settings, localAddress: string | undefined, disk: Disk): Fields {
  return {
    ...program(settings.member),
    ...storage(settings, disk),
    ...addresses(settings, localAddress),
    ...behaviour(settings),
    ...discovery(settings),
    "downgrade-check-interval": formatDuration(settings.member.downgradeCheckTimeMs),
    "max-learners": settings.member.maxLearners,
    "v2-deprecation": settings.values["v2-deprecation"],
  };
}

function program({ requestedVersion }: MemberConfig): Fields {
  return {
    "etcd-version": formatVersion(releaseFor([requestedVersion])),
    "git-sha": "quorate",
    "go-version": `node${process.versions.node}`,
    "go-os": process.platform,
    "go-arch": goArchitecture(),
    // One thread does nearly all of the work.
    "max-cpu-set": 1,
    "max-cpu-available": availableParallelism(),
  };
}

function storage({ member, values }: Settings, disk: Disk): Fields {
  const memberDir = join(member.dataDir, "member");
  return {
    "member-initialized": disk.exists(member.walDir ?? join(memberDir, "wal")),
    name: member.name,
    "data-dir": member.dataDir,
    "wal-dir": values["wal-dir"],
    "wal-dir-dedicated": values["wal-dir"],
    "member-dir": memberDir,
    "force-new-cluster": member.forceNewCluster,
    "heartbeat-interval": formatDuration(member.heartbeatIntervalMs),
    "election-timeout": formatDuration(member.electionTimeoutMs),
    "initial-election-tick-advance": member.initialElectionTickAdvance,
    "snapshot-count": member.snapshotCount,
    "max-wals": member.maxWals,
    "max-snapshots": member.maxSnapshots,
    "snapshot-catchup-entries": member.snapshotCatchUpEntries,
  };
}

function addresses({ values, member }: Settings, localAddress: string | undefined): Fields {
  return {
    "initial-advertise-peer-urls": member.initialAdvertisePeerUrls,
    "listen-peer-urls": values["listen-peer-urls"],
    "advertise-client-urls": member.advertiseClientUrls,
    "listen-client-urls": values["listen-client-urls"],
    "listen-metrics-urls": values["listen-metrics-urls"],
    "local-address": localAddress ?? "",
    cors: values.cors,
    "host-whitelist": values["host-whitelist"],
    "initial-cluster": values["initial-cluster"],
    "initial-cluster-state": member.initialClusterState,
    "initial-cluster-token": member.initialClusterToken,
  };
}

function behaviour({ values, member, gatesText }: Settings): Fields {
  const { autoCompaction } = member;
  const retention =
    autoCompaction.mode === "revision"
      ? values["auto-compaction-retention"]
      : formatDuration(autoCompaction.mode === "off" ? 0 : autoCompaction.retentionMs);
  return {
    "quota-backend-bytes": member.quotaBackendBytes === 0 ? QUOTA_BYTES_DEFAULT : member.quotaBackendBytes,
    "max-request-bytes": member.maxRequestBytes,
    "max-concurrent-streams": values["max-concurrent-streams"],
    "pre-vote": member.preVote,
    "feature-gates": gatesText,
    "initial-corrupt-check": member.initialCorruptCheck,
    "corrupt-check-time-interval": formatDuration(member.corruptCheckTimeMs),
    "compact-check-time-interval": formatDuration(values["compact-hash-check-time"]),
    "auto-compaction-mode": values["auto-compaction-mode"],
    "auto-compaction-retention": retention,
    "auto-compaction-interval": retention,
  };
}

function discovery({ values }: Settings): Fields {
  return {
    "discovery-token": values["discovery-token"],
    "discovery-endpoints": values["discovery-endpoints"].join(","),
    "discovery-dial-timeout": formatDuration(values["discovery-dial-timeout"]),
    "discovery-request-timeout": formatDuration(values["discovery-request-timeout"]),
    "discovery-keepalive-time": formatDuration(values["discovery-keepalive-time"]),
    "discovery-keepalive-timeout": formatDuration(values["discovery-keepalive-timeout"]),
    "discovery-insecure-transport": values["discovery-insecure-transport"],
    "discovery-insecure-skip-tls-verify": values["discovery-insecure-skip-tls-verify"],
    "discovery-cert": values["discovery-cert"],
    "discovery-key": values["discovery-key"],
    "discovery-cacert": values["discovery-cacert"],
    "discovery-user": values["discovery-user"],
  };
}
