/** The plan and the outcome of an undelete, as JSON. It contains no values. */
import { messageOf } from "../../../base/errors.ts";
import type { Deletion } from "../../../tools/undelete/deletions.ts";
import { keyBytes } from "../../../tools/history/scope.ts";
import type { Outcome, Proposal } from "../../../tools/undelete/undelete.ts";
import { keyFields } from "../get/value-flags.ts";
import { oversizedError, restartStep } from "./report.ts";

/** @param outcome - undefined if nothing was written. */
export function reportJson(report: Proposal, outcome: Outcome | undefined): object {
  const { scope, choice, plan, batches, warnings } = report;
  const fields = (key: string): ReturnType<typeof keyFields> => keyFields(keyBytes(key));
  const deletionFields = ({ began, ended, members }: Deletion): object => ({
    began,
    ended,
    keyCount: members.length,
    firstKey: fields(members[0].key).key,
  });
  return {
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
        ...uids,
        isRestored: outcome?.written.has(candidate) === true,
      };
    }),
    skipped: [...plan.skipped, ...(outcome?.skipped ?? [])].map(({ candidate, reason, detail }) => ({
      ...fields(candidate.key),
      reason,
      detail,
    })),
    warnings: warnings.map((warning) => ({ ...warning, keys: warning.keys.map((key) => fields(key).key) })),
    ownersKeepingUids: plan.keptOwners.map(({ key }) => fields(key).key),
    requiredStep: report.needsRestart ? restartStep : undefined,
    restored: outcome?.written.size ?? 0,
    error: outcome?.failure === undefined ? outcome && oversizedError(outcome) : messageOf(outcome.failure),
  };
}
