/** Alarms, the quota and the volume. */
import { printableText } from "../../../base/printable-text.ts";
import { describeMinutes } from "../../../server/usage/summary.ts";
import { alarmsOf } from "../alarms.ts";
import {
  hasFullVolume,
  nameOf,
  type Observation,
  type ObservedMember,
  summarize,
  volumeFreeBytesOf,
} from "../observation.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import { listNames, percent, size } from "../text.ts";
import {
  concernedMembers,
  type ConsistencyOptions,
  mayDisarmCorrupt,
  keepHistoryAdvice,
  keepHistorySteps,
} from "./consistency.ts";
import { connected } from "../shell.ts";
import type { Step } from "../types.ts";
import { isUpstream } from "./copies.ts";
import { compactSteps, defragPreconditions, measuredHistoryOf, spaceStep } from "./history.ts";
import {
  change,
  type Draft,
  hostOf,
  inspect,
  reconfigureStep,
  replaceStep,
  restartStep,
  thisMachine,
  walReserveBytes,
} from "./remedies.ts";

export const quotaShareMax = 0.8;
const criticalQuotaShare = 0.95;
/** Growth comes in bursts, so the forecast counts only for a database that is already half full. */
const forecastQuotaShare = 0.5;
const forecastMinutesMin = 60;
/** Four WAL segments. */
const volumeFreeBytesMin = 256_000_000;
/** A compaction that frees less of the database is not worth the loss of the history. */
const usefulHistoryShare = 0.02;

export function checkAlarms(observation: Observation, options: ConsistencyOptions): Draft[] {
  const alarms = observation.members.flatMap(alarmsOf);
  // CORRUPT comes first, because it prevents the remedy for NOSPACE.
  return [...new Set(alarms.map(({ type }) => type))].sort().map((type) => {
    const ids = [...new Set(alarms.filter((alarm) => alarm.type === type).map(({ memberId }) => memberId))];
    const members = ids.map((id) => (id === "0" ? "an unidentified member" : nameOf(id, observation))).sort();
    const summary = `The ${type} alarm is raised for ${listNames(members)}`;
    const finding = { check: "alarm", severity: "critical", summary, members } as const;
    if (type === "NOSPACE") {
      const advice = "Free space, then disarm the alarm.";
      const steps = freeSpaceSteps(observation, true);
      return { ...finding, evidence: ["the cluster rejects writes that add data"], advice, steps };
    }
    // A member cannot be corrupt before its first start. It has run in another cluster with the same IDs.
    if (observation.members.some(({ id, endpoint }) => ids.includes(id) && endpoint === undefined)) {
      const evidence = ["the cluster rejects writes", "the member has data, but has never started in this cluster"];
      return { ...finding, evidence, advice: keepHistoryAdvice, steps: keepHistorySteps(observation) };
    }
    const advice = "Find the member whose hash differs and repair it. Disarm the alarm only when the hashes are equal.";
    return {
      ...finding,
      evidence: ["the cluster rejects writes"],
      advice,
      steps: corruptSteps(ids, observation, options),
    };
  });
}

function corruptSteps(ids: readonly string[], observation: Observation, options: ConsistencyOptions): Step[] {
  const { members } = observation;
  const named = members.filter(({ id }) => ids.includes(id));
  // A learner rejects the request, which would make the command fail.
  const voters = members.flatMap(({ isLearner, endpoint }) => (isLearner ? [] : (endpoint ?? [])));
  const hashes = members.some(({ isLearner }) => isLearner)
    ? connected(observation, "etcdctl endpoint hashkv", voters)
    : connected(observation, "etcdctl endpoint hashkv --cluster");
  const compare = inspect(thisMachine, "Compare the hashes.", hashes);
  if (mayDisarmCorrupt(ids, observation, options)) {
    const isAlone = concernedMembers(ids, observation).length === 1;
    const disarm = connected(observation, `quorate disarm CORRUPT --member=${ids.join()}`);
    const action = isAlone
      ? "There is no other voter to compare with. If the server log reports no corrupt file, disarm the alarm."
      : "No member's hash differs now. Disarm the alarm.";
    return [
      compare,
      change("low", thisMachine, action, "The cluster accepts writes again, unless NOSPACE is raised too.", disarm),
    ];
  }
  const repair =
    "if the majority has the right data: it downloads their database, keeps its own, and disarms the alarm";
  return [
    compare,
    // Restarting overwrites the member's data with the majority's, so the operator must decide.
    ...named
      .filter(({ health }) => health !== undefined)
      .map((member) => ({ ...restartStep(member, observation, repair), commands: [] })),
    ...named.map((member) =>
      replaceStep(
        member,
        observation,
        `if ${member.name} ${isUpstream(member) ? "differs from a majority with the right data" : "cannot repair itself"}`,
      ),
    ),
  ];
}

export function checkSpace(observation: Observation): Draft[] {
  return [...observation.members.flatMap(checkVolume), ...checkQuota(observation), ...checkLearnerQuotas(observation)];
}

/** A learner enforces no quota and raises no alarm, so its usage never justifies a change on the voters. */
function checkLearnerQuotas(observation: Observation): Draft[] {
  return observation.members.flatMap((member): Draft[] => {
    const { name, isLearner } = member;
    const { dbBytes = 0, quotaBytes = Infinity } = summarize(member, observation);
    if (!isLearner || dbBytes / quotaBytes <= quotaShareMax) return [];
    const action = "If its --quota-backend-bytes is smaller than the voters', raise it and restart only the learner.";
    return [
      {
        check: "space",
        severity: "warning",
        summary: `The database of the learner ${name} uses ${percent(dbBytes / quotaBytes)} of its quota`,
        members: [name],
        evidence: [`${name}: file ${size(dbBytes)}, quota ${size(quotaBytes)}`],
        advice: "A learner's quota does not affect the cluster until it becomes a voter.",
        steps: [change("low", hostOf(member), action, "The voters and their clients are unaffected.")],
      },
    ];
  });
}

function checkQuota(observation: Observation): Draft[] {
  const full = observation.members
    .filter(({ isLearner }) => !isLearner)
    .map((member) => {
      const { dbBytes = 0, dbBytesInUse = 0, quotaBytes = Infinity } = summarize(member, observation);
      const shortage = hasFullVolume(member) ? undefined : member.health?.shortage;
      return { ...member, dbBytes, dbBytesInUse, quotaBytes, shortage, share: dbBytes / quotaBytes };
    })
    .filter(({ share, health, shortage }) => {
      const isFillingFast = share > forecastQuotaShare && (health?.minutesUntilFull ?? Infinity) < forecastMinutesMin;
      return share > quotaShareMax || isFillingFast || shortage !== undefined;
    });
  if (full.length === 0) return [];
  const members = full.map(({ name }) => name);
  const share = Math.max(...full.map((member) => member.share));
  const shortage = full.find((member) => member.shortage !== undefined)?.shortage;
  const minutes = Math.min(...full.map(({ health }) => health?.minutesUntilFull ?? Infinity));
  const forecast = minutes < forecastMinutesMin ? ` and will be full in ${describeMinutes(minutes)}` : "";
  const contents = full.find(({ health }) => health !== undefined)?.health?.spaceSummary;
  return [
    {
      check: "space",
      severity: shortage !== undefined || share > criticalQuotaShare ? "critical" : "warning",
      summary: shortage
        ? `Writes are rejected for lack of space on ${listNames(members)}`
        : `The database of ${listNames(members)} uses ${percent(share)} of its quota${forecast}`,
      members,
      evidence: [
        ...full.map(({ name, dbBytes, dbBytesInUse, quotaBytes }) => {
          const quota = quotaBytes === Infinity ? "no quota" : `quota ${size(quotaBytes)}`;
          return `${name}: file ${size(dbBytes)}, ${size(dbBytesInUse)} in use, ${quota}`;
        }),
        ...[contents, shortage?.reason, shortage && `writes are rejected until ${shortage.until}`].flatMap((text) =>
          text ? [printableText(text)] : [],
        ),
      ],
      advice: "Free space, or raise the quota.",
      steps: freeSpaceSteps(
        observation,
        observation.members.flatMap(alarmsOf).some(({ type }) => type === "NOSPACE"),
      ),
    },
  ];
}

function checkVolume(member: ObservedMember): Draft[] {
  const { name } = member;
  const freeBytes = volumeFreeBytesOf(member);
  const neededBytes = Math.max(volumeFreeBytesMin, defragBytesOf(member));
  // A learner accepts no writes that it could reject.
  const isFull = hasFullVolume(member) && !member.isLearner;
  if (freeBytes >= neededBytes && !hasFullVolume(member)) return [];
  const state = `has only ${size(freeBytes)} free`;
  return [
    {
      check: "space",
      severity: isFull ? "critical" : "warning",
      summary: isFull ? `Writes are rejected for lack of space on ${name}` : `The volume of ${name} ${state}`,
      members: [name],
      evidence: [
        ...(isFull ? [`the volume of its data directory ${state}`] : []),
        `new WAL segments, a snapshot or a defragmentation need up to ${size(neededBytes)}`,
      ],
      advice: "Enlarge the volume, or remove other files from it. Until then, do not defragment, or back up to it.",
      steps: [largestDirectoriesStep(member), enlargeStep(member, "")],
    },
  ];
}

/** A defragmentation copies the pages in use. */
function defragBytesOf({ status }: ObservedMember): number {
  return Number(status?.dbSizeInUse ?? 0n) + walReserveBytes;
}

function largestDirectoriesStep(member: ObservedMember): Step {
  const { host } = member;
  const command = host ? `du -xh --max-depth=3 "$(stat -c %m ${shellQuote(host.dataDir)})" | sort -h | tail` : "df -h";
  return inspect(hostOf(member), "Find the largest directories on the volume.", command);
}

/** @param purpose - continues the sentence. */
function enlargeStep(member: ObservedMember, purpose: string): Step {
  const consequence = "Never delete a WAL or snapshot file: the member would not start.";
  return change("low", hostOf(member), `Enlarge the volume, or move other files away${purpose}.`, consequence);
}

/** @param hasAlarm - the NOSPACE alarm is disarmed once there is space. */
function freeSpaceSteps(observation: Observation, hasAlarm: boolean): Step[] {
  const { members } = observation;
  const defrag = connected(observation, `quorate defrag --cluster${hasAlarm ? " --auto-disalarm" : ""}`);
  const blocks = members.some(({ health }) => health === undefined);
  const helps = members.some((member) => {
    const { dbBytesInUse = 0 } = summarize(member, observation);
    return (measuredHistoryOf(member) ?? Infinity) >= dbBytesInUse * usefulHistoryShare;
  });
  const release = change(
    blocks ? "disruptive" : "low",
    thisMachine,
    `Release the free pages${hasAlarm ? ", and disarm the alarm if that is enough" : ""}.`,
    `Loses no data or history.${blocks ? " An upstream member serves no requests during its turn." : ""}`,
    defrag,
  );
  // A defragmentation would fill these volumes, and then fail.
  const short = members.filter((member) => hasFullVolume(member) || volumeFreeBytesOf(member) < defragBytesOf(member));
  const enlarge = short.map((member) =>
    enlargeStep(member, `, so that a defragmentation has ${size(defragBytesOf(member))}. Then run doctor again`),
  );
  const preconditions = [...defragPreconditions(observation), ...enlarge];
  return [
    spaceStep(observation),
    ...(preconditions.length > 0 ? preconditions : [release]),
    reconfigureStep(observation, "a larger --quota-backend-bytes", "The members need more disk space and memory."),
    ...(helps ? compactSteps(observation, short.length > 0 ? undefined : defrag) : []),
    change(
      "destructive",
      thisMachine,
      "If live data fills the database, delete keys (under Kubernetes with kubectl), and run doctor again.",
      "Their space is freed by the next compaction, after which undelete needs a backup.",
    ),
  ];
}
