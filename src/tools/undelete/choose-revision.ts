/** Chooses the revision whose keys an undelete restores, and the history that can read it. */
import type { ClusterHistory } from "../history/cluster-history.ts";
import { type Archive, type History, historyBefore, type KeySelection } from "../history/history.ts";
import type { Past } from "../history/past.ts";
import { type ChangeLog, type Incarnation, joinChangeLogs, readChangeLog, type UnchangedKeys } from "./change-log.ts";
import { type Deletion, deletionAt, type Deletions, findDeletions, lastDeletions } from "./deletions.ts";
import { keyVersions } from "./key-versions.ts";
import { findLastValues, type LastValues } from "./last-values.ts";
import { type Extent, findExtent, laterOwnedKeys } from "./later-deletions.ts";
import { keyText, type Scope } from "../history/scope.ts";

export type Sources = Past & { readonly cluster: ClusterHistory };

export interface Choice extends LastValues, Extent {
  readonly revision: bigint;
  readonly history: History;
  /** Why the keys or their values may not be those of the latest deletion. */
  readonly doubts: readonly string[];
  /** The user gave the revision, and the changes from there to this one were not read. */
  readonly unreadUntil?: bigint | undefined;
  /** The deletion began in a gap of the backup, which ends with this revision. */
  readonly gapEnd?: bigint | undefined;
  /** Undefined if the user gave the revision. */
  readonly deletion: Deletion | undefined;
  /** The other deletions in the history that was searched, newest first. */
  readonly others: readonly Deletion[];
  /** Absent objects with an owner that were deleted later, other than those that controllers delete routinely. */
  readonly laterOwned: readonly string[];
  /** Cluster-scoped objects that were deleted while the namespace was terminating. */
  readonly clusterScoped: readonly string[];
}

/** @param history - can read the revision. */
export async function givenRevision(
  scope: Scope,
  sources: Sources,
  revision: bigint,
  history: History,
): Promise<Choice> {
  const { cluster, space } = sources;
  const isInCluster = revision >= cluster.oldest && revision <= cluster.newest;
  // An object may have been terminating since before the log, and after the revision.
  const unchanged = isInCluster ? undefined : keyVersions(space);
  const options = { space, oldest: isInCluster ? revision : cluster.oldest, unchanged };
  const log = await readChangeLog(cluster, scope, options).finally(() => unchanged?.close());
  currentNamespace(log, scope);
  return {
    revision,
    history,
    ...findLastValues(log, revision, undefined, scope),
    ...findExtent(log, undefined),
    doubts: [],
    unreadUntil: revision < cluster.oldest ? cluster.oldest : undefined,
    deletion: undefined,
    others: [],
    laterOwned: [],
    clusterScoped: [],
  };
}

export interface Wanted {
  /** Selects the deletion that deleted a key at this revision. Default: the latest one, or each named key's. */
  readonly deletedAt: bigint | undefined;
  /** The named keys that do not exist. */
  readonly absentKeys: readonly string[];
}

/**
 * The revision before a deletion in the scope. The choice ignores whether the keys exist again, so that a repeated command
 * selects the same deletion.
 *
 * @throws {Error} with advice, if there is no such revision.
 */
export async function chooseRevision(scope: Scope, sources: Sources, wanted: Wanted): Promise<Choice> {
  const { namespace, keys } = scope;
  const { archive, cluster } = sources;
  const { deletedAt, absentKeys } = wanted;
  const search = await findDeletion(scope, sources, wanted);
  const { log, found, deletion } = search;
  const compacted = `history before revision ${log.oldest} is ${absence(archive)}`;
  if (deletion === undefined) {
    if (keys !== undefined && deletedAt === undefined && absentKeys.length === 0)
      return givenRevision(scope, sources, cluster.newest, cluster);
    const place =
      namespace === undefined ? "with this prefix" : `of namespace ${namespace.name} below ${scope.etcdPrefix}`;
    const what = `${keys === undefined ? place : "with this name"}${deletedAt === undefined ? "" : ` at revision ${deletedAt}`}`;
    const gaps = log.gaps.map(({ first, last }) => `${first} to ${last}`).join(", ");
    const isSearched = log.oldest <= 1n || log.oldest < (deletedAt ?? 0n);
    const reasons = [isSearched ? [] : compacted, gaps === "" ? [] : `the repository lacks revisions ${gaps}`];
    throw new Error([`found no deleted key ${what}`, ...reasons.flat()].join("; "));
  }
  if (deletion.start === "compacted") throw new Error(`the deletion began too early: ${compacted}`);
  if (deletion.start === "encrypted") {
    throw new Error(
      `the Namespace object is encrypted at rest, so the start of its deletion is unknown; find the first of its last ` +
        `changes with "quorate history ${deletion.members[0].key}" and pass the revision before it as --rev`,
    );
  }
  const revision = deletion.began - 1n;
  if (deletion.isNamespace && deletion.members[0].created > revision) {
    throw new Error(
      `the repository lacks the revisions after ${revision} in which the namespace was created and its deletion began`,
    );
  }
  const during = log.clusterScoped.filter((each) => each.revision >= deletion.began && each.revision <= deletion.ended);
  const isLatest = deletedAt === undefined && keys === undefined;
  const listed = keys !== undefined && deletedAt === undefined ? [] : [...found.counted, found.passedOver ?? []].flat();
  // A selected deletion has the values that its keys had then.
  const isLater = ({ created }: Incarnation): boolean => deletedAt !== undefined && created > deletion.ended;
  const upToEnd = { ...log, incarnations: log.incarnations.filter((each) => !isLater(each)) };
  const values = findLastValues(upToEnd, revision, deletion, scope);
  const next = isLatest ? undefined : found.counted.find(({ began }) => began > deletion.ended);
  return {
    revision,
    history: await historyAt(revision, sources),
    ...values,
    superseded: new Set([...values.superseded, ...log.incarnations.filter(isLater).map(({ key }) => key)]),
    ...findExtent(upToEnd, deletion, next),
    doubts: [
      ...gapDoubts(deletion, search, { isLatest, deletedAt }),
      ...startDoubts(deletion, search, scope, isLatest, compacted),
    ],
    deletion,
    gapEnd: log.gaps.find(({ first }) => first === deletion.began)?.last,
    others: listed.filter((other) => other !== deletion).reverse(),
    laterOwned: isLatest ? laterOwnedKeys(log, deletion) : [],
    clusterScoped: deletion.isNamespace ? during.map(({ key }) => key) : [],
  };
}

interface Search {
  readonly log: ChangeLog;
  readonly found: Deletions;
  readonly deletion: Deletion | undefined;
  /** A revision before which the deletion may have begun. */
  readonly unboundedAt: bigint;
}

async function findDeletion(scope: Scope, { cluster, archive, space }: Sources, wanted: Wanted): Promise<Search> {
  const { deletedAt, absentKeys } = wanted;
  const { namespace } = scope;
  /** The unchanged keys of `log`, then those of a join in progress. */
  const keys: UnchangedKeys[] = archive === undefined ? [] : [keyVersions(space)];
  try {
    let log = await readChangeLog(cluster, scope, { space, unchanged: keys.at(0) });
    const current = currentNamespace(log, scope);
    let found = findDeletions(log, namespace?.key);
    const select = (): Deletion | undefined => {
      if (deletedAt !== undefined) {
        // What was deleted in a gap is placed at its first revision.
        const gap = log.gaps.find(({ first, last }) => first <= deletedAt && deletedAt <= last);
        return deletionAt(found, gap?.first ?? deletedAt);
      }
      if (scope.keys !== undefined) return lastDeletions(log);
      const mustBeNamespace = namespace !== undefined && current === undefined && log.oldest > 1n;
      return mustBeNamespace ? found.counted.findLast(({ isNamespace }) => isNamespace) : found.counted.at(-1);
    };
    const needsOlderHistory = (deletion: Deletion | undefined): boolean => {
      if (deletion?.start === "compacted" || (deletion?.start === "uncertain" && scope.keys === undefined)) return true;
      if (deletedAt !== undefined) return deletion === undefined && deletedAt <= log.oldest;
      if (scope.keys === undefined) return deletion === undefined || !hasLastingKey(found);
      const members = new Set(deletion?.members.map(({ key }) => key));
      return absentKeys.some((key) => !members.has(key));
    };
    /** The keys that older history must have to be of use, unless it is needed for another reason. */
    const missing = (deletion: Deletion | undefined): KeySelection | undefined => {
      if (deletedAt !== undefined) return undefined;
      if (deletion === undefined) return scope;
      if (scope.keys === undefined || deletion.start === "compacted" || deletion.start === "uncertain")
        return undefined;
      const unseen = new Set(absentKeys).difference(new Set(deletion.members.map(({ key }) => key)));
      return { range: scope.range, filter: (key) => unseen.has(keyText(key)) };
    };
    let unboundedAt = 0n;
    while (archive !== undefined && needsOlderHistory(select())) {
      const older = await historyBefore(archive, log.oldest, missing(select()));
      if (older === undefined) break;
      if (select()?.start === "uncertain") unboundedAt = log.oldest;
      keys.push(keyVersions(space), keyVersions(space));
      const [ofNewer, ofOlder, ofBoth] = keys;
      const olderLog = await readChangeLog(older, scope, { space, unchanged: ofOlder });
      log = joinChangeLogs([olderLog, ofOlder], [log, ofNewer], ofBoth);
      for (const each of keys.splice(0, 2)) each.close();
      found = findDeletions(log, namespace?.key);
    }
    return { log, found, deletion: select(), unboundedAt };
  } finally {
    for (const each of keys) each.close();
  }
}

function absence(archive: Archive | undefined): string {
  if (archive === undefined) return "compacted; name a backup repository with --from";
  return archive.ignored === undefined
    ? "in neither the cluster nor the repository"
    : `compacted, and ${archive.ignored}`;
}

/** @throws {Error} if it is terminating. */
function currentNamespace({ incarnations }: ChangeLog, { namespace }: Scope): Incarnation | undefined {
  const current = incarnations.find(({ key, deleted }) => key === namespace?.key && deleted === undefined);
  if (namespace !== undefined && current?.mark !== undefined) throw terminating(namespace.name);
  return current;
}

export function terminating(namespace: string): Error {
  return new Error(
    `namespace ${namespace} is still terminating, and Kubernetes would delete restored objects again. Wait until it is gone ` +
      `("kubectl describe namespace ${namespace}" names the finalizers that hold it), then repeat this command`,
  );
}

function gapDoubts(
  { began, ended }: Deletion,
  { found, log, unboundedAt }: Search,
  { isLatest, deletedAt }: { readonly isLatest: boolean; readonly deletedAt: bigint | undefined },
): string[] {
  // The deletion of a lasting key would take precedence, however old it is.
  const isRoutine = isLatest && !hasLastingKey(found);
  return log.gaps
    .filter(({ first }) => deletedAt === undefined || first <= ended)
    .filter(({ last }) => isRoutine || last >= began || last === unboundedAt)
    .map(({ first, last }) =>
      first === began
        ? `The deletion lies in revisions ${first} to ${last}, which the repository lacks. Every key that was deleted in them ` +
          `gets its value of revision ${first - 1n}, which may be outdated. If that is what you want, add --rev ${first - 1n}.`
        : `The repository lacks revisions ${first} to ${last}. Values and deletions in them are unknown.` +
          (first > ended && deletedAt === undefined
            ? ` If this is the deletion that you meant, add --deletion ${began}.`
            : ""),
    );
}

function startDoubts(
  { start }: Deletion,
  search: Search,
  { keys }: Scope,
  isLatest: boolean,
  compacted: string,
): string[] {
  const { oldest } = search.log;
  if (start === "uncertain" && keys === undefined)
    return [`The deletion may have begun before revision ${oldest}, where the history begins.`];
  if (!isLatest || oldest <= 1n || hasLastingKey(search.found)) return [];
  return [`The latest deletion removed only keys with a lease or an owner, and ${compacted}.`];
}

function hasLastingKey({ counted }: Deletions): boolean {
  return counted.some(({ members }) => members.some(({ last }) => last.tenure === "lasting"));
}

/** The cluster's history takes precedence, even if the user has selected the backups of an earlier cluster. */
export async function historyAt(revision: bigint, sources: Sources): Promise<History> {
  return revision >= sources.cluster.oldest ? sources.cluster : sources.at(revision);
}

/** Like {@link historyAt}, but in a gap of the backup it ends earlier. */
export async function historyUpTo(revision: bigint, { cluster, archive }: Sources): Promise<History | undefined> {
  return revision >= cluster.oldest ? cluster : archive?.historyUpTo(revision);
}
