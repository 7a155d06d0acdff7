/**
 * Orders the keys of a plan and divides them into transactions. An owner tree that fits into one transaction is written
 * atomically. A larger tree is written owners first, so that no dependent ever exists without its owners.
 *
 * Kubernetes expects one change of a resource per revision. When the API server closes a slow watch in the middle of a revision,
 * the client resumes after that revision and never sees the remaining objects. So objects of one resource share a transaction
 * only within a small tree, whose events fit into the smallest buffer of a watch.
 */
import type { Candidate } from "./candidates.ts";
import { generatedResources } from "./object-facts.ts";
import type { Plan } from "./plan.ts";

export interface Limits {
  readonly operations: number;
  readonly bytes: number;
}

/** Below the server's defaults for `--max-txn-ops` and `--max-request-bytes`. */
export const defaultLimits: Limits = { operations: 128, bytes: 1_500_000 };

/** The smallest number of events that the API server buffers for a watch. */
const watchBufferEvents = 10;

/** The key occurs in the comparison, the put and the read of the failure branch. */
const sizeOf = ({ key, value }: Candidate): number => 3 * key.length + (value?.length ?? 0) + 64;

export interface Batches {
  readonly contents: Candidate[][];
  /**
   * Namespaces, which are written last. While a namespace is absent the API server rejects new objects in it, so controllers
   * cannot create replacements for objects that are about to be restored.
   */
  readonly namespaces: Candidate[][];
  readonly splitTrees: number;
}

export function makeBatches(plan: Plan, limits: Limits): Batches {
  const all = ownerTrees(plan).sort((a, b) => rank(a) - rank(b));
  const isNamespace = (tree: readonly Candidate[]): boolean =>
    tree.length === 1 && tree[0].facts?.resource === "namespaces";
  const contents = all.filter((tree) => !isNamespace(tree));
  return {
    contents: pack(contents, limits),
    namespaces: pack(all.filter(isNamespace), limits),
    splitTrees: contents.filter((tree) => tree.length > 1 && !isAtomic(tree, limits)).length,
  };
}

/** The connected components of the ownership graph, each with owners before their dependents. */
function ownerTrees({ restored, owners }: Plan): Candidate[][] {
  const dependents = new Map<Candidate, Candidate[]>();
  for (const [dependent, itsOwners] of owners) {
    for (const owner of itsOwners) (dependents.get(owner) ?? dependents.set(owner, []).get(owner))?.push(dependent);
  }
  const assigned = new Set<Candidate>();
  const trees: Candidate[][] = [];
  for (const start of restored) {
    if (assigned.has(start)) continue;
    // A set's iterator also visits what is added during the loop.
    const members = new Set([start]);
    for (const member of members) {
      assigned.add(member);
      for (const next of [...(owners.get(member) ?? []), ...(dependents.get(member) ?? [])]) members.add(next);
    }
    const ordered = new Set([...members].filter((member) => !owners.has(member)));
    for (const owner of ordered) {
      for (const next of dependents.get(owner) ?? [])
        if (owners.get(next)?.every((it) => ordered.has(it))) ordered.add(next);
    }
    // What remains unordered is part of an ownership cycle, or depends on one.
    trees.push([...new Set([...ordered, ...members])]);
  }
  return trees;
}

/** Trees are written in ascending rank. */
function rank(tree: readonly Candidate[]): number {
  const { facts } = tree[0];
  if (facts === undefined) return 0;
  // A volume whose claim is absent would be reclaimed.
  if (facts.resource === "persistentvolumes") return 20;
  // A webhook or an aggregated API fails requests until its Service exists.
  if (facts.calledServices.length > 0 && facts.definition === undefined) return 20;
  // The token Secret of an absent ServiceAccount would be deleted.
  if (facts.namespace === "" || facts.resource === "serviceaccounts") return 1;
  // The owners of an encrypted object are unknown, so it follows everything that may own it.
  if (facts.isOpaque) return facts.resource === "secrets" ? 19 : 11 + generatedResources.indexOf(facts.resource);
  return tree.length === 1 ? 2 : 3;
}

function pack(trees: readonly (readonly Candidate[])[], limits: Limits): Candidate[][] {
  const batches: Candidate[][] = [];
  const resources = new Set<string>();
  let bytes = 0;
  for (const unit of trees.flatMap((tree) => (isAtomic(tree, limits) ? [tree] : tree.map((member) => [member])))) {
    const batch = batches.at(-1);
    const repeatsResource = unit.some(({ facts }) => facts !== undefined && resources.has(facts.resource));
    if (batch !== undefined && !repeatsResource && fits(batch.length + unit.length, bytes + totalSize(unit), limits)) {
      batch.push(...unit);
    } else {
      batches.push([...unit]);
      resources.clear();
      bytes = 0;
    }
    bytes += totalSize(unit);
    for (const { facts } of unit) if (facts !== undefined) resources.add(facts.resource);
  }
  return batches;
}

function isAtomic(tree: readonly Candidate[], limits: Limits): boolean {
  return fits(tree.length, totalSize(tree), limits) && largestBurst(tree) <= watchBufferEvents;
}

/** The largest number of Kubernetes objects of one resource. */
export function largestBurst(candidates: readonly Candidate[]): number {
  const counts = new Map<string, number>();
  for (const { facts } of candidates)
    if (facts !== undefined) counts.set(facts.resource, (counts.get(facts.resource) ?? 0) + 1);
  return Math.max(0, ...counts.values());
}

export function totalSize(candidates: readonly Candidate[]): number {
  return candidates.reduce((sum, candidate) => sum + sizeOf(candidate), 0);
}

function fits(count: number, bytes: number, limits: Limits): boolean {
  return count <= limits.operations && bytes <= limits.bytes;
}
