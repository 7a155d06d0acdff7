/** Decides which deleted keys are restored, and with which UIDs. A pure function of the past and the present state. */
import type { Candidate } from "./candidates.ts";
import type { LiveState } from "./live-state.ts";
import { addressText, allocations, type ObjectFacts } from "./object-facts.ts";
import { Owners } from "./owners.ts";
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
  | "too-large"
  | "lease-expired"
  | "terminating"
  | "namespace-terminating"
  | "address-taken"
  | "claim-gone"
  | "service-account-gone"
  | "owner-gone"
  | "owner-recreated";

export interface Skipped {
  readonly candidate: Candidate;
  readonly reason: SkipReason;
  readonly detail?: string;
}

export interface Plan {
  /** In key order. */
  readonly restored: readonly Candidate[];
  readonly skipped: readonly Skipped[];
  /** For each restored dependent, its owners among the restored objects. */
  readonly owners: ReadonlyMap<Candidate, readonly Candidate[]>;
  /** Old UID → the UID that is written in its place. */
  readonly uids: ReadonlyMap<string, string>;
  /** Owners that keep their UIDs, which the garbage collector may have cached as absent. */
  readonly keptOwners: readonly Candidate[];
}

type Obstacle = Omit<Skipped, "candidate">;

export function makePlan(candidates: readonly Candidate[], live: LiveState, options: PlanOptions): Plan {
  const restored = new Set(candidates);
  const skipped: Skipped[] = [];
  const skipWhere = (obstacleOf: (candidate: Candidate) => Obstacle | undefined): boolean => {
    const before = restored.size;
    for (const candidate of restored) {
      const obstacle = obstacleOf(candidate);
      if (obstacle !== undefined && restored.delete(candidate)) skipped.push({ candidate, ...obstacle });
    }
    return restored.size < before;
  };
  const addresses = new Map<string, ObjectFacts>();
  for (const facts of live.objects.values())
    for (const address of facts?.addresses ?? []) addresses.set(addressText(address), facts!);
  const resolver = new Owners(candidates, restored, live);
  const byKey = new Map(candidates.map((candidate) => [candidate.key, candidate]));
  const restoredOrLive = (path: string): ObjectFacts | undefined => {
    const key = `${live.etcdPrefix}/${path}`;
    const candidate = byKey.get(key);
    return candidate !== undefined && restored.has(candidate) ? candidate.facts : live.objects.get(key);
  };

  skipWhere((candidate) => keyObstacle(candidate, live, options) ?? claimAddresses(candidate, addresses));
  // Skipping an owner leaves its dependents without one.
  while (skipWhere((candidate) => ownerObstacle(candidate, resolver) ?? tokenObstacle(candidate, restoredOrLive)));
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
  return { restored: [...restored], skipped, owners, uids, keptOwners };
}

function keyObstacle(
  { key, value, lease, facts, isUnrelated }: Candidate,
  live: LiveState,
  options: PlanOptions,
): Obstacle | undefined {
  if (value === undefined || live.objects.has(key)) return { reason: "exists" };
  if (facts?.resource === "events") return { reason: "event" };
  if (facts !== undefined && allocations.has(facts.resource)) return { reason: "allocation" };
  if (isUnrelated && facts?.isTerminating !== true) return { reason: "deleted-later" };
  if (options.oversized?.has(key) === true) return { reason: "too-large" };
  if (lease !== 0n && !live.leases.has(lease) && !options.detachLeases) return { reason: "lease-expired" };
  if (facts === undefined) return undefined;
  if (facts.isTerminating) return { reason: "terminating" };
  const namespace = live.objects.get(`${live.etcdPrefix}/namespaces/${facts.namespace}`);
  return namespace?.isTerminating === true ? { reason: "namespace-terminating" } : undefined;
}

/** Two restored Services can have the same address, if their values are from different revisions. */
function claimAddresses({ facts }: Candidate, taken: Map<string, ObjectFacts>): Obstacle | undefined {
  if (facts === undefined) return undefined;
  const addresses = facts.addresses.map(addressText);
  const details = addresses.flatMap((address) => {
    const holder = taken.get(address);
    return holder === undefined ? [] : `${address} belongs to ${holder.namespace}/${holder.name}`;
  });
  if (details.length > 0) return { reason: "address-taken", detail: details.join(", ") };
  for (const address of addresses) taken.set(address, facts);
  return undefined;
}

function ownerObstacle(candidate: Candidate, resolver: Owners): Obstacle | undefined {
  const references = candidate.facts?.owners ?? [];
  const states = references.map((reference) => resolver.resolve(candidate, reference).state);
  if (states.length === 0 || states.includes("live") || states.includes("restored")) return undefined;
  const detail = references.map(({ kind, name }) => `${kind} ${name}`).join(", ");
  return { reason: states.includes("recreated") ? "owner-recreated" : "owner-gone", detail };
}

/** The token controller deletes a token Secret unless a ServiceAccount has the name and the UID in its annotations. */
function tokenObstacle(
  { facts }: Candidate,
  objectAt: (path: string) => ObjectFacts | undefined,
): Obstacle | undefined {
  if (facts?.account === undefined) return undefined;
  const wanted = facts.account;
  const account = objectAt(`serviceaccounts/${facts.namespace}/${wanted.name}`);
  if (account !== undefined && (account.isEncrypted || wanted.uid === "" || wanted.uid === account.uid))
    return undefined;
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
