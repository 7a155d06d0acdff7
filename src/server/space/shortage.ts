/** Explains to the operator why writes are rejected, until when, and how to end it now. Pure. */
import { formatDuration } from "../../base/duration.ts";
import { humanSize } from "../../base/human-size.ts";
import type { SpaceShortage } from "../contract/space.ts";
import type { Obstacle } from "./headroom.ts";
import { shares } from "./member-space.ts";

export interface ShortageFacts {
  /** Undefined if only the alarm rejects writes. */
  readonly obstacle: Obstacle | undefined;
  readonly isAlarmRaised: boolean;
  readonly isFileAtQuota: boolean;
  /** Whether the volume can hold the copy that a defragmentation makes. */
  readonly hasSpaceForCopy: boolean;
  readonly reclaims: boolean;
  readonly disarms: boolean;
  /** The bytes that must be freed. */
  readonly excessBytes: number;
  readonly historyBytes: number;
  readonly liveBytes: number;
  readonly usedBytes: number;
  /** The quota without the reserve. */
  readonly limitBytes: number;
  readonly revision: number;
  /** Wall clock. */
  readonly nowMs: number;
  /** Time until the cluster compacts enough history; undefined if that is not scheduled. */
  readonly compactionInMs: number | undefined;
}

/** Disarms only NOSPACE, if every file is below its quota. `etcdctl alarm disarm` would disarm CORRUPT too. */
const defragAndDisarm = "quorate defrag --cluster --auto-disalarm --disalarm-threshold=1";

/** etcdctl gives up after 5 s by default, and rejects `--command-timeout` in a shell that has set the variable. */
export function withLongTimeout(command: string): string {
  return `ETCDCTL_COMMAND_TIMEOUT=\${ETCDCTL_COMMAND_TIMEOUT:-1h} ${command}`;
}

/** No command helps: a compaction does not shrink the file, and a defragmentation needs space for a copy. */
const fullVolume: SpaceShortage = {
  cause: "volume",
  reason: "the volume of the data directory is nearly full",
  until: "the volume is enlarged, or files outside the data directory are deleted from it",
  command: "",
};

export function explainShortage(facts: ShortageFacts): SpaceShortage {
  if (facts.obstacle === "volume") return fullVolume;
  const shortage = explainQuota(facts);
  if (facts.hasSpaceForCopy || !shortage.command.includes("defrag")) return shortage;
  const reason = `${shortage.reason}; the volume has too little free space for a defragmentation, so enlarge it first`;
  return { ...shortage, reason, command: "" };
}

function explainQuota(facts: ShortageFacts): SpaceShortage {
  const { obstacle, historyBytes, excessBytes } = facts;
  if (obstacle !== "data" && keepsAlarmRaised(facts)) return history(facts);
  if (obstacle === "file") return freePages(facts);
  if (obstacle === undefined) return alarmOnly(facts);
  return historyBytes > excessBytes ? history(facts) : liveData(facts);
}

/** Whether history prevents the automatic disarming, even after a defragmentation. */
function keepsAlarmRaised({ isAlarmRaised, usedBytes, limitBytes, historyBytes }: ShortageFacts): boolean {
  const excessBytes = usedBytes - shares.compact * limitBytes;
  return isAlarmRaised && excessBytes >= 0 && historyBytes > excessBytes;
}

function history(facts: ShortageFacts): SpaceShortage {
  const { compactionInMs, nowMs, historyBytes, isAlarmRaised, isFileAtQuota } = facts;
  const common = {
    cause: "history",
    reason: `${usage(facts)}; ${humanSize(historyBytes)} are history (deleted and overwritten values), which only a compaction frees`,
    // quorate defrag compacts only after its health check, so a refused defragmentation costs no history.
    command: isAlarmRaised || isFileAtQuota ? `${defrag(facts)} --compaction` : compactionCommand(facts.revision),
  } as const;
  const andAlarm = isAlarmRaised ? `, and then until ${alarmOnly(facts).until}` : "";
  if (compactionInMs === undefined)
    return { ...common, until: `the next compaction, which is not scheduled${andAlarm}` };
  const seconds = Math.ceil(compactionInMs / 1_000);
  const time = new Date(nowMs + compactionInMs).toISOString().replace(/\.\d+/, "");
  const until = `the automatic compaction, due by ${time} (in ${formatDuration(seconds * 1_000)})${andAlarm}`;
  return { ...common, until, secondsLeft: seconds };
}

function liveData(facts: ShortageFacts): SpaceShortage {
  return {
    cause: "live-data",
    reason: `${usage(facts)}; ${humanSize(facts.liveBytes)} are live data, and there is too little history for a compaction to help`,
    until: "keys are deleted and compacted, or --quota-backend-bytes is raised on all members",
    command: `quorate defrag --cluster --compaction${facts.isAlarmRaised ? " --auto-disalarm" : ""}`,
  };
}

function freePages(facts: ShortageFacts): SpaceShortage {
  return {
    cause: "free-pages",
    reason: `the database file has reached its limit, although only ${humanSize(facts.usedBytes)} of it are in use`,
    until: facts.reclaims
      ? "the member has shrunk its file, which it does automatically when no snapshot or long read is in progress"
      : "the member is defragmented",
    // Unlike quorate defrag, etcdctl also works while a member is down.
    command: facts.isAlarmRaised ? defragAndDisarm : withLongTimeout("etcdctl defrag --cluster"),
  };
}

function alarmOnly(facts: ShortageFacts): SpaceShortage {
  return {
    cause: "alarm",
    reason: "the NOSPACE alarm is raised",
    until: facts.disarms
      ? "all members have been below 70 % of their quota for a minute, or below 90 % for five (longer after repeated alarms)"
      : "the alarm is disarmed",
    command: defrag(facts),
  };
}

function usage({ usedBytes, limitBytes }: ShortageFacts): string {
  return `${humanSize(usedBytes)} are in use and ordinary writes are limited to ${humanSize(limitBytes)}`;
}

export function compactionCommand(revision: number): string {
  return withLongTimeout(`etcdctl compaction --physical ${revision}`);
}

function defrag({ isAlarmRaised }: ShortageFacts): string {
  return isAlarmRaised ? defragAndDisarm : "quorate defrag --cluster";
}
