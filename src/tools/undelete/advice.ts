/** What a plan cannot restore or check, and what the operator has to do. */
import type { Candidate } from "./candidates.ts";
import type { LiveState } from "./live-state.ts";
import { definitionPath, isCustom, mayOwn, type ObjectFacts } from "./object-facts.ts";
import type { Plan } from "./plan.ts";
import type { Doubt } from "./readability.ts";
import { canReserve } from "./reservations.ts";
import type { Selection } from "./selection.ts";

export interface Warning {
  readonly code: string;
  readonly message: string;
  /** The keys concerned. */
  readonly keys: readonly string[];
}

/** These warnings mean that something may still be absent, or may have an outdated value. */
export const incompleteCodes: ReadonlySet<string> = new Set([
  "history-incomplete",
  "deletion-unfinished",
  "dependents-unknown",
  "not-found",
]);

const undo = "If its resource cannot be listed afterwards, delete the key with etcdctl.";

const doubtMessages: Readonly<Record<Doubt, (detail: string) => string>> = {
  "key-unconfirmed": (detail) =>
    `No live value shows that the API server still reads values with ${detail}. Before you confirm, check that every API server was started with a file that allows them. Otherwise create any object of the resource, and repeat with --encryption-config. ${undo}`,
  "version-unconfirmed": (detail) => `No live object shows that the API server still reads ${detail}. ${undo}`,
  "encoding-unconfirmed": (detail) => `No live object shows that the API server still reads ${detail} values. ${undo}`,
  "version-not-stored": (detail) =>
    `These objects are stored as ${detail}, which is no longer in their definition's storedVersions, so an upgrade may drop ` +
    'it. Store them in the current version afterwards, with "kubectl get -o yaml" and "kubectl replace".',
};

const isEncryptedService = ({ resource, isOpaque }: ObjectFacts): boolean => isOpaque && resource === "services/specs";

export function warningsOf(plan: Plan, live: LiveState, selection: Selection): Warning[] {
  const { choice } = selection;
  const restoredKeys = new Set(plan.restored.map(({ key }) => key));
  const isMissing = (path: string): boolean =>
    !live.objects.has(`${live.etcdPrefix}/${path}`) && !restoredKeys.has(`${live.etcdPrefix}/${path}`);
  const where = (test: (facts: ObjectFacts) => boolean): string[] =>
    plan.restored.flatMap(({ key, facts }) => (facts !== undefined && test(facts) ? key : []));
  const isVolumeLost = ({ resource, volumeName, uid, isReclaimed }: ObjectFacts): boolean => {
    if (resource === "persistentvolumes") return isReclaimed;
    if (resource !== "persistentvolumeclaims" || volumeName === "") return false;
    const volume = live.objects.get(`${live.etcdPrefix}/persistentvolumes/${volumeName}`);
    if (volume === undefined) return isMissing(`persistentvolumes/${volumeName}`);
    return volume.isTerminating || (volume.claimUid !== "" && volume.claimUid !== uid);
  };
  const hasEncryptedService = [...live.objects.values()].some((it) => it !== undefined && isEncryptedService(it));
  const isUnprotected = (facts: ObjectFacts): boolean =>
    isEncryptedService(facts) || facts.addresses.some((it) => hasEncryptedService || !canReserve(it, live));
  const isOfEarlierNamespace = ({ facts, modRevision }: Candidate): boolean =>
    (live.namespaces.get(facts?.namespace ?? "") ?? 0n) > modRevision;
  const explained = new Set(
    plan.skipped.flatMap(({ candidate, reason }) => (reason === "deleted-later" ? [] : candidate.key)),
  );
  const warnings: Warning[] = [
    {
      code: "later-deletion",
      message:
        "These objects were deleted more recently, and are not restored, because the deletion of an object without an owner " +
        'takes precedence. If you meant them, run "quorate undelete KEY" for each instead.',
      keys: choice.laterOwned.filter((key) => !restoredKeys.has(key) && !explained.has(key)),
    },
    {
      code: "not-found",
      message: "These keys do not exist, and the history that was read has no such deletion of them.",
      keys: selection.notFound,
    },
    {
      code: "dependents-omitted",
      message:
        "These objects were deleted with the selected ones, and are not restored, because --key selects nothing else. Give " +
        "the owner's key as the argument instead, or add them with --key.",
      keys: selection.omitted,
    },
    {
      code: "dependents-unknown",
      message:
        "These objects may have been deleted with the selected ones, but their owners are encrypted. Repeat the command " +
        "with --encryption-config, or restore those that you miss with --key.",
      keys: selection.unknownDependents,
    },
    {
      code: "superseded",
      message:
        "These keys were changed after the value that is restored. The later value was written after the given revision or deletion, or " +
        'while the object or its namespace was terminating. Compare them with "quorate history KEY".',
      keys: plan.restored.flatMap(({ key }) => (choice.superseded.has(key) ? key : [])),
    },
    {
      code: "namespace-recreated",
      message: "These objects belong to an earlier namespace of the same name, which was deleted and created again.",
      keys: plan.restored.filter(isOfEarlierNamespace).map(({ key }) => key),
    },
    {
      code: "deleted-again",
      message:
        "These objects were created again after the deletion, and deleted once more. They are restored because the deletion " +
        "removed their owner; a Job that has finished meanwhile would run again.",
      keys: plan.restored.flatMap(({ key }) => (choice.recreated.has(key) ? key : [])),
    },
    {
      code: "lease-alive",
      message:
        "These keys are attached to their leases again. A lock or election key that its holder has released blocks all " +
        "waiters until the key is deleted or the lease ends.",
      keys: plan.restored.flatMap(({ key, lease }) => (live.leases.has(lease) ? key : [])),
    },
    {
      code: "deletion-unfinished",
      message:
        "These objects are still terminating, and cannot be restored yet. Repeat the command when they are gone.",
      keys: choice.unfinished,
    },
    {
      code: "address-unreserved",
      message:
        "The node ports and cluster IPs of these Services cannot be checked or reserved, because a Service or the API " +
        "server's allocation record is encrypted or absent. They could be allocated twice. Create no Service until " +
        "kube-apiserver has repaired the record: restart one, or wait three minutes. Then recreate each Service for which " +
        '"kubectl get events -A" shows PortAlreadyAllocated or ClusterIPAlreadyAllocated.',
      keys: where(isUnprotected),
    },
    {
      code: "volume-lost",
      message:
        "The contents of deleted volumes cannot be restored. The storage of these objects was or may have been deleted or " +
        "reassigned; a claim without its volume has the status Lost. Restore the data from a backup of the volume.",
      keys: where(isVolumeLost),
    },
    {
      code: "encrypted",
      message:
        "These values are encrypted at rest. They are restored unchanged, and their owners, addresses and deletion state " +
        "are inspected only with --encryption-config.",
      keys: where(({ isOpaque }) => isOpaque),
    },
    {
      code: "namespace-missing",
      message: "The namespace of these objects does not exist. Restore it with --namespace.",
      keys: where(({ namespace }) => namespace !== "" && isMissing(`namespaces/${namespace}`)),
    },
    {
      code: "definition-missing",
      message: `The API server does not serve these objects until their CustomResourceDefinition exists. Undelete it from ${live.etcdPrefix}/apiextensions.k8s.io/customresourcedefinitions/.`,
      keys: where((facts) => isCustom(facts) && isMissing(definitionPath(facts))),
    },
    {
      code: "cluster-scoped",
      message: "These cluster-scoped objects were deleted while the namespace was terminating. They are not restored.",
      keys: choice.clusterScoped.filter((key) => !live.objects.has(key)),
    },
  ].filter(({ keys }) => keys.length > 0);
  const doubts = [...Map.groupBy(plan.doubtful, ({ doubt, detail }) => doubtMessages[doubt](detail))];
  const unread = `Changes between revisions ${choice.revision} and ${choice.unreadUntil} were not read, so keys may have had later values.`;
  return [
    ...doubts.map(([message, each]) => ({
      code: each[0].doubt,
      message,
      keys: each.map(({ candidate }) => candidate.key),
    })),
    ...warnings,
    ...(choice.unreadUntil === undefined ? [] : [{ code: "later-history-unread", message: unread, keys: [] }]),
    ...choice.doubts.map((message) => ({ code: "history-incomplete", message, keys: [] })),
  ];
}

/** Whether an object keeps a UID that the garbage collector may have cached as that of an absent owner. */
export function needsControllerRestart({ restored, keptOwners, uids }: Plan, selection: Selection): boolean {
  const hasUnknownDependents = !selection.hasAllDependents || restored.some(({ facts }) => facts?.isOpaque === true);
  const keepsUid = ({ facts }: Candidate): boolean => facts !== undefined && !uids.has(facts.uid) && mayOwn(facts);
  return keptOwners.length > 0 || (hasUnknownDependents && restored.some(keepsUid));
}
