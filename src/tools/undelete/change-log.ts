/** Reduces the history of a scope to the incarnations of its keys, and the writes between their deletions. No values are kept. */
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { History } from "../history/history.ts";
import { parseRegistryKey } from "../kubernetes/registry-key.ts";
import { isDisposable } from "./object-facts.ts";
import { keyText, type Scope } from "./scope.ts";
import { describeVersion, type Version } from "./version.ts";

/** A key from its creation to its deletion. */
export interface Incarnation {
  readonly key: string;
  readonly created: bigint;
  /** Its version at the log's oldest revision, if it existed then. */
  readonly initial: Version | undefined;
  readonly last: Version;
  /** The first revision of the log at which it had its final content, leaving out versions with a `deletionTimestamp`. */
  readonly changed: bigint;
  /** When it got its `deletionTimestamp`; if not `isExact`, that happened at or before the revision. */
  readonly mark: { readonly revision: bigint; readonly isExact: boolean } | undefined;
  readonly isChangedAfterMark: boolean;
  /** Undefined if it still exists. */
  readonly deleted: bigint | undefined;
}

export interface ChangeLog {
  readonly oldest: bigint;
  readonly newest: bigint;
  /** The incarnations of one key are in order. */
  readonly incarnations: readonly Incarnation[];
  /** The revisions of writes by users and applications, ascending. Of those between two deletions only the last is kept. */
  readonly writes: readonly bigint[];
  /** Revisions whose changes are unknown, with inclusive bounds. */
  readonly gaps: readonly { readonly first: bigint; readonly last: bigint }[];
  /** For a namespace: deletions of cluster-scoped objects, which may be a consequence of deleting it. */
  readonly clusterScoped: readonly { readonly revision: bigint; readonly key: string }[];
}

/** @param oldest - a revision of the history at which the log begins. */
export async function readChangeLog(history: History, scope: Scope, oldest = history.oldest): Promise<ChangeLog> {
  const { range, filter, etcdPrefix } = scope;
  const { newest } = history;
  const ended: Incarnation[] = [];
  const existing = new Map<string, Incarnation>();
  const writes: bigint[] = [];
  const clusterScoped: { revision: bigint; key: string }[] = [];
  let lastDeletion = 0n;

  const put = (kv: KeyValue): void => {
    const key = keyText(kv.key);
    const version = describeVersion(key, kv, etcdPrefix);
    const previous = existing.get(key);
    const next = previous === undefined ? begin(key, kv, version, oldest) : update(previous, version);
    existing.set(key, next);
    if (version.revision <= oldest) return;
    if (next.mark?.revision === version.revision) lastDeletion = version.revision;
    if (!isWrite(previous?.last, version)) return;
    if ((writes.at(-1) ?? 0n) > lastDeletion) writes.pop();
    writes.push(version.revision);
  };

  for await (const kv of history.read(range, oldest, { filter })) put(kv);
  await history.replay(range, oldest, newest, ({ key: bytes, revision, kv }) => {
    const isInScope = filter?.(bytes) !== false;
    if (kv !== undefined) return isInScope ? put(kv) : undefined;
    const key = keyText(bytes);
    const incarnation = existing.get(key);
    if (incarnation !== undefined) {
      ended.push({ ...incarnation, deleted: revision });
      existing.delete(key);
      lastDeletion = revision;
    } else if (!isInScope) {
      const location = parseRegistryKey(key, etcdPrefix);
      const isRelevant = location?.namespace === "" && location.resource !== "namespaces" && !isDisposable(location);
      if (isRelevant) clusterScoped.push({ revision, key });
    }
  });
  return { oldest, newest, incarnations: [...ended, ...existing.values()], writes, gaps: [], clusterScoped };
}

function begin(key: string, { createRevision }: KeyValue, version: Version, oldest: bigint): Incarnation {
  const { revision, isTerminating } = version;
  const isInitial = revision <= oldest;
  return {
    key,
    created: createRevision,
    initial: isInitial ? version : undefined,
    last: version,
    changed: isInitial ? oldest : revision,
    mark: isTerminating ? { revision, isExact: !isInitial } : undefined,
    isChangedAfterMark: false,
    deleted: undefined,
  };
}

function update(previous: Incarnation, last: Version): Incarnation {
  const isChanged = last.content !== previous.last.content;
  if (last.isTerminating) {
    const mark = previous.mark ?? { revision: last.revision, isExact: true };
    return { ...previous, last, mark, isChangedAfterMark: previous.isChangedAfterMark || isChanged };
  }
  const changed = isChanged || previous.mark !== undefined ? last.revision : previous.changed;
  return { ...previous, last, changed, mark: undefined, isChangedAfterMark: false };
}

/** Whether a user or an application wrote the version. Controllers also write in the course of a deletion. */
function isWrite(previous: Version | undefined, version: Version): boolean {
  if (version.tenure !== "lasting" || version.isTerminating) return false;
  if (previous === undefined) return !version.isRecreated;
  return !version.isRewritten && (!version.hasStatus || previous.content !== version.content);
}

/** Joins two logs. A deletion that began in a gap between them is placed at the first revision of the gap. */
export function joinChangeLogs(older: ChangeLog, newer: ChangeLog): ChangeLog {
  const first = older.newest + 1n;
  const open = new Map(older.incarnations.flatMap((each) => (each.deleted === undefined ? [[each.key, each]] : [])));
  let lastWriteInGap = 0n;
  const later = newer.incarnations.map((incarnation): Incarnation => {
    const { key, created, initial, changed } = incarnation;
    if (initial === undefined) return incarnation;
    const before = open.get(key)?.created === created ? open.get(key) : undefined;
    const isNew = initial.revision >= first;
    if (isNew && isWrite(before?.last, initial) && initial.revision > lastWriteInGap) lastWriteInGap = initial.revision;
    const mark =
      incarnation.mark?.isExact === false ? (before?.mark ?? { revision: first, isExact: true }) : incarnation.mark;
    if (before === undefined) return { ...incarnation, initial: undefined, mark };
    open.delete(key);
    const bridged = update(before, initial);
    return {
      ...incarnation,
      initial: before.initial,
      changed: changed > newer.oldest || bridged.changed !== before.changed ? changed : before.changed,
      mark,
      isChangedAfterMark: mark !== undefined && (incarnation.isChangedAfterMark || bridged.isChangedAfterMark),
    };
  });
  return {
    oldest: older.oldest,
    newest: newer.newest,
    incarnations: [
      ...older.incarnations.filter(({ deleted }) => deleted !== undefined),
      ...[...open.values()].map((vanished) => ({ ...vanished, deleted: first })),
      ...later,
    ],
    writes: [...older.writes, ...(lastWriteInGap > 0n ? [lastWriteInGap] : []), ...newer.writes],
    gaps: [...(first < newer.oldest ? [{ first, last: newer.oldest }] : []), ...newer.gaps],
    clusterScoped: [...older.clusterScoped, ...newer.clusterScoped],
  };
}

/** The last incarnation of each key. */
export function lastIncarnations({ incarnations }: ChangeLog): Map<string, Incarnation> {
  return new Map(incarnations.map((incarnation) => [incarnation.key, incarnation]));
}
