/**
 * Reduces the history of a scope to the incarnations of its keys, and the writes between their deletions. No values are kept, and
 * only the keys that change are in memory.
 */
import { runToCompletion } from "../../base/steps.ts";
import type { KeySorter, SortSpace } from "../../offline/inspect/key-sorter.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { History } from "../history/history.ts";
import { parseRegistryKey } from "../kubernetes/registry-key.ts";
import { type KeyVersion, keyVersions } from "./key-versions.ts";
import { isDisposable } from "./object-facts.ts";
import { keyText, type Scope } from "../history/scope.ts";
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
  /** Of the keys that change or are terminating, and of the Namespace. The incarnations of one key are in order. */
  readonly incarnations: readonly Incarnation[];
  /** The revisions of writes by users and applications, ascending. Of those between two deletions only the last is kept. */
  readonly writes: readonly bigint[];
  /** Revisions whose changes are unknown, with inclusive bounds. */
  readonly gaps: readonly { readonly first: bigint; readonly last: bigint }[];
  /** For a namespace: deletions of cluster-scoped objects, which may be a consequence of deleting it. */
  readonly clusterScoped: readonly { readonly revision: bigint; readonly key: string }[];
}

/** The other keys of a log, which have one version throughout. A join needs them to find what changed in a gap. */
export type UnchangedKeys = KeySorter<KeyVersion>;

export interface LogOptions {
  readonly space: SortSpace;
  /** A revision of the history at which the log begins. */
  readonly oldest?: bigint;
  /** Empty. Without it, the values of unchanged keys are not examined, and the terminating ones among them are left out. */
  readonly unchanged?: UnchangedKeys | undefined;
}

/** Sorts changes in the order of their arrival. */
const numberLength = 8;

export async function readChangeLog(history: History, scope: Scope, options: LogOptions): Promise<ChangeLog> {
  const { range, filter, admits, etcdPrefix } = scope;
  const { space, oldest = history.oldest, unchanged } = options;
  const { newest } = history;
  const changedKeys = new Set([scope.namespace?.key]);
  const clusterScoped: { revision: bigint; key: string }[] = [];
  const versionOf = (key: string, kv: KeyValue): KeyVersion => ({
    key,
    created: kv.createRevision,
    version: describeVersion(kv, scope),
  });
  const reducer = new LogReducer(oldest);
  const changes = keyVersions(space);
  try {
    let count = 0;
    await history.replay(range, oldest, newest, ({ key: bytes, revision, kv }) => {
      const key = keyText(bytes);
      if (filter?.(bytes) !== false) {
        if (kv !== undefined && admits?.(key, kv.value) === false) return;
        const change = kv === undefined ? { created: revision, version: undefined } : versionOf(key, kv);
        changes.addBlocking({ ...change, key: (count++).toString(36).padStart(numberLength, "0") + key });
        changedKeys.add(key);
      } else if (kv === undefined) {
        const location = parseRegistryKey(key, etcdPrefix);
        const isRelevant = location?.namespace === "" && location.resource !== "namespaces" && !isDisposable(location);
        if (isRelevant) clusterScoped.push({ revision, key });
      }
    });
    for await (const kv of history.read(range, oldest, { filter })) {
      const key = keyText(kv.key);
      if ((!changedKeys.has(key) && unchanged === undefined) || admits?.(key, kv.value) === false) continue;
      const initial = versionOf(key, kv);
      if (changedKeys.has(key) || initial.version?.isTerminating === true) reducer.add(initial);
      else unchanged?.addBlocking(initial);
    }
    changedKeys.clear();
    for (const change of runToCompletion(changes.sorted()))
      reducer.add({ ...change, key: change.key.slice(numberLength) });
  } finally {
    changes.close();
  }
  return { oldest, newest, incarnations: reducer.incarnations(), writes: reducer.writes, gaps: [], clusterScoped };
}

class LogReducer {
  readonly writes: bigint[] = [];
  readonly #oldest: bigint;
  readonly #ended: Incarnation[] = [];
  readonly #existing = new Map<string, Incarnation>();
  #lastDeletion = 0n;

  constructor(oldest: bigint) {
    this.#oldest = oldest;
  }

  /** Takes the initial versions, and then the changes in order. */
  add({ key, created, version }: KeyVersion): void {
    const previous = this.#existing.get(key);
    if (version === undefined) {
      if (previous === undefined) return;
      this.#ended.push({ ...previous, deleted: created });
      this.#existing.delete(key);
      this.#lastDeletion = created;
      return;
    }
    const next = previous === undefined ? begin(key, created, version, this.#oldest) : update(previous, version);
    this.#existing.set(key, next);
    if (version.revision <= this.#oldest) return;
    if (next.mark?.revision === version.revision) this.#lastDeletion = version.revision;
    if (!isWrite(previous?.last, version)) return;
    if ((this.writes.at(-1) ?? 0n) > this.#lastDeletion) this.writes.pop();
    this.writes.push(version.revision);
  }

  incarnations(): Incarnation[] {
    return [...this.#ended, ...this.#existing.values()];
  }
}

function begin(key: string, created: bigint, version: Version, oldest: bigint): Incarnation {
  const { revision, isTerminating } = version;
  const isInitial = revision <= oldest;
  return {
    key,
    created,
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

type LogWithKeys = readonly [log: ChangeLog, unchanged: UnchangedKeys];

/**
 * Joins two logs. A deletion that began in a gap between them is placed at the first revision of the gap.
 *
 * @param unchanged - empty; receives the unchanged keys of the result.
 */
export function joinChangeLogs(older: LogWithKeys, newer: LogWithKeys, unchanged: UnchangedKeys): ChangeLog {
  const [before, after] = [older, newer].map(([log, keys]) => {
    const rest = runToCompletion(keys.sorted());
    return { log, rest, next: rest.next().value, incarnations: [...log.incarnations] };
  });
  while (before.next !== undefined || after.next !== undefined) {
    const [a, b] = [before.next, after.next];
    if (a !== undefined && a.key === b?.key && a.created === b.created && a.version?.revision === b.version?.revision) {
      unchanged.addBlocking(b);
      for (const side of [before, after]) side.next = side.rest.next().value;
      continue;
    }
    const side = a !== undefined && (b === undefined || a.key <= b.key) ? before : after;
    const { key, created, version } = side.next!;
    side.incarnations.push(begin(key, created, version!, side.log.oldest));
    side.next = side.rest.next().value;
  }
  return join({ ...before.log, incarnations: before.incarnations }, { ...after.log, incarnations: after.incarnations });
}

function join(older: ChangeLog, newer: ChangeLog): ChangeLog {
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
      ...[...open.values()]
        .sort((a, b) => (a.key < b.key ? -1 : 1))
        .map((vanished) => ({ ...vanished, deleted: first })),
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
