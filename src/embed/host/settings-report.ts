/** The settings as `doctor` checks them. Members of different releases are compared, so the text of a value must not change. */
import { createHash } from "node:crypto";
import { resolve } from "node:path";
import type { AuditLog } from "../../audit/audit-log.ts";
import type { AuditRule } from "../../audit/rules.ts";
import { formatLocation } from "../../backup/store/location.ts";
import { formatDuration } from "../../base/duration.ts";
import type { AutoCompaction } from "../../server/contract/config.ts";
import type { DescribeResponse } from "../../wire/gen/quoratepb/host.ts";
import type { FlagName } from "../settings/flags.ts";
import type { Settings } from "../settings/settings.ts";

export type SettingsReport = Pick<DescribeResponse, "compared" | "mistakes">;
type Values = Partial<Record<FlagName | "quorate-space-compact=true", string | undefined>>;

const mistakesMax = 100;
/** `Status` has the quota, and `Statistics` the limits file. */
const plainFlags = [
  "heartbeat-interval",
  "election-timeout",
  "max-request-bytes",
  "max-txn-ops",
  "max-learners",
  "quorate-space-reclaim",
  "quorate-space-disarm",
] as const;

export function settingsReport(
  settings: Settings,
  audit: Pick<AuditLog, "rules" | "warnings"> | undefined,
): SettingsReport {
  const { values, member } = settings;
  const { compacts, historyMs } = member.space;
  const compared: Values = {
    ...Object.fromEntries(plainFlags.map((name) => [name, String(values[name])])),
    "auto-compaction-retention": compactionText(member.autoCompaction),
    "quorate-space-compact": String(compacts !== false),
    "quorate-space-compact=true": compacts === false ? undefined : presence(compacts === true),
    "quorate-space-history": compacts === false ? undefined : formatDuration(historyMs),
    "quorate-space-reserve-bytes": String(Math.max(-1, member.space.reserveBytes)),
    "quorate-audit-log": presence(audit !== undefined),
    "quorate-audit-strict": audit && String(values["quorate-audit-strict"]),
    "quorate-audit-rules": audit && rulesText(audit.rules),
    ...backupValues(settings),
  };
  return {
    compared: Object.entries(compared).flatMap(([name, value]) => (value === undefined ? [] : [{ name, value }])),
    mistakes: [...settings.mistakes, ...(audit?.warnings ?? [])].slice(0, mistakesMax),
  };
}

/** Each member may take its scheduled backups at its own times, into its own directory. */
function backupValues({ backup, continuousBackup }: Settings): Values {
  const either = continuousBackup ?? backup;
  const location = continuousBackup?.location;
  // A mistyped URL with credentials is a directory.
  const repository =
    location?.kind === "directory"
      ? resolve(location.path).replace(/[^/]*:.*@/s, "")
      : location && formatLocation(location);
  const { count = 0, ageMs = 0 } = either?.retention ?? {};
  const retention = [...(count > 0 ? [count] : []), ...(ageMs > 0 ? [formatDuration(ageMs)] : [])].join(",");
  return {
    "quorate-backup-url": repository ?? presence(false),
    "quorate-backup-interval": continuousBackup && formatDuration(continuousBackup.intervalMs),
    "quorate-backup-base-interval": continuousBackup && formatDuration(continuousBackup.baseIntervalMs),
    "quorate-backup-schedule": presence(backup !== undefined),
    "quorate-backup-retention": either && (retention || presence(false)),
    "quorate-backup-age-recipients": either && presence(either.recipientSources.length > 0),
  };
}

function compactionText(compaction: AutoCompaction): string {
  if (compaction.mode === "off") return presence(false);
  return compaction.mode === "periodic"
    ? formatDuration(compaction.retentionMs)
    : `${compaction.retentionRevisions} revisions`;
}

/** Independent of the file's path, comments and layout. */
function rulesText(rules: readonly AuditRule[]): string {
  if (rules.length === 0) return presence(false);
  const canonical = rules.map(({ record, users, certificates, classes, methods, prefixes }) => {
    const starts = prefixes?.map(({ start }) => Buffer.from(start).toString("hex"));
    return [record, ...[users, certificates, classes, methods, starts].map((list) => [...new Set(list)].sort())];
  });
  return `rules with fingerprint ${createHash("sha256").update(JSON.stringify(canonical)).digest("hex").slice(0, 12)}`;
}

function presence(isSet: boolean): string {
  return isSet ? "set" : "not set";
}
