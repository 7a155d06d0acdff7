/** Finds the keys whose value at the chosen revision is not the last one that they had. */
import type { Scope } from "../history/scope.ts";
import { type ChangeLog, type Incarnation, lastIncarnations } from "./change-log.ts";
import type { Deletion } from "./deletions.ts";

export interface LastValues {
  /** Keys that are restored from a later revision than the chosen one, with that revision. */
  readonly laterRevisions: ReadonlyMap<string, bigint>;
  /** Keys that had a later value than the one that is restored. */
  readonly superseded: ReadonlySet<string>;
  /** Objects whose deletion began after the chosen revision, and which still exist. */
  readonly unfinished: readonly string[];
}

/**
 * @param log - begins at or before `revision`, unless the user gave the revision.
 * @param deletion - undefined if the user gave the revision, and therefore asked for its values.
 */
export function findLastValues(
  log: ChangeLog,
  revision: bigint,
  deletion: Deletion | undefined,
  { keys }: Pick<Scope, "keys">,
): LastValues {
  const laterRevisions = new Map<string, bigint>();
  const superseded = new Set<string>();
  const unfinished: string[] = [];
  const existedThen = ({ created, deleted }: Incarnation): boolean =>
    created <= revision && (deleted === undefined || deleted > revision);
  // What controllers generate during a deletion replaces objects that are restored themselves.
  const members = deletion?.members.filter(({ last }) => keys !== undefined || last.tenure !== "routine") ?? [];
  const wanted = new Set([...log.incarnations.filter(existedThen), ...members].map(({ key }) => key));
  for (const { key, created, changed, mark, deleted, last, isChangedAfterMark } of lastIncarnations(log).values()) {
    if (deleted === undefined) {
      if (mark !== undefined && mark.revision > revision) unfinished.push(key);
      continue;
    }
    if (isChangedAfterMark && last.tenure !== "routine") superseded.add(key);
    if (created <= revision && (changed <= revision || changed === log.oldest)) continue;
    // A version that was written while the namespace was terminating may hide a `deletionTimestamp`.
    const isUnsafe = last.isEncrypted && deletion?.isNamespace === true && created <= revision;
    if (deletion === undefined || isUnsafe) superseded.add(key);
    else if (wanted.has(key)) laterRevisions.set(key, changed);
  }
  return { laterRevisions, superseded, unfinished };
}
