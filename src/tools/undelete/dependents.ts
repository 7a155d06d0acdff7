/**
 * Finds what Kubernetes deleted as a consequence of deleting the selected objects, wherever its keys are: the objects that they
 * owned, the contents of a Namespace, and the custom resources of a definition.
 */
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { ownedKeyValue } from "../history/history.ts";
import { keyText, objectsRange, type Scope } from "../history/scope.ts";
import { placeOf } from "../kubernetes/layout.ts";
import { definitionsPath } from "../kubernetes/resources.ts";
import type { Candidate } from "./candidates.ts";
import { type Choice, historyUpTo, type Sources } from "./choose-revision.ts";
import {
  inspectObject,
  instancesPath,
  isDisposable,
  mayOwn,
  type ObjectFacts,
  opaqueIdentities,
  opaqueIdentity,
} from "./object-facts.ts";

export interface Dependents {
  /** The last version of each that was not terminating. The key may exist again. */
  readonly found: readonly { readonly kv: KeyValue; readonly exists: boolean }[];
  /** Absent objects that may be dependents, but whose owners are encrypted. */
  readonly unknown: readonly string[];
}

interface Deleted {
  readonly kv: KeyValue;
  readonly facts: ObjectFacts;
  /** When its deletion began, if that was before the selected deletion ended. */
  readonly began?: bigint;
}

export async function findDependents(
  scope: Scope,
  choice: Choice,
  sources: Sources,
  candidates: readonly Candidate[],
): Promise<Dependents> {
  const { cluster } = sources;
  const { revision, deletion } = choice;
  const roots = candidates.flatMap(({ key, facts, isUnrelated }) =>
    facts === undefined || isUnrelated || isDisposable(facts) ? [] : { key, facts },
  );
  // A namespace holds all dependents of its objects.
  if (roots.length === 0 || scope.namespace !== undefined) return { found: [], unknown: [] };
  const namespaces = new Set(roots.map(({ facts }) => (isNamespace(facts) ? facts.name : facts.namespace)));
  const selected = new Set(candidates.map(({ key }) => key));
  const isNear = (bytes: Uint8Array): boolean => {
    const key = keyText(bytes);
    const place = placeOf(key, scope);
    if (place === undefined || isDisposable(place) || selected.has(key)) return false;
    return namespaces.has("") || namespaces.has(place.namespace);
  };
  const range = objectsRange(scope);
  const created = new Map<string, bigint>();
  for await (const kv of cluster.read(range, cluster.newest, { filter: isNear, keysOnly: true }))
    created.set(keyText(kv.key), kv.createRevision);
  const isDeleted = (key: Uint8Array, after: bigint): boolean =>
    isNear(key) && !((created.get(keyText(key)) ?? Infinity) <= after);

  const deleted = new Map<string, Deleted>();
  const visit = (key: string, at: bigint, kv: KeyValue | undefined): void => {
    const known = deleted.get(key);
    if (known?.began !== undefined) return;
    const facts = kv && inspectObject(kv, scope)?.facts;
    if (facts !== undefined && !facts.isTerminating) deleted.set(key, { kv: ownedKeyValue(kv!), facts });
    else if (known !== undefined) deleted.set(key, { ...known, began: at });
  };
  for await (const kv of choice.history.read(range, revision, { filter: (key) => isDeleted(key, revision) }))
    visit(keyText(kv.key), revision, kv);
  // While a deletion is in progress, dependents are still created, changed, replaced and orphaned.
  const rest =
    deletion && deletion.ended > deletion.began ? await historyUpTo(deletion.ended - 1n, sources) : undefined;
  if (deletion !== undefined && rest !== undefined) {
    const until = rest.newest < deletion.ended ? rest.newest : deletion.ended - 1n;
    await rest.replay(range, rest.oldest > revision ? rest.oldest : revision, until, ({ key, revision: at, kv }) => {
      if (isDeleted(key, kv?.createRevision ?? revision)) visit(keyText(key), at, kv);
    });
  }

  const beginnings = new Map(deletion?.members.map(({ key, mark, deleted: at }) => [key, mark?.revision ?? at]));
  const causes = new Causes();
  for (const { key, facts } of roots) causes.add(facts, beginnings.get(key) ?? revision);
  const found: Deleted[] = [];
  for (let count = -1; count < found.length;) {
    count = found.length;
    for (const [key, each] of deleted) {
      const cause = causes.of(each.facts);
      if (cause === undefined || (each.began ?? Infinity) < cause) continue;
      causes.add(each.facts, cause);
      found.push(each);
      deleted.delete(key);
    }
  }
  const isUnknown = ([key, { facts }]: [string, Deleted]): boolean => facts.isOpaque && !created.has(key);
  return {
    found: found.map(({ kv }) => ({ kv, exists: created.has(keyText(kv.key)) })),
    unknown: [...roots, ...found].some(({ facts }) => mayOwn(facts))
      ? [...deleted].filter(isUnknown).map(([key]) => key)
      : [],
  };
}

const isNamespace = ({ resource }: ObjectFacts): boolean => resource === "namespaces";

/** The deleted objects, by what their dependents know of them, each with the revision at which its deletion began. */
class Causes {
  readonly #began = new Map<string, bigint>();

  add(facts: ObjectFacts, began: bigint): void {
    const { resource, name, uid, isOpaque } = facts;
    this.#began.set(isOpaque ? opaqueIdentity(facts) : `uid ${uid}`, began);
    if (isNamespace(facts)) this.#began.set(`namespace ${name}`, began);
    if (resource === definitionsPath) this.#began.set(`resource ${instancesPath(facts)}`, began);
  }

  /** The revision from which Kubernetes had a reason to delete the object. */
  of({ namespace, resource, owners }: ObjectFacts): bigint | undefined {
    const first = (...names: string[]): bigint | undefined =>
      names.map((name) => this.#began.get(name)).find((began) => began !== undefined);
    const ofOwners = owners.map((owner) => first(`uid ${owner.uid}`, ...opaqueIdentities(namespace, owner)));
    // The garbage collector keeps an object while any of its owners exists.
    const isCollected = !ofOwners.includes(undefined);
    return first(`namespace ${namespace}`, `resource ${resource}`) ?? (isCollected ? ofOwners.at(0) : undefined);
  }
}
