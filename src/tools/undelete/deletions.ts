/**
 * Groups deleted keys into deletions, each the likely result of one command. The store records neither times nor clients, so the
 * groups are inferred from the order of revisions:
 *
 * - A revision that deletes several keys is a deletion of its own.
 * - Keys deleted one by one form one deletion, until a write in the scope or a long series of other revisions separates them.
 * - A Kubernetes object's deletion begins when it gets its `deletionTimestamp`.
 * - Everything deleted while a namespace is terminating belongs to the deletion of that namespace.
 * - Transient keys count only if no other key was deleted.
 */
import type { ChangeLog, KeyState } from "./change-log.ts";

export interface Deletion {
  /** The state at `began - 1` precedes the deletion. */
  readonly began: bigint;
  readonly ended: bigint;
  readonly keyCount: number;
  readonly firstKey: string;
  /**
   * `exact`: the history contains the beginning. `uncertain`: more keys may have been deleted before the history begins.
   * `compacted`: an object was already terminating there. `encrypted`: the `deletionTimestamp` of the Namespace cannot be read.
   */
  readonly start: "exact" | "uncertain" | "compacted" | "encrypted";
  readonly isNamespace: boolean;
}

/** More revisions than this between two deleted keys separate their deletions. */
const gapRevisionsMax = 1000n;

interface DeletedKey {
  readonly key: string;
  readonly state: KeyState;
  readonly began: bigint;
  readonly ended: bigint;
  readonly isExact: boolean;
  /** The last write in the scope before `began`; 0 if the history has none. */
  readonly lastWrite: bigint;
}

/** @param namespaceKey - the key of the Namespace, if the scope is one. @returns the deletions, oldest first. */
export function findDeletions(log: ChangeLog, namespaceKey: string | undefined): Deletion[] {
  const all = deletedKeys(log);
  const namespaces = all.filter(({ key }) => key === namespaceKey);
  const lasting = all.filter(({ state }) => !state.isTransient);
  const within = (namespace: DeletedKey, { ended }: DeletedKey): boolean =>
    ended >= namespace.began && ended <= namespace.ended;
  const others = (lasting.length > 0 ? lasting : all).filter((each) => !namespaces.some((it) => within(it, each)));
  const ofNamespaces = namespaces.map((namespace): Deletion => {
    const { began, ended, key, state, isExact } = namespace;
    const keyCount = all.filter((each) => within(namespace, each)).length;
    const start = state.isEncrypted ? "encrypted" : isExact ? "exact" : "compacted";
    return { began, ended, keyCount, firstKey: key, start, isNamespace: true };
  });
  return [...group(others, log.oldest), ...ofNamespaces].sort((a, b) => Number(a.began - b.began));
}

function deletedKeys({ entries }: ChangeLog): DeletedKey[] {
  const marks = new Map<string, Pick<DeletedKey, "began" | "isExact" | "lastWrite">>();
  const keys: DeletedKey[] = [];
  let lastWrite = 0n;
  for (const entry of entries) {
    if (entry.type === "write") lastWrite = entry.revision;
    else if (entry.type === "mark") {
      marks.set(entry.key, { began: entry.revision, isExact: entry.isExact, lastWrite });
    } else {
      const start = marks.get(entry.key) ?? { began: entry.revision, isExact: true, lastWrite };
      keys.push({ key: entry.key, state: entry.state, ended: entry.revision, ...start });
      marks.delete(entry.key);
    }
  }
  return keys.sort((a, b) => Number(a.began - b.began));
}

function group(keys: readonly DeletedKey[], oldest: bigint): Deletion[] {
  const deletions: Deletion[] = [];
  const isBulk = (index: number): boolean =>
    keys[index - 1]?.began === keys[index].began || keys[index + 1]?.began === keys[index].began;
  for (const [index, { key, began, ended, isExact, lastWrite }] of keys.entries()) {
    const previous = keys.at(index === 0 ? keys.length : index - 1);
    const after = previous?.began ?? oldest;
    const isSeparate = lastWrite > after || began - after > gapRevisionsMax || isBulk(index);
    const current = deletions.at(-1);
    if (current !== undefined && (began === after || !(isSeparate || isBulk(index - 1)))) {
      deletions[deletions.length - 1] = {
        ...current,
        ended: ended > current.ended ? ended : current.ended,
        keyCount: current.keyCount + 1,
      };
    } else {
      const isBounded = previous !== undefined || isSeparate || oldest <= 1n;
      const start = !isExact ? "compacted" : isBounded ? "exact" : "uncertain";
      deletions.push({ began, ended, keyCount: 1, firstKey: key, start, isNamespace: false });
    }
  }
  return deletions;
}
