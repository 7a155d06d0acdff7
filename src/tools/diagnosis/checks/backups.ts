/** Backups that are too old or failing: continuous ones, scheduled snapshots, and those in a directory that the user names. */
import type { BackupSummary } from "../../../base/backup-summary.ts";
import { printableText } from "../../../base/printable-text.ts";
import { concernsOf, uploadLagMaxMs } from "../backup-concerns.ts";
import { reportedBackups } from "../reported-backups.ts";
import { isRunning, nowOf, type Observation, type ObservedMember, startedAtOf } from "../observation.ts";
import { connected } from "../shell.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import { counted, duration, listNames, utcTime } from "../text.ts";
import type { Step } from "../types.ts";
import { checkUnencrypted } from "./unencrypted-backups.ts";
import { backupSteps, change, type Draft, inspect, statusStep, thisMachine } from "./remedies.ts";

export const defaultBackupAgeMs = 86_400_000;
/** A daily backup is a little older than a day while the next one is taken. */
const scheduleSlack = 1.1;

export interface BackupDirectory {
  readonly path: string;
  /** Undefined if the directory is missing, or cannot be read. */
  readonly summary?: BackupSummary;
  readonly readError?: string;
  /** The backups that the retention keeps because later ones contradict them. */
  readonly retained?: readonly string[];
  /** The older backups that it keeps because the newest one was not compared with a peer. */
  readonly untilCompared?: readonly string[];
}

export interface BackupOptions {
  readonly maxBackupAgeMs?: number;
  readonly backupDirectory?: BackupDirectory | undefined;
}

const stale = { check: "stale-backup", severity: "warning" } as const;

/** By the label of `quorate_backup_problem`. A new timeline has no base at first, which counts only after a failure. */
const problemTexts = {
  recipients: { summary: "No base of the continuous backup is encrypted to the current age recipients" },
  damaged: { summary: "Objects that the continuous backup needs are missing or corrupt" },
  unreadable: { summary: "The store denies the members a read of the continuous backup" },
  mismatch: {
    summary: "The continuous backup differs from a member's database",
    advice:
      "One of them is corrupt. Retention keeps both until you resolve it; see docs/operations/continuous-backup.md#a-bad-backup.",
  },
  disputed: {
    summary: "The newest base of the continuous backup is disputed, and may hold corrupt data",
    advice: "Repair the corrupt member and clear the CORRUPT alarm, then run quorate backup base.",
  },
  "other-cluster": {
    summary: "The backup repository also holds another cluster, so a restore needs --timeline",
    advice: "Give each cluster its own repository. If this cluster replaced the other, run quorate backup adopt.",
  },
};

const postponedTexts = {
  summary: "The verification of the continuous backup is postponed",
  evidence: ["the replay does not fit the memory limit; the server log shows how much it needs"],
  advice: "Raise the memory limit, or run quorate backup verify --newest on another machine after each base.",
};

export function backupSummaries({ members, at }: Observation, { backupDirectory }: BackupOptions): BackupSummary[] {
  if (backupDirectory !== undefined) return [backupDirectory.summary ?? []].flat();
  return reportedBackups(
    members.flatMap(({ metrics }) => metrics ?? []),
    at,
  );
}

export function checkBackups(observation: Observation, options: BackupOptions): Draft[] {
  const { maxBackupAgeMs = defaultBackupAgeMs, backupDirectory } = options;
  const reporting = (name: string): ObservedMember[] =>
    observation.members.filter((member) => gauge(member, name) !== undefined);
  const continuous = reporting("lag_seconds");
  const scheduled = reporting("last_success_timestamp_seconds");
  if (continuous.length + scheduled.length === 0 && backupDirectory === undefined) {
    if (!observation.members.every(isRunning)) return [];
    const advice =
      "No member takes backups. If another tool does, ignore this; pass --dir to check a backup directory.";
    const steps = backupSteps(observation);
    return [{ ...stale, severity: "info", summary: "No backup is known", members: [], evidence: [], advice, steps }];
  }
  return [
    ...checkUnencrypted(observation),
    ...checkContinuous(continuous, observation, maxBackupAgeMs),
    ...scheduled.flatMap((member) => checkScheduled(member, observation, maxBackupAgeMs)),
    ...(backupDirectory === undefined ? [] : checkDirectory(backupDirectory, observation, maxBackupAgeMs)),
    ...(backupDirectory === undefined ? [] : checkRetained(backupDirectory, observation)),
  ];
}

function checkContinuous(members: readonly ObservedMember[], observation: Observation, ageMaxMs: number): Draft[] {
  if (members.length === 0) return [];
  const uploaders = members.filter((member) => gauge(member, "uploader") === 1);
  const names = (uploaders.length > 0 ? uploaders : members).map(({ name }) => name);
  const evidence = members.map(
    (member) => `${member.name}: ${counted(gauge(member, "failures_total") ?? 0, "failed operation")} since its start`,
  );
  const advice = `Check the repository's availability, free space and credentials. The server log of ${listNames(names)} has the cause.`;
  const finding = { ...stale, members: names, evidence, advice, steps: backupSteps(observation) };
  const lagSeconds = Math.min(...members.map((member) => gauge(member, "lag_seconds")!));
  // A member without a leader reports that time as its lag.
  if (members.some(({ hasQuorum }) => hasQuorum) && lagSeconds * 1000 > Math.min(uploadLagMaxMs, ageMaxMs)) {
    return [
      { ...finding, summary: `The continuous backup lacks the writes of the last ${duration(lagSeconds * 1000)}` },
    ];
  }
  const problems = Object.entries(problemTexts).filter(([kind]) =>
    members.some(({ metrics }) => metrics?.value("quorate_backup_problem", { kind }) === 1),
  );
  const steps = [...finding.steps, baseStep(observation)];
  if (problems.length > 0)
    return problems.map(([, texts]) => ({ ...finding, ...texts, ...(!("advice" in texts) && { steps }) }));
  const latest = (name: string): number => Math.max(...members.map((member) => gauge(member, name) ?? 0));
  if (latest("verification_last_timestamp_seconds") > latest("verification_last_success_timestamp_seconds")) {
    const summary = "The last verification of the continuous backup failed";
    const again = "If the repository is encrypted, run quorate backup verify --newest with the identity.";
    const consequence = "Records the result. Members verify an unencrypted repository themselves after each base.";
    return [{ ...finding, summary, steps: [...steps, change("low", thisMachine, again, consequence)] }];
  }
  const isEmpty = latest("window_end_timestamp_seconds") === 0 && latest("failures_total") > 0;
  if (isEmpty) return [{ ...finding, summary: "The continuous backup has nothing to restore", steps }];
  return latest("verification_postponed") === 1 ? [{ ...finding, ...postponedTexts }] : [];
}

function baseStep(observation: Observation): Step {
  const consequence =
    "Uploads a copy of the database, or prints why that fails. The retention may then delete older bases.";
  const command = connected(observation, "quorate backup base");
  return change("low", thisMachine, "Add a base to the continuous backup.", consequence, command);
}

function checkScheduled(member: ObservedMember, observation: Observation, ageMaxMs: number): Draft[] {
  const now = nowOf(member, observation);
  const { name, metrics } = member;
  const lastAt = 1000 * gauge(member, "last_success_timestamp_seconds")!;
  const failures = metrics?.value("quorate_backup_runs_total", { result: "failure" }) ?? 0;
  if (metrics?.value("quorate_backup_verdict", { kind: "scheduled", verdict: "bad" }) === 1) {
    const advice = `The server log of ${name} has the reason; see docs/operations/continuous-backup.md#a-bad-backup.`;
    return [
      {
        ...stale,
        summary: `The newest scheduled backup of ${name} is bad`,
        members: [name],
        evidence: [],
        advice,
        steps: [],
      },
    ];
  }
  const ageMs = now - (lastAt || (startedAtOf(member) ?? now));
  if (ageMs <= ageMaxMs * scheduleSlack && (lastAt > 0 || failures === 0)) return [];
  return [
    {
      ...stale,
      summary:
        lastAt > 0
          ? `The newest scheduled backup of ${name} is ${duration(ageMs)} old`
          : `${name} has not completed a scheduled backup`,
      members: [name],
      evidence: [
        `${counted(failures, "run")} failed since its start`,
        `the next one is due at ${utcTime(1000 * (gauge(member, "next_timestamp_seconds") ?? 0))}`,
      ],
      advice: `Take a backup now. Check --quorate-backup-schedule and the server log of ${name}.`,
      steps: backupSteps(observation),
    },
  ];
}

function checkDirectory(
  { path, summary, readError }: BackupDirectory,
  observation: Observation,
  ageMaxMs: number,
): Draft[] {
  const nothing = { latest: undefined, good: undefined, testedMs: undefined, lag: undefined, verification: undefined };
  const source = `the backup in ${printableText(path)}`;
  return [...concernsOf({ ...(summary ?? nothing), source }, observation.at, ageMaxMs)].map(
    ({ text, evidence, advice }) => ({
      ...stale,
      summary: text[0].toUpperCase() + text.slice(1),
      members: [],
      evidence: [...evidence, readError ?? []].flat().map((line) => printableText(line)),
      advice,
      steps: backupSteps(observation, path),
    }),
  );
}

function checkRetained(
  { path, retained = [], untilCompared = [] }: BackupDirectory,
  observation: Observation,
): Draft[] {
  const directory = printableText(path);
  const list = inspect(thisMachine, "List the backups.", `quorate backup list --dir ${shellQuote(path)}`);
  const drop: Draft = {
    check: "revision-drop",
    severity: "info",
    summary: `The cluster's revision has dropped, or a value has changed, between the backups in ${directory}`,
    members: [],
    evidence: retained.map((name) => `${printableText(name)} is the last backup from before that`),
    advice:
      "If the cluster has lost its data, restore that backup, and delete those of the wrong data. Delete it only if the next backup has the data that you want.",
    steps: [list, statusStep(observation, "Check the members' sizes and indexes.")],
  };
  const uncompared: Draft = {
    check: "uncompared-backup",
    severity: "info",
    summary: `The newest backup in ${directory} was not compared with a peer`,
    members: [],
    evidence: untilCompared.map((name) => `${printableText(name)} stays until a later backup is compared`),
    advice:
      "The peers must be reachable. Large upstream members need a compaction, or `quorate backup save --scan-upstream`.",
    steps: [list],
  };
  return [drop, uncompared].filter(({ evidence }) => evidence.length > 0);
}

function gauge({ metrics }: ObservedMember, name: string): number | undefined {
  return metrics?.value(`quorate_backup_${name}`);
}
