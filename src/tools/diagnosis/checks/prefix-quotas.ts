/** Prefixes near their quota, and limits files that are invalid, mistyped or differ between members. */
import { printableText } from "../../../base/printable-text.ts";
import type { Observation } from "../observation.ts";
import { amountText, limitsDifferences, limitsReport } from "../prefix-quotas.ts";
import type { QuotaPrefixReport, QuotaReport } from "../quota-types.ts";
import { connected } from "../shell.ts";
import { duration, percent, size } from "../text.ts";
import type { Step } from "../types.ts";
import { compactSteps } from "./history.ts";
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

export function checkQuotaPrefixes(observation: Observation): Draft[] {
  const mistyped = quotasOf(observation).filter(({ warning }) => warning !== undefined);
  if (mistyped.length === 0) return [];
  return [
    {
      check: "limits-file",
      severity: "warning",
      summary: "A prefix in the limits file is probably mistyped",
      members: [...new Set(mistyped.map(({ member }) => member))],
      evidence: [...new Set(mistyped.map(({ name, warning }) => `quota ${name}: ${warning}`))].slice(0, findingsMax),
      advice:
        "The prefix is used as written. Its keys may already exceed the quota, so try the correction with mode: report.",
      steps: [usageStep(observation), change("low", "every member", "Correct the limits file.", reloaded)],
    },
  ];
}

/** A large write is rejected at any usage, and the rejected child need not be among the fullest. */
export function checkPrefixQuotas(observation: Observation): Draft[] {
  const quotas = quotasOf(observation);
  const rejections = quotas.flatMap(({ member, name, lastRejection: last }) =>
    last === undefined || last.ageMs > observation.windowSeconds * 1000 ? [] : [{ member, name, ...last }],
  );
  const rows = quotas
    .flatMap(({ mode, usage }) => usage.map((used) => ({ mode, ...used })))
    .filter(
      ({ mode, share, prefixBase64: id }) =>
        share >= shareMax || (mode === "enforce" && rejections.some((each) => each.prefixBase64 === id)),
    )
    .sort((a, b) => a.mode.localeCompare(b.mode, "en") || b.share - a.share);
  const prefixes = new Map([...rejections, ...rows].map(({ prefixBase64, prefix }) => [prefixBase64, prefix]));
  return [...prefixes].slice(0, findingsMax).map(([id, prefix]) => {
    const used = rows.find((row) => row.prefixBase64 === id);
    const rejected = rejections.filter((each) => each.prefixBase64 === id);
    const isEnforced = rejected.length > 0 || used?.mode === "enforce";
    const state =
      used !== undefined && used.share >= shareMax ? `uses ${percent(used.share)} of its quota` : "is rejecting writes";
    const isHistory =
      rejected.length > 0 ? rejected[0].limit === "history" : used !== undefined && isHistoryFullest(used);
    return {
      check: "prefix-quota",
      severity: isEnforced ? "warning" : "info",
      summary: `The prefix ${prefix} ${state}`,
      members: [],
      evidence: [
        ...(used === undefined ? [] : [usageText(used)]),
        isEnforced ? "writes beyond the quota are rejected" : "the quota only reports, and rejects no write",
        ...rejected.map(
          ({ member, name, limit, ageMs }) =>
            `${member} rejected a write ${duration(ageMs)} ago for the ${limit} limit of quota ${name}`,
        ),
      ],
      advice: isHistory
        ? "Only a compaction frees history. Find the client that rewrites these keys, or raise the history limit."
        : "Delete keys below the prefix, or raise its quota.",
      steps: [
        usageStep(observation),
        change("low", "every member", "Raise the quota in the limits file.", reloaded),
        ...(isHistory && isEnforced ? compactSteps(observation) : []),
      ],
    };
  });
}

function quotasOf({ members }: Observation): (QuotaReport & { readonly member: string })[] {
  return members.flatMap(({ name, health }) =>
    health?.limits === undefined ? [] : limitsReport(health.limits).quotas.map((quota) => ({ ...quota, member: name })),
  );
}

function usageText({ bytes, keys, history }: QuotaPrefixReport): string {
  return `live data: ${amountText(bytes, size)}; keys: ${amountText(keys, String)}; history: ${amountText(history, size)}`;
}

function isHistoryFullest({ history, share }: QuotaPrefixReport): boolean {
  return history.used / (history.limit ?? Infinity) >= share;
}

function usageStep(observation: Observation): Step {
  return inspect(thisMachine, "Show the usage of each quota.", connected(observation, "quorate space --cluster"));
}
