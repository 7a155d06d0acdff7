/** Chooses the revision whose keys an undelete restores, and the history that can read it. */
import type { SortSpace } from "../../offline/inspect/key-sorter.ts";
import { type Archive, type History, historyBefore } from "../history/history.ts";
import { type ChangeLog, type Incarnation, joinChangeLogs, readChangeLog, type UnchangedKeys } from "./change-log.ts";
import { type Deletion, type Deletions, findDeletions } from "./deletions.ts";
import { keyVersions } from "./key-versions.ts";
import { findLastValues, type LastValues } from "./last-values.ts";
import { type Extent, findExtent, laterOwnedKeys } from "./later-deletions.ts";
import type { Scope } from "../history/scope.ts";

export interface Sources {
  readonly cluster: History;
  readonly archive: Archive | undefined;
  readonly space: SortSpace;
}

export interface Choice extends LastValues, Extent {
  readonly revision: bigint;
  readonly history: History;
  /** Why the keys or their values may not be those of the latest deletion. */
  readonly doubts: readonly string[];
  /** Undefined if the user gave the revision. */
  readonly deletion: Deletion | undefined;
  /** The other deletions in the history that was searched, newest first. */
  readonly others: readonly Deletion[];
  /** Absent objects with an owner that were deleted later, other than those that controllers delete routinely. */
  readonly laterOwned: readonly string[];
  /** Cluster-scoped objects that were deleted while the namespace was terminating. */
  readonly clusterScoped: readonly string[];
}

export interface GivenRevision {
  readonly revision: bigint;
  /** It is a revision of the archive. A restored cluster may have used the same number for another state. */
  readonly isOfArchive: boolean;
  /** The history that ends at the revision, if the caller has selected one. */
  readonly history?: History | undefined;
}

/** @throws {Error} if neither the cluster nor the archive has the revision. */
export async function givenRevision(scope: Scope, sources: Sources, given: GivenRevision): Promise<Choice> {
  const { cluster, archive, space } = sources;
  const { revision } = given;
  const archived = given.history ?? (given.isOfArchive ? await archive?.historyUpTo(revision) : undefined);
  const history = archived?.newest === revision ? archived : await historyAt(revision, sources);
  const isInCluster = revision >= cluster.oldest && revision <= cluster.newest;
  // An object may have been terminating since before the log, and after the revision.
  const unchanged = isInCluster ? undefined : keyVersions(space);
  const options = { space, oldest: isInCluster ? revision : cluster.oldest, unchanged };
  const log = await readChangeLog(cluster, scope, options).finally(() => unchanged?.close());
  currentNamespace(log, scope);
  const doubt = `Changes between revisions ${revision} and ${cluster.oldest} were not read, so keys may have had later values.`;
  return {
    revision,
    history,
    ...findLastValues(log, revision, undefined),
    ...findExtent(log, undefined),
    doubts: revision < cluster.oldest ? [doubt] : [],
    deletion: undefined,
    others: [],
    laterOwned: [],
    clusterScoped: [],
  };
}

/**
 * The revision before the latest deletion in the scope. The choice ignores whether the keys exist again, so that a repeated
 * command selects the same deletion.
 *
 * @throws {Error} with advice, if there is no such revision.
 */
export async function chooseRevision(scope: Scope, sources: Sources): Promise<Choice> {
  const { namespace } = scope;
  const { archive } = sources;
  const { log, found, deletion, unboundedAt } = await findLatestDeletion(scope, sources);
  const compacted = `history before revision ${log.oldest} is ${absence(archive)}`;
  if (deletion === undefined) {
    const what =
      namespace === undefined ? "with this prefix" : `of namespace ${namespace.name} below ${scope.etcdPrefix}`;
    const gaps = log.gaps.map(({ first, last }) => `${first} to ${last}`).join(", ");
    const reasons = [log.oldest > 1n ? compacted : [], gaps === "" ? [] : `the repository lacks revisions ${gaps}`];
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
  const earlier = found.counted.filter((other) => other !== deletion).reverse();
  return {
    revision,
    history: await historyAt(revision, sources),
    ...findLastValues(log, revision, deletion),
    ...findExtent(log, deletion),
    doubts: [...gapDoubts(deletion, found, log, unboundedAt), ...startDoubts(deletion, found, log, compacted)],
    deletion,
    others: found.passedOver === undefined ? earlier : [found.passedOver, ...earlier],
    laterOwned: laterOwnedKeys(log, deletion),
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

async function findLatestDeletion(scope: Scope, { cluster, archive, space }: Sources): Promise<Search> {
  const { namespace } = scope;
  /** The unchanged keys of `log`, then those of a join in progress. */
  const keys: UnchangedKeys[] = archive === undefined ? [] : [keyVersions(space)];
  try {
    let log = await readChangeLog(cluster, scope, { space, unchanged: keys.at(0) });
    const current = currentNamespace(log, scope);
    const latestOf = ({ counted }: Deletions): Deletion | undefined => {
      const mustBeNamespace = namespace !== undefined && current === undefined && log.oldest > 1n;
      return mustBeNamespace ? counted.findLast(({ isNamespace }) => isNamespace) : counted.at(-1);
    };
    let found = findDeletions(log, namespace?.key);
    let unboundedAt = 0n;
    while (archive !== undefined && needsOlderHistory(latestOf(found), found)) {
      const older = await historyBefore(archive, log.oldest);
      if (older === undefined) break;
      if (latestOf(found)?.start === "uncertain") unboundedAt = log.oldest;
      keys.push(keyVersions(space), keyVersions(space));
      const [ofNewer, ofOlder, ofBoth] = keys;
      const olderLog = await readChangeLog(older, scope, { space, unchanged: ofOlder });
      log = joinChangeLogs([olderLog, ofOlder], [log, ofNewer], ofBoth);
      for (const each of keys.splice(0, 2)) each.close();
      found = findDeletions(log, namespace?.key);
    }
    return { log, found, deletion: latestOf(found), unboundedAt };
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

function gapDoubts({ began }: Deletion, found: Deletions, { gaps }: ChangeLog, unboundedAt: bigint): string[] {
  // The deletion of a lasting key would take precedence, however old it is.
  const isRoutine = !hasLastingKey(found);
  return gaps
    .filter(({ last }) => isRoutine || last >= began || last === unboundedAt)
    .map(({ first, last }) =>
      first === began
        ? `The deletion lies in revisions ${first} to ${last}, which the repository lacks. Other changes in them are not restored.`
        : `The repository lacks revisions ${first} to ${last}. Values and deletions in them are unknown.`,
    );
}

function startDoubts({ start }: Deletion, found: Deletions, { oldest }: ChangeLog, compacted: string): string[] {
  if (start === "uncertain")
    return [`The deletion may have begun before revision ${oldest}, where the history begins.`];
  if (oldest <= 1n || hasLastingKey(found)) return [];
  return [`The latest deletion removed only keys with a lease or an owner, and ${compacted}.`];
}

function hasLastingKey({ counted }: Deletions): boolean {
  return counted.some(({ members }) => members.some(({ last }) => last.tenure === "lasting"));
}

function needsOlderHistory(deletion: Deletion | undefined, found: Deletions): boolean {
  if (deletion === undefined) return true;
  return deletion.start === "compacted" || deletion.start === "uncertain" || !hasLastingKey(found);
}

/** A history that contains the revision. It is readable until the archive is used again. */
export async function historyAt(revision: bigint, { cluster, archive }: Sources): Promise<History> {
  if (revision > cluster.newest)
    throw new Error(`revision ${revision} is in the future; the cluster is at ${cluster.newest}`);
  if (revision >= cluster.oldest) return cluster;
  if (archive === undefined) {
    throw new Error(
      `revision ${revision} is compacted (history begins at ${cluster.oldest}); name a backup repository with --from`,
    );
  }
  const history = await archive.historyUpTo(revision);
  if (history?.newest === revision) return history;
  const closest = history === undefined ? "" : `; the closest earlier one is ${history.newest}`;
  throw new Error(`the repository does not contain revision ${revision}${closest}`);
}
