/** What a plan cannot restore or check, and what the operator has to do. */
import type { Candidate } from "./candidates.ts";
import type { Choice } from "./choose-revision.ts";
import type { LiveState } from "./live-state.ts";
import type { ObjectFacts } from "./object-facts.ts";
import type { Plan } from "./plan.ts";
import { canReserve } from "./reservations.ts";
import type { Scope } from "../history/scope.ts";

export interface Warning {
  readonly code: string;
  readonly message: string;
  /** The keys concerned. */
  readonly keys: readonly string[];
}

const workloads = new Set([
  "deployments",
  "replicasets",
  "statefulsets",
  "daemonsets",
  "cronjobs",
  "jobs",
  "controllers",
]);

const isCustom = ({ resource }: ObjectFacts): boolean => resource.includes(".") && !/^api\w+\.k8s\.io\//.test(resource);

const isEncryptedService = ({ resource, isEncrypted }: ObjectFacts): boolean =>
  isEncrypted && resource === "services/specs";

export function warningsOf(plan: Plan, live: LiveState, choice: Choice): Warning[] {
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
  const definitionOf = ({ resource }: ObjectFacts): string =>
    `apiextensions.k8s.io/customresourcedefinitions/${resource.split("/").reverse().join(".")}`;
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
      code: "superseded",
      message:
        "These keys were changed after the value that is restored. The later value was written after the given revision, or " +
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
        "cannot be inspected. The API server must still have their encryption key.",
      keys: where(({ isEncrypted }) => isEncrypted),
    },
    {
      code: "namespace-missing",
      message: "The namespace of these objects does not exist. Restore it with --namespace.",
      keys: where(({ namespace }) => namespace !== "" && isMissing(`namespaces/${namespace}`)),
    },
    {
      code: "definition-missing",
      message: `The API server does not serve these objects until their CustomResourceDefinition exists. Undelete it from ${live.etcdPrefix}/apiextensions.k8s.io/customresourcedefinitions/.`,
      keys: where((facts) => isCustom(facts) && isMissing(definitionOf(facts))),
    },
    {
      code: "cluster-scoped",
      message: "These cluster-scoped objects were deleted while the namespace was terminating. They are not restored.",
      keys: choice.clusterScoped.filter((key) => !live.objects.has(key)),
    },
  ].filter(({ keys }) => keys.length > 0);
  return [...warnings, ...choice.doubts.map((message) => ({ code: "history-incomplete", message, keys: [] }))];
}

/** Whether an object keeps a UID that the garbage collector may have cached as that of an absent owner. */
export function needsControllerRestart({ restored, keptOwners, uids }: Plan, { namespace }: Scope): boolean {
  const mayOwn = ({ facts }: Candidate): boolean => {
    if (facts === undefined || uids.has(facts.uid)) return false;
    // Within a namespace the dependents of an owner are known, unless they are encrypted.
    const hasUnknownDependents = namespace === undefined || hasEncrypted;
    return hasUnknownDependents && (workloads.has(facts.resource) || isCustom(facts));
  };
  const hasEncrypted = restored.some(({ facts }) => facts?.isEncrypted === true);
  return keptOwners.length > 0 || restored.some(mayOwn);
}
