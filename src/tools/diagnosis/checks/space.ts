/** Alarms, the quota, the volume, and history that is never compacted. */
import { printableText } from "../../../base/printable-text.ts";
import { formatId } from "../../../membership/member.ts";
import { describeMinutes } from "../../../mvcc/usage/summary.ts";
import { nameOf, nowOf, type Observation, type ObservedMember, summarize } from "../observation.ts";
import { counted, duration, listNames, percent, size } from "../text.ts";
import { keepHistoryAdvice } from "./consistency.ts";
import type { Finding } from "../types.ts";

export const quotaShareMax = 0.8;
const criticalQuotaShare = 0.95;
/** Growth comes in bursts, so the forecast counts only for a database that is already half full. */
const forecastQuotaShare = 0.5;
const forecastMinutesMin = 60;
/** Four WAL segments. */
const volumeFreeBytesMin = 256_000_000;
const historyQuotaShareMax = 0.1;
const defaultQuotaBytes = 2 ** 31;
/** Without the size of the history, this many revisions per key count as mostly history. */
const revisionsPerKeyMax = 10;
const compactionAgeMaxMs = 3_600_000;

export function checkAlarms(observation: Observation): Finding[] {
  const alarms = observation.members.flatMap(alarmsOf);
  return [...new Set(alarms.map(({ type }) => type))].map((type) => {
    const ids = [...new Set(alarms.filter((alarm) => alarm.type === type).map(({ id }) => id))];
    const members = ids.map((id) => (id === "0" ? "an unidentified member" : nameOf(id, observation))).sort();
    const summary = `The ${type} alarm is raised for ${listNames(members)}`;
    const finding = { check: "alarm", severity: "critical", summary, members } as const;
    if (type === "NOSPACE") {
      const advice = "Compact the history or delete keys, then defragment and disarm the alarm.";
      const commands = [...compactCommands(observation), "quorate defrag --cluster --auto-disalarm"];
      return { ...finding, evidence: ["the cluster rejects writes that add data"], advice, commands };
    }
    // A member cannot be corrupt before its first start. It has run in another cluster with the same IDs.
    if (observation.members.some(({ id, endpoint }) => ids.includes(id) && endpoint === undefined)) {
      const evidence = ["the cluster rejects writes", "the member has data, but has never started in this cluster"];
      return { ...finding, evidence, advice: keepHistoryAdvice, commands: ["quorate recover --from DATA_DIR"] };
    }
    const replace = ids.filter((id) => id !== "0").map((id) => `quorate member replace ${id} --with NAME=PEER_URL`);
    const advice = "Find the member whose hash differs, replace it, then disarm the alarm.";
    const commands = ["etcdctl endpoint hashkv --cluster", ...replace, "etcdctl alarm disarm"];
    return { ...finding, evidence: ["the cluster rejects writes"], advice, commands };
  });
}

/** Listing alarms goes through Raft. A status carries them too, as `memberID:123 alarm:NOSPACE`, and needs no quorum. */
function alarmsOf({ status, metrics }: ObservedMember): { id: string; type: string }[] {
  if (status === undefined) {
    const raised = metrics?.samples("etcd_debugging_server_alarms").filter(({ value }) => value > 0) ?? [];
    return raised.map(({ labels }) => ({
      id: (labels["server_id"] ?? "0").replace(/[^\da-f]/g, ""),
      type: printableText(labels["alarm_type"] ?? ""),
    }));
  }
  return status.errors.flatMap((error) => {
    const [, id = "0", type] = /(?:memberID:\s*(\d+)\s+)?alarm:\s*(\w+)/.exec(error) ?? [];
    return type === undefined ? [] : [{ id: formatId(BigInt(id)), type }];
  });
}

export function checkSpace(observation: Observation): Finding[] {
  return [...checkQuota(observation), ...observation.members.flatMap(checkVolume)];
}

function checkQuota(observation: Observation): Finding[] {
  const full = observation.members
    .map((member) => {
      const { dbBytes = 0, dbBytesInUse = 0, quotaBytes = Infinity } = summarize(member, observation);
      return { ...member, dbBytes, dbBytesInUse, quotaBytes, share: dbBytes / quotaBytes };
    })
    .filter(({ share, health }) => {
      const isFillingFast = share > forecastQuotaShare && (health?.minutesUntilFull ?? Infinity) < forecastMinutesMin;
      return share > quotaShareMax || isFillingFast || health?.shortage !== undefined;
    });
  if (full.length === 0) return [];
  const members = full.map(({ name }) => name);
  const share = Math.max(...full.map((member) => member.share));
  const shortage = full.find(({ health }) => health?.shortage !== undefined)?.health?.shortage;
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
        ...[contents, shortage?.reason].flatMap((text) => (text ? [printableText(text)] : [])),
      ],
      advice: "Compact and defragment. If live data fills the database, delete keys or raise --quota-backend-bytes.",
      commands: shortage
        ? [printableText(shortage.command)]
        : ["quorate space", ...compactCommands(observation), "quorate defrag --cluster"],
    },
  ];
}

function checkVolume({ name, metrics, status }: ObservedMember): Finding[] {
  const freeBytes = metrics?.value("quorate_space_volume_free_bytes") ?? Infinity;
  const neededBytes = Math.max(volumeFreeBytesMin, Number(status?.dbSizeInUse ?? 0n));
  if (freeBytes >= neededBytes) return [];
  return [
    {
      check: "space",
      severity: "warning",
      summary: `The volume of ${name} has only ${size(freeBytes)} free`,
      members: [name],
      evidence: [`new WAL segments, a snapshot or a defragmentation need up to ${size(neededBytes)}`],
      advice: "Enlarge the volume, or remove other files from it.",
      commands: ["du -xh --max-depth=2 MOUNT_POINT"],
    },
  ];
}

export function checkCompaction(observation: Observation): Finding[] {
  const { members } = observation;
  if (members.some(({ health }) => health?.hasAutoCompaction === true)) return [];
  const member = members.find(({ health }) => health !== undefined) ?? members.find(({ metrics }) => metrics);
  if (member?.metrics === undefined) return [];
  const { metrics } = member;
  const { revision = 0, dbBytesInUse = 0, quotaBytes = defaultQuotaBytes } = summarize(member, observation);
  const compacted = Math.max(metrics.value("etcd_debugging_mvcc_compact_revision") ?? 0, 0);
  // After a restart the time of the last compaction is unknown, and the start is the latest that it can be.
  const lastSeconds =
    metrics.value("etcd_debugging_mvcc_db_compaction_last") || metrics.value("process_start_time_seconds");
  const ageMs = nowOf(member, observation) - 1000 * (lastSeconds ?? 0);
  if (compacted > 1 && ageMs < compactionAgeMaxMs) return [];
  const keys = metrics.value("etcd_debugging_mvcc_keys_total") ?? 0;
  const measuredBytes = metrics.value("quorate_usage_history_bytes");
  const historyBytes = measuredBytes ?? (revision - compacted > revisionsPerKeyMax * keys ? dbBytesInUse : 0);
  if (historyBytes < quotaBytes * historyQuotaShareMax) return [];
  return [
    {
      check: "missing-compaction",
      severity: "warning",
      summary: `The history has ${compacted > 1 ? `not been compacted for ${duration(ageMs)}` : "never been compacted"}`,
      members: [],
      evidence: [
        `${counted(revision - compacted, "revision")} are kept for ${counted(keys, "key")}`,
        `${measuredBytes === undefined ? "the data" : "old revisions"}: ${size(historyBytes)}, ` +
          `${percent(historyBytes / quotaBytes)} of the quota`,
      ],
      advice:
        "Compact now, and set --auto-compaction-retention on every member unless a client compacts, as Kubernetes does.",
      commands: compactCommands(observation),
    },
  ];
}

function compactCommands(observation: Observation): string[] {
  const revisions = observation.members.flatMap((member) => summarize(member, observation).revision ?? []);
  return revisions.length === 0 ? [] : [`etcdctl compaction --physical ${Math.max(...revisions)}`];
}
