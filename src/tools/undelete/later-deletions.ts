/**
 * Separates the keys that a deletion removed from those that merely existed before it. Keys with a lease or an owner are deleted
 * all the time; restoring a released lock would block its waiters, and a finished Job would run again.
 */
import { type ChangeLog, type Incarnation, lastIncarnations } from "./change-log.ts";
import { type Deletion, gapRevisionsMax } from "./deletions.ts";
import { type ObjectFacts, opaqueIdentities, opaqueIdentity } from "./object-facts.ts";

export interface Extent {
  /** Keys that the deletion removed itself. */
  readonly removed: ReadonlySet<string>;
  /** Absent keys whose last deletion is another one. The garbage collector may have deleted them as a consequence. */
  readonly deletedSeparately: ReadonlySet<string>;
  /** The separately deleted keys that were created after the deletion began. */
  readonly recreated: ReadonlySet<string>;
  /** Keys whose last deletion was a request that deleted others too. */
  readonly deletedTogether: ReadonlySet<string>;
}

/**
 * @param deletion - undefined if the user gave the revision, and therefore asked for all its keys.
 * @param next - the deletion that follows it.
 */
export function findExtent(log: ChangeLog, deletion: Deletion | undefined, next?: Deletion): Extent {
  const byRevision = Map.groupBy(log.incarnations, ({ deleted }) => deleted);
  const deletedTogether = new Set(
    [...lastIncarnations(log).values()].flatMap(({ key, deleted }) =>
      deleted !== undefined && byRevision.get(deleted)!.length > 1 ? key : [],
    ),
  );
  if (deletion === undefined)
    return { removed: new Set(), deletedSeparately: new Set(), recreated: new Set(), deletedTogether };
  const members = new Set(deletion.members);
  const revisions = new Set(deletion.members.map(({ mark, deleted }) => mark?.revision ?? deleted));
  const nextWrite = log.writes.find((revision) => revision > deletion.ended) ?? log.newest + 1n;
  const isRemoved = (incarnation: Incarnation): boolean => {
    const began = incarnation.mark?.revision ?? incarnation.deleted;
    if (members.has(incarnation)) return true;
    if (began === undefined || began < deletion.began) return false;
    const isInSeries =
      began < nextWrite && began < (next?.began ?? Infinity) && began - deletion.ended <= gapRevisionsMax;
    return revisions.has(began) || (isInSeries && incarnation.last.tenure !== "routine");
  };
  const separate = [...lastIncarnations(log).values()].filter((each) => each.deleted !== undefined && !isRemoved(each));
  return {
    removed: new Set(log.incarnations.filter(isRemoved).map(({ key }) => key)),
    deletedSeparately: new Set(separate.map(({ key }) => key)),
    recreated: new Set(separate.flatMap(({ key, created }) => (created > deletion.began ? key : []))),
    deletedTogether,
  };
}

export function laterOwnedKeys(log: ChangeLog, { ended }: Deletion): string[] {
  return [...lastIncarnations(log).values()].flatMap(({ key, deleted = 0n, last }) =>
    deleted > ended && last.tenure === "owned" && !last.isRewritten ? key : [],
  );
}

/** The keys that were deleted separately, except the direct and indirect dependents of what the deletion removed. */
export function unrelatedKeys(
  objects: readonly { readonly key: string; readonly facts: ObjectFacts | undefined }[],
  { removed, deletedSeparately }: Extent,
): Set<string> {
  const unrelated = new Set(deletedSeparately);
  const dependents = new Map<string, (typeof objects)[number][]>();
  for (const object of objects) {
    const { namespace = "", owners = [] } = object.facts ?? {};
    for (const owner of owners) {
      // The owner may be cluster-scoped, or encrypted. An earlier undelete may have changed its UID.
      const names = [namespace, ""].map((scope) => `${scope}/${owner.kind}/${owner.name}`);
      for (const name of [...names, ...opaqueIdentities(namespace, owner)])
        dependents.getOrInsert(name, []).push(object);
    }
  }
  // A set's iterator also visits what is added during the loop.
  const owners = new Set(objects.filter(({ key }) => removed.has(key)));
  for (const { facts } of owners) {
    if (facts === undefined) continue;
    const name = facts.isOpaque ? opaqueIdentity(facts) : `${facts.namespace}/${facts.kind}/${facts.name}`;
    for (const dependent of dependents.get(name) ?? []) {
      unrelated.delete(dependent.key);
      owners.add(dependent);
    }
  }
  return unrelated;
}
