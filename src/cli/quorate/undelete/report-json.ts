/** The plan and the outcome of an undelete, as JSON. It contains no values. */
import { messageOf } from "../../../base/errors.ts";
import type { Deletion } from "../../../tools/undelete/deletions.ts";
import { keyBytes } from "../../../tools/history/scope.ts";
import { isComplete, missingKeys, type Outcome, type Proposal } from "../../../tools/undelete/undelete.ts";
import { keyFields } from "../get/value-flags.ts";
import { partialText, restartStep } from "./report.ts";

const timeText = (ms: number | undefined): string | undefined =>
  ms === undefined ? undefined : new Date(ms).toISOString();

/** @param outcome - undefined if nothing was written. */
export function reportJson(report: Proposal, outcome: Outcome | undefined): object {
  const { scope, choice, plan, batches, warnings } = report;
  const fields = (key: string): ReturnType<typeof keyFields> => keyFields(keyBytes(key));
  const deletionFields = ({ began, ended, members }: Deletion): object => ({
    began,
    time: timeText(report.times.get(began)),
    ended,
    keyCount: members.length,
    firstKey: fields(members[0].key).key,
  });
  const missing = new Set(missingKeys(report, outcome));
  const isPartial = !isComplete(report, outcome);
  return {
    isComplete: !isPartial,
    revision: choice.revision,
    source: report.isFromRepository ? "repository" : "history",
    namespace: scope.namespace?.name,
    deletion: choice.deletion && deletionFields(choice.deletion),
    otherDeletions: choice.others.map(deletionFields),
    transactions: batches.contents.length + batches.namespaces.length,
    keys: plan.restored.map((candidate) => {
      const newUid = plan.uids.get(candidate.facts?.uid ?? "");
      const uids = newUid === undefined ? {} : { oldUid: candidate.facts?.uid, newUid };
      return {
        ...fields(candidate.key),
        modRevision: candidate.modRevision,
        ...candidate.facts?.lastWrite,
        ...uids,
        isRestored: outcome?.written.has(candidate) === true,
      };
    }),
    skipped: [...plan.skipped, ...(outcome?.skipped ?? [])].map((each) => ({
      ...fields(each.candidate.key),
      reason: each.reason,
      detail: each.detail,
      isMissing: missing.has(each),
    })),
    warnings: warnings.map((warning) => ({ ...warning, keys: warning.keys.map((key) => fields(key).key) })),
    ownersKeepingUids: plan.keptOwners.map(({ key }) => fields(key).key),
    requiredStep: report.needsRestart ? restartStep : undefined,
    restored: outcome?.written.size ?? 0,
    error:
      outcome?.failure !== undefined
        ? messageOf(outcome.failure)
        : isPartial
          ? partialText(report, outcome)
          : undefined,
  };
}
