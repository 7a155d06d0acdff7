/** Copies the selected writes of a window of history, or the differences between two states, into a {@link VersionLog}. */
import { compareBytes, equalBytes } from "../../base/bytes.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { History, KeyRange } from "../history/history.ts";
import { type Gap, isGap, type Past } from "../history/past.ts";
import { keyBytes, keyText, type Scope } from "../history/scope.ts";
import { RecordFile } from "./record-file.ts";
import type { VersionLog } from "./version-log.ts";
import type { Window } from "./window.ts";

export interface Collector {
  readonly scope: Scope;
  readonly log: VersionLog;
  /** Called once for each write in the scope. @returns false to leave it out. */
  readonly admits: (key: string) => boolean;
  readonly signal: AbortSignal | undefined;
}

export interface Collected {
  /** The revisions of the logged writes, ascending, without those in gaps. */
  readonly revisions: readonly number[];
  readonly gaps: readonly ChangeGap[];
}

export interface ChangeGap extends Pick<Gap, "after" | "until"> {
  /** The states on both sides are known, so their differences are listed. */
  readonly isCompared: boolean;
}

type State = AsyncIterable<KeyValue> | Iterable<KeyValue>;

export async function collectWindow(past: Past, { since, until }: Window, collector: Collector): Promise<Collected> {
  const revisions: number[] = [];
  const gaps: Gap[] = [];
  const known: Window[] = [];
  for await (const part of past.between(since, until)) {
    collector.signal?.throwIfAborted();
    if (isGap(part)) gaps.push(part);
    else {
      known.push({ since: part.oldest, until: part.newest });
      await collectWrites(part, collector, revisions);
    }
  }
  const described = gaps.map(({ after, until: end }) => ({
    after,
    until: end,
    isCompared: known.some((part) => part.until === after) && known.some((part) => part.since === end),
  }));
  for (const gap of described) if (gap.isCompared) await collectGap(past, gap, collector);
  return { revisions, gaps: described };
}

async function collectWrites(history: History, collector: Collector, revisions: number[]): Promise<void> {
  const { scope, log, admits, signal } = collector;
  const existed = new Set<string>();
  await history.replay(scope.range, history.oldest, history.newest, ({ key: bytes, revision, kv }) => {
    signal?.throwIfAborted();
    if (scope.filter?.(bytes) === false) return;
    const key = keyText(bytes);
    if (!admits(key)) return;
    if (kv?.version !== 1n && !log.heads.has(key)) existed.add(key);
    const position = Number(revision);
    log.add(key, { position, isWrite: true, kv });
    if (revisions.at(-1) !== position) revisions.push(position);
  });
  for await (const kv of readKeys(history, existed, history.oldest)) {
    signal?.throwIfAborted();
    log.add(keyText(kv.key), { position: Number(history.oldest), isWrite: false, kv });
  }
}

/** The keys that exist at a revision, in one pass. */
export async function* readKeys(
  history: History,
  keys: Pick<ReadonlySet<string>, "size" | "has" | "keys">,
  revision: bigint,
): AsyncIterable<KeyValue> {
  if (keys.size > 0) yield* history.read(rangeAround(keys.keys()), revision, { filter: (it) => keys.has(keyText(it)) });
}

/** @param keys - at least one. */
export function rangeAround(keys: Iterable<string>): KeyRange {
  let first: string | undefined;
  let last = "";
  for (const key of keys) {
    if (first === undefined || key < first) first = key;
    if (key > last) last = key;
  }
  return { key: keyBytes(first ?? last), rangeEnd: keyBytes(first === last ? "" : `${last}\0`) };
}

/** Only one side is readable at a time, so the first is copied. */
async function collectGap(past: Past, { after, until }: ChangeGap, collector: Collector): Promise<void> {
  const { range, filter } = collector.scope;
  const copy = new RecordFile(past.space.createFile);
  try {
    for await (const kv of (await past.at(after)).read(range, after, { filter })) {
      collector.signal?.throwIfAborted();
      copy.append(KeyValue.encode(kv).finish());
    }
    const earlier = copy.records().map((record) => KeyValue.decode(record));
    const later = (await past.at(until)).read(range, until, { filter });
    await collectDifferences(earlier, later, [Number(after), Number(until)], collector);
  } finally {
    copy.close();
  }
}

/** Both states are in key order. */
export async function collectDifferences(
  earlier: State,
  later: State,
  positions: readonly [number, number],
  { log, admits, signal }: Collector,
): Promise<void> {
  const add = (key: Uint8Array, ...sides: [KeyValue | undefined, KeyValue | undefined]): void => {
    if (!admits(keyText(key))) return;
    for (const [at, kv] of sides.entries()) log.add(keyText(key), { position: positions[at], isWrite: false, kv });
  };
  await using rest = (async function* () {
    yield* earlier;
  })();
  const next = async (): Promise<KeyValue | undefined> => (await rest.next()).value ?? undefined;
  let old = await next();
  for await (const kv of later) {
    signal?.throwIfAborted();
    for (; old !== undefined && compareBytes(old.key, kv.key) < 0; old = await next()) add(old.key, old, undefined);
    if (old === undefined || !equalBytes(old.key, kv.key)) add(kv.key, undefined, kv);
    else {
      if (!isSameVersion(old, kv)) add(kv.key, old, kv);
      old = await next();
    }
  }
  for (; old !== undefined; old = await next()) add(old.key, old, undefined);
}

/** Two clusters, or two histories of one, may use a revision for different values. */
export function isSameVersion(a: KeyValue | undefined, b: KeyValue | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  return a.modRevision === b.modRevision && a.lease === b.lease && equalBytes(a.value, b.value);
}
