/**
 * Builds validated settings from the command line, environment and configuration file: precedence, deprecated names,
 * feature gates and derived defaults. With a file, flags and variables are ignored. Setting both a flag and its
 * variable is an error.
 */
import { totalmem } from "node:os";
import { messageOf } from "../../base/errors.ts";
import { type NamedUrls, parseUrlsMap } from "../../membership/peer-urls.ts";
import { toMinor, v36, v37 } from "../../membership/version.ts";
import type { AutoCompaction, MemberConfig } from "../../server/contract/config.ts";
import { memberConfig } from "../../server/contract/config.ts";
import { memoryBudget } from "../../server/contract/memory-budget.ts";
import { parseDuration } from "../../base/duration.ts";
import { oddCharacterHint } from "../../base/odd-characters.ts";
import { normalizeFilePath } from "../../base/file-path.ts";
import { variableText } from "../../base/user-text.ts";
import type { Logger } from "../../platform/logger.ts";
import {
  backupSettings,
  type BackupSettings,
  type ContinuousSettings,
  continuousSettings,
  restoreSourceOf,
} from "../../backup/backup-settings.ts";
import type { RepositoryLocation } from "../../backup/store/location.ts";
import { parseConfigFile } from "./config-file.ts";
import { addEnvironment, variableOf } from "./environment.ts";
import { defaultGatesVariable, resolveGates, formatGates, type GateValues } from "./feature-gates.ts";
import { defaultValues, flags, formerNames, type Flag, type FlagName, type FlagValues } from "./flags.ts";
import { ignoredSettings, overriddenByFile } from "./ignored-settings.ts";
import { chooseMemoryLimit, type MemoryLimit } from "./memory-limit.ts";
import { unsupportedFlagError } from "./unsupported-flags.ts";
import type { ParsedArguments } from "./parse.ts";
import { rejectBothNames, validate } from "./validate.ts";
import { valueMistakes } from "./value-mistakes.ts";

export interface Settings {
  readonly values: FlagValues;
  readonly gates: GateValues;
  /** The feature gates that were set, formatted for the server log. */
  readonly gatesText: string;
  readonly member: MemberConfig;
  readonly memoryLimit: MemoryLimit;
  /** Undefined: no scheduled backups. */
  readonly backup: BackupSettings | undefined;
  readonly continuousBackup: ContinuousSettings | undefined;
  /** `--quorate-auto-join-restore-url`. */
  readonly restoreSource: RepositoryLocation | undefined;
  /** Warnings about deprecated names and ignored lines of the file, to be logged once logging is set up. */
  readonly warnings: readonly string[];
  /** The warnings about settings that were probably meant differently. `doctor` shows them. */
  readonly mistakes: readonly string[];
  /** The file that the settings came from. */
  readonly file: string | undefined;
}

export interface SettingsSources {
  readonly environment: Readonly<Record<string, string | undefined>>;
  /** The file's text, decoded. @throws {Error} with the system's text when the file cannot be read. */
  readFile(path: string): string;
  /** Whether a file or directory exists. If omitted, no path exists. */
  exists?(path: string): boolean;
  /** The memory limit of the process's cgroup, if it has one. */
  readonly cgroupBytes?: number | undefined;
  /** The logger to use until the logging settings are known. */
  readonly log: Logger;
}

/** @throws {Error} with etcd's text. */
export function resolveSettings(parsed: ParsedArguments, sources: SettingsSources): Settings {
  if (parsed.rest.length > 0) {
    const [word] = parsed.rest;
    throw new Error(`${JSON.stringify(word)} is not a valid flag${oddCharacterHint(word)}`);
  }
  const file =
    (parsed.given.get("config-file") as string | undefined) ||
    variableText(sources.environment[variableOf("config-file")] ?? "") ||
    undefined;
  const fromFile = file === undefined ? undefined : parseConfigFile(sources.readFile(file), file);
  const given = fromFile?.given ?? new Map(parsed.given);
  if (file === undefined) {
    addEnvironment(sources.environment, given, sources.log, (path) => sources.exists?.(path) ?? false);
  }
  rejectBothNames(given);
  const values = withGiven(given);
  validate({ values, given, fromFile: file !== undefined });
  const gates = resolveGates(values["feature-gates"], given, sources.environment[defaultGatesVariable]);
  const unsupportedReason = unsupportedFlagError(values);
  if (unsupportedReason !== undefined) throw new Error(unsupportedReason);
  const restoreSource = restoreSourceOf(values);
  const backup = backupSettings(values);
  const continuousBackup = continuousSettings(values);
  const ignored =
    file === undefined
      ? ignoredSettings(parsed, sources.environment, given)
      : overriddenByFile(parsed, sources.environment, values);
  const { warnings: misread, corrections } = valueMistakes(values);
  Object.assign(values, corrections);
  const mistakes = [...(fromFile?.mistakes ?? []), ...ignored, ...misread];
  const warnings = [...(fromFile?.warnings ?? []), ...ignored, ...misread, ...warningsFor(values, gates, given)];
  const gatesText = formatGates(gates, values["feature-gates"], given);
  const memoryLimit = chooseMemoryLimit(
    values["quorate-memory-limit"],
    sources.environment["GOMEMLIMIT"],
    sources.cgroupBytes,
  );
  const member = toMemberConfig(values, gates, memoryLimit, given.has("quorate-space-history"));
  return {
    values,
    gates,
    gatesText,
    member,
    memoryLimit,
    backup,
    continuousBackup,
    restoreSource,
    warnings,
    mistakes,
    file,
  };
}

/** A copy of the settings with some flags changed. */
export function withValues(settings: Settings, changes: Partial<FlagValues>): Settings {
  const values = { ...settings.values, ...changes };
  const { gates, memoryLimit, member } = settings;
  return { ...settings, values, member: toMemberConfig(values, gates, memoryLimit, member.space.isHistoryExplicit) };
}

/** Applies the defaults, then the given values, then copies the values of deprecated flags to their successors. */
function withGiven(given: ReadonlyMap<FlagName, unknown>): FlagValues {
  const values = Object.assign(defaultValues(), Object.fromEntries(given));
  for (const [former, successor] of formerNames) {
    if (given.has(former)) Object.assign(values, { [successor]: values[former] });
  }
  if (values.join.length > 0) clearJoinDefaults(values, given);
  const usesDiscovery =
    values.discovery !== "" || values["discovery-srv"] !== "" || values["discovery-endpoints"].length > 0;
  if (!given.has("initial-cluster") && !usesDiscovery) {
    values["initial-cluster"] = values["initial-advertise-peer-urls"]
      .map((url) => `${values.name || "default"}=${url}`)
      .join(",");
  }
  if (values["data-dir"] === "") values["data-dir"] = `${values.name}.etcd`;
  values["raft-read-timeout"] = Math.max(values["raft-read-timeout"], 5000);
  values["raft-write-timeout"] = Math.max(values["raft-write-timeout"], 5000);
  if (values["v2-deprecation"] !== "write-only-skip-check") values["v2-deprecation"] = "write-only";
  return values;
}

/**
 * With `--join`, settings that were not given come from the cluster (join-settings.ts), so their defaults are cleared.
 */
function clearJoinDefaults(values: FlagValues, given: ReadonlyMap<FlagName, unknown>): void {
  values["initial-cluster-state"] = "existing";
  const urlFlags = ["initial-advertise-peer-urls", "listen-peer-urls", "advertise-client-urls", "listen-client-urls"];
  for (const name of urlFlags as (keyof FlagValues)[]) if (!given.has(name)) Object.assign(values, { [name]: [] });
}

function warningsFor(values: FlagValues, gates: GateValues, given: ReadonlyMap<FlagName, unknown>): string[] {
  const warnings: string[] = [];
  if (!given.has("data-dir")) warnings.push("'data-dir' was empty; using default");
  if (values.name === "default") {
    warnings.push(
      "it isn't recommended to use default name, please set a value for --name. " +
        "Note that etcd might run into issue when multiple members have the same default name",
    );
  }
  if (gates.LeaseCheckpoint && !gates.LeaseCheckpointPersist) {
    warnings.push(
      "Detected that checkpointing is enabled without persistence. Consider enabling feature gate LeaseCheckpointPersist",
    );
  }
  const retention = values["auto-compaction-retention"];
  if (values["auto-compaction-mode"] === "revision" && retention !== "" && !isBareNumber(retention)) {
    warnings.push(
      `--auto-compaction-retention=${retention} is a duration, but --auto-compaction-mode=revision counts ` +
        "revisions: nearly all history is kept. For a duration omit the mode; for revisions specify a number",
    );
  }
  if (values["memory-mlock"]) {
    warnings.push(
      "--memory-mlock locks nothing: database pages are read through a bounded cache and never mapped; to keep the process out of swap, set MemorySwapMax=0 or run without swap",
    );
  }
  for (const name of given.keys()) {
    const { deprecated }: Flag<unknown> = flags[name];
    if (deprecated) warnings.push(deprecated);
  }
  return warnings;
}

function toMemberConfig(
  values: FlagValues,
  gates: GateValues,
  memoryLimit: MemoryLimit,
  isHistoryExplicit: boolean,
): MemberConfig {
  return memberConfig({
    name: values.name,
    dataDir: values["data-dir"],
    walDir: values["wal-dir"] === "" ? undefined : normalizeFilePath(values["wal-dir"]),
    snapshotCount: values["snapshot-count"],
    snapshotCatchUpEntries: Math.max(values["snapshot-catchup-entries"], 1),
    maxSnapshots: values["max-snapshots"],
    maxWals: values["max-wals"],
    heartbeatIntervalMs: values["heartbeat-interval"],
    electionTimeoutMs: values["election-timeout"],
    initialElectionTickAdvance: values["initial-election-tick-advance"],
    preVote: values["pre-vote"],
    quotaBackendBytes: values["quota-backend-bytes"],
    space: {
      reclaims: values["quorate-space-reclaim"],
      compacts: values["quorate-space-compact"],
      historyMs: values["quorate-space-history"],
      isHistoryExplicit,
      disarms: values["quorate-space-disarm"],
      reserveBytes: values["quorate-space-reserve-bytes"],
      volumeReserveBytes: values["quorate-space-volume-reserve-bytes"],
    },
    backendBatchIntervalMs: values["backend-batch-interval"] || 100,
    backendBatchLimit: values["backend-batch-limit"] || 10_000,
    bootstrapDefragThresholdMegabytes: values["bootstrap-defrag-threshold-megabytes"],
    memory: memoryBudget(memoryLimit.bytes, totalmem()),
    unsafeNoFsync: values["unsafe-no-fsync"],
    maxRequestBytes: values["max-request-bytes"],
    maxTxnOps: values["max-txn-ops"],
    initialAdvertisePeerUrls: values["initial-advertise-peer-urls"],
    advertiseClientUrls: values["advertise-client-urls"],
    initialCluster: initialMembersOf(values),
    initialClusterState: values["initial-cluster-state"],
    initialClusterToken: values.discovery || values["discovery-token"] || values["initial-cluster-token"],
    strictReconfigCheck: values["strict-reconfig-check"],
    maxLearners: values["max-learners"],
    forceNewCluster: values["force-new-cluster"],
    skipsV2KeysCheck: values["v2-deprecation"] === "write-only-skip-check",
    clientCertAuth: values["client-cert-auth"],
    authToken: values["auth-token"],
    authTokenTtlSeconds: values["auth-token-ttl"],
    bcryptCost: values["bcrypt-cost"],
    autoCompaction: parseAutoCompaction(values["auto-compaction-mode"], values["auto-compaction-retention"]),
    compactionBatchLimit: values["compaction-batch-limit"] || 1000,
    compactionSleepIntervalMs: values["compaction-sleep-interval"] || 10,
    leaseCheckpoint: gates.LeaseCheckpoint,
    leaseCheckpointPersist: gates.LeaseCheckpointPersist,
    fastLeaseKeepAlive: gates.FastLeaseKeepAlive,
    priorityRequest: gates.PriorityRequest,
    applyAhead: values["quorate-apply-ahead"],
    fairScheduling: values["quorate-fair-scheduling"],
    warningApplyDurationMs: values["warning-apply-duration"],
    warningUnaryRequestDurationMs: values["warning-unary-request-duration"] || 300,
    watchProgressNotifyIntervalMs: values["watch-progress-notify-interval"] || 600_000,
    initialCorruptCheck: gates.InitialCorruptCheck,
    corruptCheckTimeMs: values["corrupt-check-time"],
    compactHashCheckTimeMs: gates.CompactHashCheck ? values["compact-hash-check-time"] : 0,
    downgradeCheckTimeMs: values["downgrade-check-time"],
    promotesOnRequest: values["quorate-auto-promote"] || values["quorate-repair"] || values["quorate-auto-join"],
    requestedVersion: toMinor({ "3.6": v36, "3.7": v37 }[values["quorate-etcd-version"]]),
  });
}

/**
 * The initial members according to the flags: only this member with a discovery service, and none yet with DNS. A
 * malformed list counts as empty here; it matters only at the first start, which rejects it (discovery-settings.ts).
 */
function initialMembersOf(values: FlagValues): NamedUrls[] {
  if (values["discovery-srv"] !== "") return [];
  if (values.discovery !== "" || values["discovery-endpoints"].length > 0) {
    return [{ name: values.name, peerUrls: values["initial-advertise-peer-urls"] }];
  }
  try {
    return parseUrlsMap(values["initial-cluster"]);
  } catch {
    return [];
  }
}

/** A well-formed setting that etcd rejects only at startup, not while parsing flags. */
export class StartSettingError extends Error {
  override readonly name = "StartSettingError";
}

/**
 * A bare number means hours or revisions. In both modes, upstream etcd parses any other text as a duration; in revision
 * mode it uses the nanoseconds as the number of revisions.
 *
 * @throws {StartSettingError} with etcd's text.
 */
export function parseAutoCompaction(mode: string, retention: string): AutoCompaction {
  if (retention === "") return { mode: "off" };
  const isRevisions = mode === "revision";
  const isNumber = isBareNumber(retention);
  let amount: number;
  try {
    amount = isNumber ? Number(retention) : parseDuration(retention);
  } catch (cause) {
    const text = messageOf(cause);
    throw new StartSettingError(`error parsing CompactionRetention: ${text}`, { cause });
  }
  if (amount < 0) {
    // Upstream etcd accepts this and compacts continuously (GHSA-pm3m-32r3-7mfh).
    throw new StartSettingError(`--auto-compaction-retention must not be negative, is ${JSON.stringify(retention)}`);
  }
  if (amount === 0) return { mode: "off" };
  if (!isRevisions) return { mode: "periodic", retentionMs: isNumber ? amount * 3_600_000 : amount };
  const revisions = isNumber ? amount : Math.round(amount * 1e6);
  return { mode: "revision", retentionRevisions: Math.min(revisions, Number.MAX_SAFE_INTEGER) };
}

function isBareNumber(retention: string): boolean {
  return /^[+-]?\d+$/.test(retention) && Number(retention) >= 0;
}
