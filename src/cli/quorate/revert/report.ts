/** The plan and the outcome of a revert, as text and as JSON. Only the diffs contain values. */
import { counted } from "../../../base/counted.ts";
import { messageOf } from "../../../base/errors.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import type { Skipped, SkipReason, Step } from "../../../tools/changes/revert-plan.ts";
import type { Revert, RevertOutcome } from "../../../tools/changes/revert.ts";
import { keyBytes } from "../../../tools/history/scope.ts";
import { diffValues, formatDiff } from "../../../tools/kubernetes/diff.ts";
import type { ViewOptions } from "../../../tools/kubernetes/view.ts";
import { isComplete } from "../../../tools/undelete/undelete.ts";
import type { Sink } from "../../shared/terminal.ts";
import {
  changeFields,
  ChangeTable,
  gapLines,
  hiddenLines,
  indentedDiff,
  type Listing,
  listingFields,
} from "../changes/report.ts";
import { keyFields, shownKey } from "../get/value-flags.ts";
import { reportJson as undeleteJson } from "../undelete/report-json.ts";
import { outcomeText as undeleteOutcomeText, planText as undeletePlanText } from "../undelete/report.ts";
import type { Manifests } from "./manifest-directory.ts";
import type { Undo } from "./undo-command.ts";

export interface Report extends Listing {
  readonly revert: Revert;
}

export interface Result extends Manifests {
  readonly outcome: RevertOutcome;
  readonly undo: Undo | undefined;
}

const explanations: Readonly<Record<SkipReason, string>> = {
  "changed-later": "the key changed again after --until; --overwrite reverts that write too",
  "changed-since-plan": "the key changed after the plan was made; repeat the revert for a new plan",
  "other-manager": "another or an unknown manager wrote the key; --overwrite reverts those writes too",
  leased: "the key has a lease, and may be a lock that a client holds; --overwrite deletes it",
  "lease-expired": "the lease of the earlier value has expired; --detach-leases restores the value without one",
  "too-large": "the key exceeds the request limit; raise the members' --max-request-bytes, or put it with etcdctl",
  terminating: "the object is being deleted, or already was at --since; repeat the revert when it is gone",
  "has-contents":
    "deleting the object would also delete its contents, which the plan cannot show; check them, and use kubectl delete",
  "owner-changed": "the object gained or lost its owner; change it with kubectl",
  owned: "the object has an owner, which may not restore it; --key reverts it, unless the owner is its controller",
  unreadable: "the value cannot be decrypted or decoded; --encryption-config decrypts all providers but KMS",
  "no-manifest": "no request to the API server reverts the object",
};

const actionNames: Readonly<Record<Step["action"], string>> = {
  put: "put",
  delete: "delete",
  undelete: "undelete",
  replace: "kubectl replace",
  remove: "kubectl delete",
};

const listedKeysMax = 20;

export function isPartial({ revert, changes, doubts }: Report, result: Result | undefined): boolean {
  const skipped = [...revert.skipped, ...(result?.outcome.skipped ?? [])];
  const isUndeleted = revert.undelete === undefined || isComplete(revert.undelete, result?.outcome.undelete);
  return skipped.length > 0 || changes.gaps.length > 0 || doubts.length > 0 || !isUndeleted;
}

/** Lists every step, however many there are. @param diffs - undefined prints none. */
export function printPlan(output: Sink, report: Report, diffs: ViewOptions | undefined): void {
  const { window, changes } = report;
  const { steps, skipped, left, revertedCount, undelete } = report.revert;
  const table = new ChangeTable(
    steps.map(({ change }) => change),
    actionNames.replace.length,
  );
  const range = `from revision ${window.since} to ${window.until}`;
  if (changes.groupCount === 0) output.write(`No selected key changed ${range}. Check the selection and the times.\n`);
  else if (steps.length === 0)
    output.write(`${isPartial(report, undefined) ? "No key can be reverted" : "Nothing to revert"} ${range}.\n`);
  else output.write(`Revert the changes of ${counted(steps.length, "key")} ${range}:\n${table.header("STEP")}`);
  for (const { action, change, overwrites, live, target } of steps) {
    const later = overwrites === 0n ? "overwrites a later deletion" : `overwrites the later revision ${overwrites}`;
    const notes = [change.type, ...(overwrites === undefined ? [] : [later])];
    output.write(table.row(actionNames[action], change, { note: notes.join("; ") }));
    if (diffs !== undefined) output.write(indentedDiff(live, target, diffs));
  }
  if (undelete !== undefined && hasNews(undelete)) output.write(`\nDeleted keys:\n${undeletePlanText(undelete)}`);
  const sections = [
    ...skippedSections(skipped),
    left.length === 0
      ? []
      : [`Left to controllers and the API server: ${counted(left.length, "key")}.`, ...listed(left.map(shown))],
    [
      ...(revertedCount === 0 ? [] : [`Already as before: ${counted(revertedCount, "key")}.`]),
      ...hiddenLines(changes, ", which are not reverted"),
      ...gapLines(report),
    ],
    steps.length === 0 ? [] : [repetitionAdvice(window)],
  ];
  output.write(sectionsText(sections));
}

export function outcomeText({ revert, window }: Report, { outcome, directory, commands, undo }: Result): string {
  const hasUndeleted = revert.undelete !== undefined && outcome.undelete !== undefined && hasNews(revert.undelete);
  const swapped = outcome.done
    .values()
    .filter(({ action }) => action !== "undelete")
    .toArray().length;
  const sections = [
    ...skippedSections(outcome.skipped),
    swapped === 0 ? [] : [`Reverted ${counted(swapped, "key")} by compare-and-swap.`],
    directory === undefined
      ? []
      : [
          `Not reverted yet: ${counted(commands.length, "Kubernetes object")}. Run these commands, which print only errors.`,
          `Each fails with a conflict if its object has changed since; then repeat the revert with ${windowFlags(window)}.`,
          ...commands.map((command) => `  ${command}`),
          "Then delete the manifests, which may contain Secrets:",
          `  rm -r ${shellQuote(directory)}`,
        ],
    undo === undefined
      ? []
      : [`To revert this revert${undo.isExact ? "" : ", and whatever else its plan shows"}:`, `  ${undo.command}`],
  ];
  return (hasUndeleted ? undeleteOutcomeText(revert.undelete, outcome.undelete) : "") + sectionsText(sections);
}

/** @param result - undefined if nothing was written. */
export function reportJson(report: Report, result: Result | undefined, diffs: ViewOptions | undefined): object {
  const { steps, skipped, left, revertedCount, undelete } = report.revert;
  const outcome = result?.outcome;
  return {
    ...listingFields(report),
    steps: steps.map((step) => ({
      ...changeFields(step.change),
      action: actionNames[step.action],
      liveRevision: step.live?.modRevision,
      overwritesLaterWrite: step.overwrites !== undefined,
      diff: diffs && formatDiff(diffValues(step.live, step.target, diffs)),
      isDone: outcome?.done.has(step) === true,
    })),
    skipped: [...skipped, ...(outcome?.skipped ?? [])].map(({ change, reason, detail }) => ({
      ...changeFields(change),
      reason,
      detail,
    })),
    left: left.map((key) => keyFields(keyBytes(key)).key),
    alreadyReverted: revertedCount,
    undelete: undelete && undeleteJson(undelete, outcome?.undelete),
    directory: result?.directory,
    commands: result?.commands ?? [],
    undo: result?.undo?.command,
    error: outcome?.failure === undefined ? undefined : messageOf(outcome.failure),
  };
}

export const windowFlags = ({ since, until }: Report["window"]): string => `--since ${since} --until ${until}`;

function repetitionAdvice(window: Report["window"]): string {
  return `To repeat or continue this revert, use ${windowFlags(window)}. An open end would select later writes.`;
}

function hasNews({ plan }: NonNullable<Revert["undelete"]>): boolean {
  return plan.restored.length > 0 || plan.skipped.some(({ reason }) => reason !== "exists");
}

function skippedSections(skipped: readonly Skipped[]): string[][] {
  return [...Map.groupBy(skipped, ({ reason }) => reason)].map(([reason, keys]) => [
    `Skip ${counted(keys.length, "key")}: ${explanations[reason]}.`,
    ...listed(keys.map(({ change, detail }) => shown(change.key) + (detail === undefined ? "" : ` (${detail})`))),
  ]);
}

function listed(lines: readonly string[]): string[] {
  const rest = lines.length > listedKeysMax ? [`and ${lines.length - listedKeysMax} more; -w json lists all`] : [];
  return [...lines.slice(0, listedKeysMax), ...rest].map((line) => `  ${line.replaceAll("\n", " ")}`);
}

function sectionsText(sections: readonly (readonly string[])[]): string {
  return sections.map((lines) => (lines.length === 0 ? "" : `\n${lines.join("\n")}\n`)).join("");
}

const shown = (key: string): string => shownKey(keyBytes(key));
