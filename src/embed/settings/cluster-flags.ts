/** The flags that a new member should share with its peers, for printed start commands. None of them holds a secret. */
import { formatDuration } from "../../base/duration.ts";
import type { ClusterSettings } from "../../wire/gen/quoratepb/host.ts";
import { type Flag, type FlagName, flagNames, flags, formerNames } from "./flags.ts";

const sharedSections: readonly Flag<unknown>["section"][] = [
  "Security",
  "Auth",
  "Checks, compaction and watches",
  "Version (quorate only)",
  "Space (quorate only)",
];

const sharedNames: readonly FlagName[] = [
  "quota-backend-bytes",
  "max-request-bytes",
  "max-txn-ops",
  "max-concurrent-streams",
  "max-learners",
  "heartbeat-interval",
  "election-timeout",
  "initial-election-tick-advance",
  "pre-vote",
  "strict-reconfig-check",
  "snapshot-count",
  "snapshot-catchup-entries",
  "auto-compaction-mode",
  "auto-compaction-retention",
  "grpc-keepalive-min-time",
  "grpc-keepalive-interval",
  "grpc-keepalive-timeout",
  "raft-read-timeout",
  "raft-write-timeout",
  "backend-batch-interval",
  "backend-batch-limit",
  "enable-grpc-gateway",
  "feature-gates",
  "quorate-auto-promote",
  "quorate-repair",
  "experimental-initial-corrupt-check",
  "experimental-compact-hash-check-enabled",
  "experimental-enable-lease-checkpoint",
  "experimental-enable-lease-checkpoint-persist",
];

/** Named without their values, which depend on the machine, may hold credentials, or exclude `--join`. */
export const omittedFlagNames: readonly FlagName[] = [
  "wal-dir",
  "listen-metrics-urls",
  "quorate-memory-limit",
  "quorate-auto-join",
  "quorate-audit-log",
  "quorate-backup-url",
  "quorate-backup-schedule",
];

const successors = new Map(formerNames);

export const clusterFlagNames = flagNames.filter((name) => {
  const current = successors.get(name) ?? name;
  return sharedNames.includes(current) || sharedSections.includes(flags[current].section);
});

/** The values that differ from their defaults, as `--name=value`. */
export function clusterSettings(values: ReadonlyMap<string, unknown>): ClusterSettings {
  const isSet = (name: FlagName): boolean =>
    values.has(name) &&
    // A member rejects a flag that is given under both of its names.
    !values.has(successors.get(name) ?? "") &&
    String(values.get(name)) !== String(flags[name].default);
  return {
    flags: clusterFlagNames.filter(isSet).map((name) => `--${name}=${formatValue(name, values.get(name))}`),
    omitted: omittedFlagNames.filter(isSet).map((name) => `--${name}`),
  };
}

function formatValue(name: FlagName, value: unknown): string {
  if (flags[name].kind.fileType === "time.Duration") return formatDuration(Number(value));
  if (name !== "auth-token") return String(value);
  // The keys are paths. A member ignores other options, so their contents are unknown.
  const [type, ...options] = String(value).split(",");
  const isUsed = (option: string): boolean => type === "jwt" && /^(sign-method|pub-key|priv-key|ttl)=/.test(option);
  return [type, ...options.filter(isUsed)].join(",");
}
