/** The plan and the outcome of an undelete, as text. */
import { counted } from "../../../base/counted.ts";
import { incompleteCodes } from "../../../tools/undelete/advice.ts";
import type { Candidate } from "../../../tools/undelete/candidates.ts";
import type { Deletion } from "../../../tools/undelete/deletions.ts";
import type { Skipped, SkipReason } from "../../../tools/undelete/plan.ts";
import { keyBytes } from "../../../tools/history/scope.ts";
import { missingKeys, type Outcome, type Proposal } from "../../../tools/undelete/undelete.ts";
import { shownKey } from "../get/value-flags.ts";

const listedKeysMax = 20;
const listedDeletionsMax = 5;

const createAgain = 'create the object again from "quorate get KEY --rev REVISION -w manifest"';

const explanations: Readonly<Record<SkipReason, string>> = {
  exists: "the key exists again, and is never overwritten",
  event: "Events are not restored",
  allocation: "the API server maintains its allocation records and its own leases",
  "deleted-later": "the key was removed separately, like a finished Job; --key restores it",
  released:
    "the key may be a lock that its holder has released, and would block all waiters; --key restores it, unless it is an empty key of etcd's Lock",
  "too-large":
    "the key and the check that it is absent exceed the request limit; raise the members' --max-request-bytes, or put it with etcdctl",
  "lease-expired": "the lease has expired; --detach-leases restores the key without one",
  terminating: "the object was already being deleted at this revision",
  "namespace-terminating": "the namespace is terminating",
  "address-taken": `another object has the address; ${createAgain}, without it`,
  allocated: `the devices or the volume may have been given to others since; let Kubernetes replace it, or ${createAgain}`,
  "service-gone": "requests would fail, because the API server would call a Service that is gone; restore that first",
  "prerequisite-skipped": "the object needs another one that is skipped",
  undecodable: "the API server could not decode the value, and would fail to list the whole resource",
  "key-retired":
    "the API server may be unable to decrypt the value, and would fail to list the whole resource; pass its current file as " +
    `--encryption-config, with any retired key added at the end of a copy; if that does not help, ${createAgain}`,
  "version-dropped":
    "the API server would fail to list the whole resource; add the version to the CustomResourceDefinition and repeat, or " +
    `${createAgain}, in a current version`,
  "version-removed": `the API server no longer has this version, and could fail to list the whole resource; ${createAgain}, in a current version`,
  "kind-changed": `the resource has been defined differently since; ${createAgain}, adapted`,
  "definition-gone":
    "the CustomResourceDefinition is gone; undelete it, which brings the objects that were deleted with it, or install it and repeat",
  "claim-gone": "the volume's claim is gone, so Kubernetes would delete its storage; undelete the claim first",
  "service-account-gone":
    "the token's ServiceAccount is gone, so Kubernetes would delete the Secret; undelete the ServiceAccount first or, if it " +
    "was recreated, create a new token Secret and give the new token to its clients",
  "owner-gone": "the owner is gone, so the garbage collector would delete the object; undelete both with --namespace",
  "owner-recreated": "the owner was recreated and manages its own objects",
};

export const restartStep =
  "Some owners keep their UIDs, which Kubernetes' garbage collector may have cached as absent; it would then delete their " +
  "dependents. Restart the active kube-controller-manager, preferably before the undelete. If you restart it afterwards, " +
  "repeat this command to restore anything that was collected in between.";

export function planText(report: Proposal): string {
  const { choice, plan, warnings } = report;
  const sections = [
    [sourceLine(report)],
    plan.restored.length === 0 ? ["Nothing to restore."] : restoredLines(report),
    skippedLines(plan.skipped, choice),
    ...warnings.map(({ message, keys }) => [`Warning: ${message}`, ...listed(keys.map(shown))]),
    otherDeletionLines(report),
    report.needsRestart ? [`Required step: ${restartStep}`] : [],
  ];
  return sectionsText(sections);
}

export function outcomeText({ choice, needsRestart }: Proposal, { written, skipped }: Outcome): string {
  const summary = `Restored ${counted(written.size, "key")} from revision ${choice.revision}.`;
  const step = needsRestart
    ? ["Unless you just did so, restart kube-controller-manager now, then repeat this command."]
    : [];
  return `\n${sectionsText([skippedLines(skipped, choice), [summary, ...step]])}`;
}

/** Why the result is partial. */
export function partialText(proposal: Proposal, outcome: Outcome | undefined): string {
  const missing = missingKeys(proposal, outcome);
  const more = missing.length > 1 ? ` and ${missing.length - 1} more are` : " is";
  const reasons = [...new Set(missing.map(({ reason }) => reason))].join(", ");
  const codes = new Set(proposal.warnings.flatMap(({ code }) => (incompleteCodes.has(code) ? code : [])));
  const causes = [
    missing.length === 0 ? [] : `${shown(missing[0].candidate.key)}${more} skipped (${reasons})`,
    codes.size === 0 ? [] : `keys may be missing or outdated (${[...codes].join(", ")})`,
  ];
  return `the ${outcome === undefined ? "plan" : "result"} is partial: ${causes.flat().join("; ")}`;
}

function sectionsText(sections: readonly (readonly string[])[]): string {
  const texts = sections.map((lines) => lines.map((line) => `${line.replaceAll("\n", " ")}\n`).join(""));
  return texts.filter((text) => text !== "").join("\n");
}

function sourceLine({
  scope,
  choice: { revision, deletion, others, gapEnd },
  isFromRepository,
  times,
}: Proposal): string {
  const source = `Source: revision ${revision} in ${isFromRepository ? "the backup repository" : "the cluster's history"}`;
  if (deletion === undefined) return `${source}.`;
  const isLatest = scope.keys === undefined && others.every(({ began }) => began < deletion.began);
  const what = deletion.isNamespace
    ? `deletion of namespace ${scope.namespace?.name}`
    : `${isLatest ? "latest " : ""}deletion`;
  const when = gapEnd === undefined ? span(deletion, times) : `between revisions ${deletion.began} and ${gapEnd}`;
  return `${source}, the last before the ${what} (${when}).`;
}

function restoredLines({ choice, plan, batches }: Proposal): string[] {
  const { restored, uids, reencrypted } = plan;
  const counts = new Map<string, number>();
  for (const { facts } of restored) {
    const resource = facts?.resource ?? "other keys";
    counts.set(resource, (counts.get(resource) ?? 0) + 1);
  }
  const isSummarized = restored.length > listedKeysMax && restored.some(({ facts }) => facts !== undefined);
  const renewed = restored.filter(({ facts }) => facts !== undefined && uids.has(facts.uid)).length;
  const later = restored.filter(({ key }) => choice.laterRevisions.has(key)).length;
  const transactions = counted(batches.contents.length + batches.namespaces.length, "transaction");
  return [
    `Restore ${counted(restored.length, "key")} in ${transactions}:`,
    ...(isSummarized
      ? [...counts].map(([resource, count]) => `${String(count).padStart(8)}  ${shown(resource)}`)
      : listed(restored.map(restoredLine))),
    ...(later === 0
      ? []
      : [`Changed after revision ${choice.revision}, and restored with the last value: ${counted(later, "key")}.`]),
    ...(renewed === 0
      ? []
      : [`New UIDs protect ${counted(renewed, "owner")} from the garbage collector's cache; references are updated.`]),
    ...(reencrypted.size === 0
      ? []
      : [`Stored with the encryption of the newest live value of the resource: ${counted(reencrypted.size, "key")}.`]),
    ...(batches.splitTrees === 0
      ? []
      : [`Too large for one transaction and written owners first: ${counted(batches.splitTrees, "owner tree")}.`]),
  ];
}

function restoredLine({ key, facts }: Candidate): string {
  const { manager, time } = facts?.lastWrite ?? {};
  return shown(key) + (manager === undefined ? "" : ` (written by ${manager} at ${time})`);
}

function skippedLines(skipped: readonly Skipped[], { revision, laterRevisions }: Proposal["choice"]): string[] {
  return Object.entries(explanations).flatMap(([reason, explanation]) => {
    const keys = skipped
      .filter((each) => each.reason === reason)
      .map(({ candidate: { key }, detail }) => {
        const notes = [
          detail ?? [],
          laterRevisions.has(key) ? `last value at revision ${laterRevisions.get(key)}` : [],
        ].flat();
        return shown(key) + (notes.length === 0 ? "" : ` (${notes.join("; ")})`);
      });
    if (keys.length === 0) return [];
    const head = `Skip ${counted(keys.length, "key")}: ${explanation.replace("REVISION", String(revision))}.`;
    return reason === "event" ? [head] : [head, ...listed(keys)];
  });
}

function otherDeletionLines({ choice: { others }, times }: Proposal): string[] {
  if (others.length === 0) return [];
  const lines = others.map((deletion) => {
    const { began, members } = deletion;
    const keys = shown(members[0].key) + (members.length > 1 ? ` and ${members.length - 1} more` : "");
    return `--deletion ${began} or --rev ${began - 1n}: ${keys} (${span(deletion, times)})`;
  });
  return [
    "Other deletions; --deletion restores one, and --rev all that follow too:",
    ...listed(lines, listedDeletionsMax),
  ];
}

function listed(lines: readonly string[], max = listedKeysMax): string[] {
  const rest = lines.length > max ? [`and ${lines.length - max} more; -w json lists all`] : [];
  return [...lines.slice(0, max), ...rest].map((line) => `  ${line}`);
}

function span({ began, ended }: Deletion, times: Proposal["times"]): string {
  const time = times.has(began) ? `, at ${new Date(times.get(began)!).toISOString()}` : "";
  return (began === ended ? `revision ${began}` : `revisions ${began} to ${ended}`) + time;
}

function shown(key: string): string {
  return shownKey(keyBytes(key));
}
