/**
 * Groups deleted keys into deletions, each the likely result of one command. The store records neither times nor clients, so the
 * groups are inferred from the order of revisions:
 *
 * - A revision that deletes several keys is a deletion of its own.
 * - Keys deleted one by one form one deletion, until a write in the scope or a long series of other revisions separates them.
 *   A key that was created after a deletion began starts another.
 * - A Kubernetes object's deletion begins when it gets its `deletionTimestamp`, and counts even if it has not finished.
 * - Everything deleted while a namespace is terminating or absent belongs to the deletion of that namespace.
 * - Keys with a lease or an owner count only if no other key was deleted. The exception is an object in a recreated namespace
 *   that is not deleted routinely: it takes precedence over the deletion of the earlier namespace.
 */
import type { ChangeLog, Incarnation } from "./change-log.ts";

export interface Deletion {
  /** The state at `began - 1` precedes the deletion. */
  readonly began: bigint;
  readonly ended: bigint;
  /** For a namespace, the Namespace is first. */
  readonly members: readonly Incarnation[];
  /**
   * `exact`: the history contains the beginning. `uncertain`: more keys may have been deleted before the history begins.
   * `compacted`: an object was already terminating there. `encrypted`: the `deletionTimestamp` of the Namespace cannot be read.
   */
  readonly start: "exact" | "uncertain" | "compacted" | "encrypted";
  readonly isNamespace: boolean;
}

export interface Deletions {
  /** Oldest first. */
  readonly counted: readonly Deletion[];
  /** The latest deletion of keys that do not count, if it follows all others. */
  readonly passedOver: Deletion | undefined;
  /** All deletions of keys that do not count, oldest first. */
  readonly uncounted: readonly Deletion[];
}

/** More revisions than this between two deleted keys separate their deletions. */
export const gapRevisionsMax = 1000n;

interface DeletedKey {
  readonly incarnation: Incarnation;
  readonly began: bigint;
  readonly ended: bigint;
}

const byBeginning = (a: { began: bigint }, b: { began: bigint }): number => Number(a.began - b.began);

/** @param namespaceKey - the key of the Namespace, if the scope is one. */
export function findDeletions(log: ChangeLog, namespaceKey: string | undefined): Deletions {
  const namespaces = log.incarnations.filter(({ key }) => key === namespaceKey);
  let rest = log.incarnations.flatMap((each) => (each.key === namespaceKey ? [] : (deletedKey(each) ?? [])));
  const ofNamespaces: Deletion[] = [];
  for (const [index, namespace] of namespaces.entries()) {
    const own = deletedKey(namespace);
    if (own === undefined) continue;
    const until = namespaces.at(index + 1)?.created ?? log.newest;
    const isWithin = ({ began, ended }: DeletedKey): boolean => ended >= own.began && began <= until;
    const members = [own, ...rest.filter(isWithin)];
    rest = rest.filter((each) => !isWithin(each));
    const start = namespace.last.isEncrypted ? "encrypted" : namespace.mark?.isExact === false ? "compacted" : "exact";
    ofNamespaces.push({ ...summary(members), start, isNamespace: true });
  }
  const counts = countingRule(rest.sort(byBeginning), ofNamespaces.at(-1));
  // Owned objects that are deleted together with a lasting one may follow the deletion of their owner.
  const keys = rest.filter((each) => counts(each) || each.incarnation.last.tenure === "routine");
  const bulks = new Set(keys.flatMap(({ began }, index) => (keys[index + 1]?.began === began ? began : [])));
  const counted = [...group(rest.filter(counts), log, bulks), ...ofNamespaces].sort(byBeginning);
  const latestEnd = counted.at(-1)?.ended ?? 0n;
  const later = rest.filter((each) => !counts(each) && each.began > latestEnd);
  const uncounted = rest.filter((each) => !counts(each));
  return { counted, passedOver: group(later, log, bulks).at(-1), uncounted: group(uncounted, log, bulks) };
}

/** The deletion that deleted a key at the revision, or began to. */
export function deletionAt({ counted, uncounted }: Deletions, revision: bigint): Deletion | undefined {
  const isAt = ({ mark, deleted }: Incarnation): boolean => mark?.revision === revision || deleted === revision;
  return [...counted, ...uncounted].find(({ members }) => members.some(isAt));
}

/** The last deletion of each key, as one. */
export function lastDeletions(log: ChangeLog): Deletion | undefined {
  const keys = log.incarnations.flatMap((each) => deletedKey(each) ?? []);
  const last = [...new Map(keys.map((each) => [each.incarnation.key, each])).values()].sort(byBeginning);
  if (last.length === 0) return undefined;
  const isCompacted = last.some(({ incarnation }) => incarnation.mark?.isExact === false);
  return { ...summary(last), start: isCompacted ? "compacted" : "exact", isNamespace: false };
}

function deletedKey(incarnation: Incarnation): DeletedKey | undefined {
  const { mark, deleted } = incarnation;
  if (deleted !== undefined) return { incarnation, began: mark?.revision ?? deleted, ended: deleted };
  return mark?.isExact === true ? { incarnation, began: mark.revision, ended: incarnation.last.revision } : undefined;
}

function countingRule(keys: readonly DeletedKey[], namespace: Deletion | undefined): (key: DeletedKey) => boolean {
  const isLasting = ({ incarnation }: DeletedKey): boolean => incarnation.last.tenure === "lasting";
  if (namespace === undefined) return keys.some(isLasting) ? isLasting : () => true;
  const isLater = ({ began }: DeletedKey): boolean => began > namespace.began;
  if (keys.some((each) => isLater(each) && isLasting(each))) return isLasting;
  return (each) => isLasting(each) || (isLater(each) && each.incarnation.last.tenure === "owned");
}

/** @param keys - ordered by `began`. @param bulks - the revisions that deleted several keys. */
function group(keys: readonly DeletedKey[], { oldest, writes }: ChangeLog, bulks: ReadonlySet<bigint>): Deletion[] {
  const groups: { members: DeletedKey[]; start: Deletion["start"] }[] = [];
  const isBulk = (index: number): boolean => bulks.has(keys[index].began);
  let writeCount = 0;
  for (const [index, key] of keys.entries()) {
    const { began, incarnation } = key;
    while (writeCount < writes.length && writes[writeCount] <= began) writeCount++;
    // The writes before the log are unknown, so a deletion that began there neither includes nor bounds a later one.
    const isFirstInLog = began > oldest && (index === 0 || keys[index - 1].began <= oldest);
    const current = isFirstInLog ? undefined : groups.at(-1);
    const previous = current?.members.at(-1)?.began ?? oldest;
    const isNew = incarnation.created > (current?.members[0].began ?? oldest) && !incarnation.last.isRewritten;
    const followsWrite = writeCount > 0 && writes[writeCount - 1] >= previous;
    const isSeparate = isNew || followsWrite || began - previous > gapRevisionsMax || isBulk(index);
    if (current !== undefined && (began === previous || !(isSeparate || isBulk(index - 1)))) {
      current.members.push(key);
    } else {
      const isBounded = current !== undefined || isSeparate || oldest <= 1n;
      const start = incarnation.mark?.isExact === false ? "compacted" : isBounded ? "exact" : "uncertain";
      groups.push({ members: [key], start });
    }
  }
  return groups.map(({ members, start }) => ({ ...summary(members), start, isNamespace: false }));
}

function summary(keys: readonly DeletedKey[]): Pick<Deletion, "began" | "ended" | "members"> {
  return {
    began: keys[0].began,
    ended: keys.reduce((latest, { ended }) => (ended > latest ? ended : latest), 0n),
    members: keys.map(({ incarnation }) => incarnation),
  };
}
