/** Prefixes near their quota, and limits files that are invalid or differ between members. */
import { printableText } from "../../../base/printable-text.ts";
import type { Observation } from "../observation.ts";
import { amountText, limitsDifferences, limitsReport } from "../prefix-quotas.ts";
import type { QuotaPrefixReport } from "../quota-types.ts";
import { connected } from "../shell.ts";
import { percent, size } from "../text.ts";
import type { Step } from "../types.ts";
import { change, type Draft, hostOf, inspect, thisMachine } from "./remedies.ts";

const shareMax = 0.8;
const findingsMax = 10;
const reloaded = "The member reloads the file within seconds.";

export function checkLimitsFiles(observation: Observation): Draft[] {
  const known = observation.members
    .filter(({ health, access, isProxy }) => isProxy !== true && (health !== undefined || access === "unsupported"))
    .map((member) => ({ member, name: member.name, limits: member.health?.limits }));
  const drafts = known.flatMap(({ member, name, limits }): Draft[] => {
    if (limits === undefined || limits.fileError === "") return [];
    return [
      {
        check: "limits-file",
        severity: "warning",
        summary: `${name} cannot use its limits file`,
        members: [name],
        evidence: [printableText(limits.fileError), "it keeps the previous limits, but would fail to restart"],
        advice: "Correct the file.",
        steps: [change("low", hostOf(member), "Correct the file that --quorate-limits-file names.", reloaded)],
      },
    ];
  });
  const differences = limitsDifferences(known);
  if (differences.length === 0) return drafts;
  return [
    ...drafts,
    {
      check: "limits-file",
      severity: "warning",
      summary: "The members enforce different prefix quotas",
      members: [],
      evidence: [...differences, "each member checks only the writes that it receives, and upstream etcd checks none"],
      advice: "Give every member the same --quorate-limits-file.",
      steps: [usageStep(observation), change("low", "every member", "Install the same limits file.", reloaded)],
    },
  ];
}

export function checkPrefixQuotas(observation: Observation): Draft[] {
  const rows = observation.members
    .flatMap(({ health }) => (health?.limits === undefined ? [] : limitsReport(health.limits).quotas))
    .flatMap(({ mode, usage }) => usage.filter(({ share }) => share >= shareMax).map((used) => ({ mode, used })))
    .sort((a, b) => a.mode.localeCompare(b.mode, "en") || b.used.share - a.used.share);
  const fullest = new Map<string, (typeof rows)[number]>();
  for (const row of rows) if (!fullest.has(row.used.prefixBase64)) fullest.set(row.used.prefixBase64, row);
  return [...fullest.values()].slice(0, findingsMax).map(({ mode, used }) => ({
    check: "prefix-quota",
    severity: mode === "enforce" ? "warning" : "info",
    summary: `The prefix ${used.prefix} uses ${percent(used.share)} of its quota`,
    members: [],
    evidence: [
      `live data: ${amountText(used.bytes, size)}; keys: ${amountText(used.keys, String)}; history: ${amountText(used.history, size)}`,
      mode === "enforce" ? "writes beyond the quota are rejected" : "the quota only reports, and rejects no write",
    ],
    advice: adviceFor(used),
    steps: [usageStep(observation), change("low", "every member", "Raise the quota in the limits file.", reloaded)],
  }));
}

function adviceFor({ history, share }: QuotaPrefixReport): string {
  return history.used / (history.limit ?? Infinity) < share
    ? "Delete keys below the prefix, or raise its quota."
    : "Only a compaction frees history. Find the client that rewrites these keys, or raise the history limit.";
}

function usageStep(observation: Observation): Step {
  return inspect(thisMachine, "Show the usage of each quota.", connected(observation, "quorate space --cluster"));
}
