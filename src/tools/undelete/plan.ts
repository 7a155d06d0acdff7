/** Decides which deleted keys are restored, and with which UIDs. A pure function of the past and the present state. */
import type { StoredPair } from "../kubernetes/encryption-config.ts";
import type { Candidate } from "./candidates.ts";
import type { LiveState } from "./live-state.ts";
import { allocations, definitionPath, generatedResources, isCustom, type ObjectFacts } from "./object-facts.ts";
import { type Owner, Owners } from "./owners.ts";
import { type Doubt, judgeReadability, type Unreadable } from "./readability.ts";
import { addressText } from "./requirements.ts";
import { isUuid, newUid } from "./uids.ts";

export interface PlanOptions {
  readonly keepUids: boolean;
  /** Restores a key whose lease has expired, without a lease. */
  readonly detachLeases: boolean;
  /** Makes the new UIDs differ from those of any earlier undelete. */
  readonly salt: string;
  /** Keys that the cluster has rejected as too large. */
  readonly oversized?: ReadonlySet<string>;
}

export type SkipReason =
  | "exists"
  | "event"
  | "allocation"
  | "deleted-later"
  | "released"
  | "too-large"
  | "lease-expired"
  | "terminating"
  | "namespace-terminating"
  | "address-taken"
  | "allocated"
  | "service-gone"
  | "prerequisite-skipped"
  | Unreadable
  | "claim-gone"
  | "service-account-gone"
  | "owner-gone"
  | "owner-recreated";

export interface Skipped {
  readonly candidate: Candidate;
  readonly reason: SkipReason;
  readonly detail?: string;
  /** False if nothing is lacking without it: the key exists, is not wanted, or is replaced by Kubernetes. */
  readonly isMissing: boolean;
}

export interface Doubtful {
  readonly candidate: Candidate;
  readonly doubt: Doubt;
  readonly detail: string;
}

export interface Plan {
  /** In key order. */
  readonly restored: readonly Candidate[];
  readonly skipped: readonly Skipped[];
  /** Restored objects that the API servers may be unable to read. */
  readonly doubtful: readonly Doubtful[];
  /** Restored objects that get the encryption key of a live value, with that value. */
  readonly reencrypted: ReadonlyMap<Candidate, StoredPair>;
  /** For each restored dependent, its owners among the restored objects. */
  readonly owners: ReadonlyMap<Candidate, readonly Candidate[]>;
  /** Old UID → the UID that is written in its place. */
  readonly uids: ReadonlyMap<string, string>;
  /** Owners that keep their UIDs, which the garbage collector may have cached as absent. */
  readonly keptOwners: readonly Candidate[];
}

type Obstacle = Pick<Skipped, "reason" | "detail"> & Partial<Pick<Skipped, "isMissing">>;

const harmless: ReadonlySet<SkipReason> = new Set(["exists", "event", "allocation", "deleted-later", "terminating"]);

export function makePlan(candidates: readonly Candidate[], live: LiveState, options: PlanOptions): Plan {
  const restored = new Set(candidates);
  const skipped = new Map<Candidate, Skipped>();
  const skipWhere = (obstacleOf: (candidate: Candidate) => Obstacle | undefined): boolean => {
    const before = restored.size;
    for (const candidate of restored) {
      const obstacle = obstacleOf(candidate);
      if (obstacle !== undefined && restored.delete(candidate))
        skipped.set(candidate, { candidate, isMissing: !harmless.has(obstacle.reason), ...obstacle });
    }
    return restored.size < before;
  };
  const addresses = new Map<string, ObjectFacts>();
  for (const facts of live.objects.values()) for (const address of heldAddresses(facts)) addresses.set(address, facts!);
  const resolver = new Owners(candidates, restored, live);
  const byKey = new Map(candidates.map((candidate) => [candidate.key, candidate]));
  const restoredOrLive = (path: string): ObjectFacts | undefined => {
    const key = `${live.etcdPrefix}/${path}`;
    const candidate = byKey.get(key);
    return candidate !== undefined && restored.has(candidate) ? candidate.facts : live.objects.get(key);
  };

  const skippedAt = (path: string): Skipped | undefined => skipped.get(byKey.get(`${live.etcdPrefix}/${path}`)!);
  const evidence = {
    servers: live.servers,
    decryptor: live.reading.decryptor,
    definitionFor(facts: ObjectFacts): ObjectFacts | undefined {
      const definition = restoredOrLive(definitionPath(facts));
      return definition?.isTerminating === true ? undefined : definition;
    },
  };

  skipWhere((candidate) => keyObstacle(candidate, live, options));
  skipWhere((candidate) => judgeReadability(candidate, evidence).find((verdict) => "reason" in verdict));
  skipWhere((candidate) => claimAddresses(candidate, addresses));
  // Skipping an object may leave others without their owner, or without something else that they need.
  const dependencyObstacle = (candidate: Candidate): Obstacle | undefined =>
    prerequisiteObstacle(candidate, skippedAt) ??
    ownerObstacle(candidate, resolver, skipped) ??
    serviceObstacle(candidate, restoredOrLive) ??
    tokenObstacle(candidate, restoredOrLive);
  while (skipWhere(dependencyObstacle));
  const claims = new Set([...live.objects.values(), ...[...restored].map(({ facts }) => facts)].map((it) => it?.uid));
  skipWhere(({ facts }) =>
    facts?.isReclaimed === true && facts.claimUid !== "" && !claims.has(facts.claimUid)
      ? { reason: "claim-gone" }
      : undefined,
  );

  const owners = new Map<Candidate, Candidate[]>();
  const uids = new Map<string, string>();
  for (const candidate of restored) {
    for (const reference of candidate.facts?.owners ?? []) {
      const owner = resolver.resolve(candidate, reference);
      if (owner.state === "restored") owners.set(candidate, [...(owners.get(candidate) ?? []), owner.candidate]);
      if (owner.state === "live" && owner.uid !== reference.uid) uids.set(reference.uid, owner.uid);
    }
  }
  const canRenew = renewalRule([...restored], live, options);
  const keptOwners: Candidate[] = [];
  for (const owner of new Set([...owners.values()].flat())) {
    if (owner.facts !== undefined && canRenew(owner.facts))
      uids.set(owner.facts.uid, newUid(owner.facts.uid, options.salt));
    else keptOwners.push(owner);
  }
  const doubtful: Doubtful[] = [];
  const reencrypted = new Map<Candidate, StoredPair>();
  for (const candidate of restored) {
    for (const verdict of judgeReadability(candidate, evidence)) {
      if ("doubt" in verdict) doubtful.push({ candidate, ...verdict });
      if ("encryptLike" in verdict) reencrypted.set(candidate, verdict.encryptLike);
    }
  }
  return { restored: [...restored], skipped: [...skipped.values()], doubtful, reencrypted, owners, uids, keptOwners };
}

function keyObstacle(
  { key, value, lease, facts, isUnrelated, isNamed, isDeletedTogether }: Candidate,
  live: LiveState,
  options: PlanOptions,
): Obstacle | undefined {
  if (value === undefined || live.objects.has(key)) return { reason: "exists" };
  if (facts?.resource === "events") return { reason: "event" };
  if (facts !== undefined && allocations.has(facts.resource)) return { reason: "allocation" };
  if (isUnrelated && facts?.isTerminating !== true) return { reason: "deleted-later" };
  if (options.oversized?.has(key) === true) return { reason: "too-large" };
  if (lease !== 0n && !live.leases.has(lease) && !options.detachLeases) return { reason: "lease-expired" };
  // The key of etcd's Lock or Election ends with its lease, as a service's registration may. Only that of a Lock is empty.
  const isNamedByLease = lease !== 0n && key.endsWith(`/${lease.toString(16)}`);
  const mayBeReleased = isNamedByLease || (!isDeletedTogether && live.leases.has(lease));
  if ((mayBeReleased && !isNamed) || (isNamedByLease && value.length === 0)) return { reason: "released" };
  if (facts === undefined) return undefined;
  if (facts.isTerminating) return { reason: "terminating" };
  if (facts.isAllocated) return { reason: "allocated" };
  const namespace = live.objects.get(`${live.etcdPrefix}/namespaces/${facts.namespace}`);
  return namespace?.isTerminating === true ? { reason: "namespace-terminating" } : undefined;
}

function heldAddresses(facts: ObjectFacts | undefined): string[] {
  return [...(facts?.addresses.map(addressText) ?? []), ...(facts?.podCidrs.map((cidr) => `Pod CIDR ${cidr}`) ?? [])];
}

/** Two restored Services can have the same address, if their values are from different revisions. */
function claimAddresses({ facts }: Candidate, taken: Map<string, ObjectFacts>): Obstacle | undefined {
  if (facts === undefined) return undefined;
  const addresses = heldAddresses(facts);
  const details = addresses.flatMap((address) => {
    const holder = taken.get(address);
    return holder === undefined
      ? []
      : `${address} belongs to ${holder.namespace && `${holder.namespace}/`}${holder.name}`;
  });
  if (details.length > 0) return { reason: "address-taken", detail: details.join(", ") };
  for (const address of addresses) taken.set(address, facts);
  return undefined;
}

function prerequisiteObstacle(
  { facts }: Candidate,
  skippedAt: (path: string) => Skipped | undefined,
): Obstacle | undefined {
  if (facts === undefined) return undefined;
  const paths = [
    `namespaces/${facts.namespace}`,
    ...(isCustom(facts) ? [definitionPath(facts)] : []),
    ...facts.deviceClaims.map((name) => `resourceclaims/${facts.namespace}/${name}`),
  ];
  const missing = paths.map(skippedAt).find((each) => each?.isMissing === true);
  return missing && { reason: "prerequisite-skipped", detail: missing.candidate.key };
}

function ownerObstacle(
  candidate: Candidate,
  resolver: Owners,
  skipped: ReadonlyMap<Candidate, Skipped>,
): Obstacle | undefined {
  const references = candidate.facts?.owners ?? [];
  const owners = references.map((reference) => resolver.resolve(candidate, reference));
  if (owners.length === 0 || owners.some(({ state }) => state === "live" || state === "restored")) return undefined;
  const detail = references.map(({ kind, name }) => `${kind} ${name}`).join(", ");
  if (owners.some(({ state }) => state === "recreated"))
    return { reason: "owner-recreated", detail, isMissing: !generatedResources.includes(candidate.facts!.resource) };
  const isWanted = (owner: Owner): boolean =>
    owner.state !== "gone" || owner.candidate === undefined || skipped.get(owner.candidate)?.isMissing !== false;
  return { reason: "owner-gone", detail, isMissing: owners.some(isWanted) };
}

function serviceObstacle(
  { facts }: Candidate,
  objectAt: (path: string) => ObjectFacts | undefined,
): Obstacle | undefined {
  const absent = facts?.calledServices.find((service) => objectAt(`services/specs/${service}`) === undefined);
  return absent === undefined ? undefined : { reason: "service-gone", detail: `Service ${absent}` };
}

/** The token controller deletes a token Secret unless a ServiceAccount has the name and the UID in its annotations. */
function tokenObstacle(
  { facts }: Candidate,
  objectAt: (path: string) => ObjectFacts | undefined,
): Obstacle | undefined {
  if (facts?.account === undefined) return undefined;
  const wanted = facts.account;
  const account = objectAt(`serviceaccounts/${facts.namespace}/${wanted.name}`);
  if (account !== undefined && (account.isOpaque || wanted.uid === "" || wanted.uid === account.uid)) return undefined;
  const state = account === undefined ? "does not exist" : "was recreated";
  return { reason: "service-account-gone", detail: `ServiceAccount ${wanted.name} ${state}` };
}

/** An owner gets a new UID only if every reference to the old one is visible and is rewritten with it. */
function renewalRule(
  restored: readonly Candidate[],
  live: LiveState,
  options: PlanOptions,
): (owner: ObjectFacts) => boolean {
  const namespaces = new Set(restored.map(({ facts }) => facts?.namespace));
  const all = [...restored.map(({ facts }) => facts), ...live.objects.values()];
  const opaque = new Set(
    all.flatMap((it) => (it?.isEncrypted === true && namespaces.has(it.namespace) ? it.namespace : [])),
  );
  const pinned = new Set(restored.flatMap(({ pinnedUids }) => [...pinnedUids]));
  return ({ uid, namespace, resource }) =>
    !options.keepUids &&
    isUuid(uid) &&
    // A cluster-scoped owner may have dependents in namespaces that were not read.
    namespace !== "" &&
    !opaque.has(namespace) &&
    // Storage systems know a claim by its UID.
    resource !== "persistentvolumeclaims" &&
    !pinned.has(uid) &&
    !live.referencedUids.has(uid);
}
