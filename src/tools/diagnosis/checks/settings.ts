/** Settings that differ between members, and settings that a member reports as probably mistaken. */
import { printableText } from "../../../base/printable-text.ts";
import type { Observation, ObservedMember } from "../observation.ts";
import { listNames } from "../text.ts";
import { change, type Draft, hostOf, reconfigureStep } from "./remedies.ts";

const consequences: readonly (readonly [flags: RegExp, consequence: string])[] = [
  [/^quota-/, "the member with the smallest quota runs out of space first, and a voter's alarm stops all writes"],
  [/^quorate-audit-/, "each member records only the requests that it receives, by its own settings"],
  [/^quorate-backup-schedule/, "scheduled backups stop while the members with a schedule are down"],
  [/^quorate-backup-/, "the backup depends on which member takes it"],
  [/^heartbeat-|^election-/, "a member with shorter timeouts can start needless elections"],
  [/^max-/, "a request that one member accepts can be rejected by another"],
  [/^auto-compaction-|^quorate-space-/, "the retained history and the free space depend on which member acts"],
];
const restartConsequence = "The clients of a restarting member must reconnect.";

export function checkDifferentSettings(observation: Observation): Draft[] {
  const members = observation.members
    .filter(({ isProxy }) => isProxy !== true)
    .map((member) => ({ ...member, settings: knownSettings(member) }));
  const flags = new Set(members.flatMap(({ settings }) => [...settings.keys()]));
  return [...flags].flatMap((flag): Draft[] => {
    const groups = new Map<string, ObservedMember[]>();
    for (const member of members) {
      const value = member.settings.get(flag);
      if (value !== undefined) groups.set(value, [...(groups.get(value) ?? []), member]);
    }
    if (groups.size < 2) return [];
    const ofVoters = [...groups].filter(([, group]) => group.some(({ isLearner }) => !isLearner));
    // A learner changes only itself, and one member may take the scheduled backups for all.
    const isHarmful = ofVoters.length > 1 && flag !== "quorate-backup-schedule";
    const consequence = consequences.find(([pattern]) => pattern.test(flag))?.[1];
    return [
      {
        check: "settings",
        severity: isHarmful ? "warning" : "info",
        summary: `The members differ in --${flag}`,
        members: [],
        evidence: [
          ...[...groups].map(([value, group]) => `${group.map(({ name }) => name).join(", ")}: ${value}`),
          ...(consequence === undefined ? [] : [consequence]),
        ],
        advice: "Unless a change is being rolled out, choose one value for all members.",
        steps: [reconfigureStep(observation, `the same --${flag}`, restartConsequence)],
      },
    ];
  });
}

export function checkMistakenSettings({ members }: Observation): Draft[] {
  return members.flatMap((member): Draft[] => {
    const mistakes = member.host?.mistakes ?? [];
    if (mistakes.length === 0 || member.isProxy === true) return [];
    const action = "Correct the configuration. If it is the member's own, restart one member at a time.";
    return [
      {
        check: "settings",
        severity: "warning",
        summary: `The configuration of ${member.name} probably has a mistake`,
        members: [member.name],
        evidence: mistakes.map((text) => printableText(text)),
        advice: "Each line states the correction.",
        steps: [change("disruptive", hostOf(member), action, restartConsequence)],
      },
    ];
  });
}

export function settingsLimitations({ members }: Observation): string[] {
  const isAudited = members.some((member) => knownSettings(member).get("quorate-audit-log") === "set");
  const upstream = members.filter(({ isProxy, access }) => isProxy !== true && access === "unsupported");
  if (!isAudited || upstream.length === 0) return [];
  return [
    `Requests to ${listNames(upstream.map(({ name }) => name))} (upstream etcd or an older quorate) are not audited.`,
  ];
}

/** Printable values by flag. A value that the member does not report is unknown, not the default. */
function knownSettings({ status, metrics, host }: ObservedMember): Map<string, string> {
  const settings = new Map<string, string>();
  // Before 3.6 only the metrics have the quota.
  const quota = Number(status?.dbSizeQuota ?? 0n) || (metrics?.value("etcd_server_quota_backend_bytes") ?? 0);
  if (quota !== 0)
    settings.set("quota-backend-bytes", quota < 0 || quota >= Number.MAX_SAFE_INTEGER ? "unlimited" : String(quota));
  for (const { name, value } of host?.compared ?? []) settings.set(printableText(name), printableText(value));
  return settings;
}
