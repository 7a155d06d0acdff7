/** Chooses the revision whose state an undelete restores, and the history that can read it. */
import { type Archive, type History, historyBefore } from "../history/history.ts";
import { type ChangeLog, joinChangeLogs, readChangeLog } from "./change-log.ts";
import { type Deletion, findDeletions } from "./deletions.ts";
import type { Scope } from "./scope.ts";

export interface Choice {
  readonly revision: bigint;
  readonly history: History;
  /** Why the revision may not be the last one before the deletion. */
  readonly doubt: string | undefined;
  /** Undefined if the user gave the revision. */
  readonly deletion: Deletion | undefined;
  /** The other deletions in the history that was searched, newest first. */
  readonly others: readonly Deletion[];
  /** Cluster-scoped objects that were deleted while the namespace was terminating. */
  readonly clusterScoped: readonly string[];
}

/** @throws {Error} if neither the cluster nor the archive has the revision. */
export async function givenRevision(revision: bigint, cluster: History, archive: Archive | undefined): Promise<Choice> {
  const history = await historyAt(revision, cluster, archive);
  return { revision, history, doubt: undefined, deletion: undefined, others: [], clusterScoped: [] };
}

/**
 * The revision before the latest deletion in the scope; for a namespace, before the deletion of the Namespace if there is one.
 * The choice ignores whether the keys exist again, so that a repeated command selects the same deletion.
 *
 * @throws {Error} with advice, if there is no such revision.
 */
export async function chooseRevision(scope: Scope, cluster: History, archive: Archive | undefined): Promise<Choice> {
  const { namespace } = scope;
  let log = await readChangeLog(cluster, scope);
  if (namespace !== undefined && log.last.get(namespace.key)?.isTerminating === true) throw terminating(namespace.name);
  let found = latestDeletion(log, scope);
  while (archive !== undefined && needsOlderHistory(found.deletion)) {
    const older = await historyBefore(archive, log.oldest);
    if (older === undefined) break;
    log = joinChangeLogs(await readChangeLog(older, scope), log);
    found = latestDeletion(log, scope);
  }
  const { deletion, all } = found;
  const compacted = `history before revision ${log.oldest} is ${archive === undefined ? "compacted; name a backup repository with --from" : "in neither the cluster nor the repository"}`;
  if (deletion === undefined) {
    const what =
      namespace === undefined ? "with this prefix" : `of namespace ${namespace.name} below ${scope.etcdPrefix}`;
    throw new Error(`found no deleted key ${what}${log.oldest > 1n ? `; ${compacted}` : ""}`);
  }
  if (deletion.start === "compacted") throw new Error(`the deletion began too early: ${compacted}`);
  if (deletion.start === "encrypted") {
    throw new Error(
      `the Namespace object is encrypted at rest, so the start of its deletion is unknown; find the first of its last ` +
        `changes with "quorate history ${deletion.firstKey}" and pass the revision before it as --rev`,
    );
  }
  const revision = deletion.began - 1n;
  const during = log.clusterScoped.filter((each) => each.revision >= deletion.began && each.revision <= deletion.ended);
  return {
    revision,
    history: await historyAt(revision, cluster, archive),
    doubt: doubtAbout(deletion, log),
    deletion,
    others: all.filter((other) => other !== deletion).reverse(),
    clusterScoped: deletion.isNamespace ? during.map(({ key }) => key) : [],
  };
}

export function terminating(namespace: string): Error {
  return new Error(
    `namespace ${namespace} is still terminating, and Kubernetes would delete restored objects again. Wait until it is gone ` +
      `("kubectl describe namespace ${namespace}" names the finalizers that hold it), then repeat this command`,
  );
}

function latestDeletion(log: ChangeLog, { namespace }: Scope): { deletion: Deletion | undefined; all: Deletion[] } {
  const all = findDeletions(log, namespace?.key);
  const mustBeNamespace = namespace !== undefined && !log.last.has(namespace.key) && log.oldest > 1n;
  return {
    deletion: all.findLast(({ isNamespace }) => isNamespace) ?? (mustBeNamespace ? undefined : all.at(-1)),
    all,
  };
}

function doubtAbout({ began, start }: Deletion, { oldest, gaps }: ChangeLog): string | undefined {
  const gap = gaps.find(({ first }) => first === began);
  if (gap !== undefined) {
    return `The deletion lies in revisions ${gap.first} to ${gap.last}, which the repository lacks. Other changes in them are not restored.`;
  }
  return start === "uncertain"
    ? `The deletion may have begun before revision ${oldest}, where the history begins.`
    : undefined;
}

function needsOlderHistory(deletion: Deletion | undefined): boolean {
  return deletion === undefined || deletion.start === "compacted" || deletion.start === "uncertain";
}

async function historyAt(revision: bigint, cluster: History, archive: Archive | undefined): Promise<History> {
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
