/** Collects what watchers and readers observed at each revision, to prune the linearizability search. */
import type { KeyRange, Operation, Pair, Request, Result, WatchEvent, WatchRecord } from "../history/history.ts";
import { changedRevision } from "./durability.ts";
import { snapshotReadsOf } from "./snapshot-reads.ts";

export interface Observations {
  /** The observed events of each revision, by key. A revision may have more events. */
  readonly events: ReadonlyMap<number, ReadonlyMap<string, ObservedEvent>>;
  /** Revisions whose events are all known. */
  readonly complete?: Revisions | undefined;
  /** Revisions `[from, to)` for which a watcher received every event in a key range, assuming that watches are correct. */
  readonly watchedSpans: readonly (KeyRange & { readonly from: number; readonly to: number })[];
  /** By key and mod revision: the revision (exclusive) up to which readers saw that version. */
  readonly unchanged: ReadonlyMap<string, ReadonlyMap<number, number>>;
  /** By key and create revision: the revision (exclusive) up to which the key was not deleted. */
  readonly alive: ReadonlyMap<string, ReadonlyMap<number, number>>;
}

interface ObservedEvent {
  readonly type: "put" | "delete";
  readonly value?: string;
  readonly createRevision?: number | undefined;
  readonly version?: number | undefined;
}

/** The complete events of revisions. */
export type Revisions = ReadonlyMap<number, readonly WatchEvent[]>;

export const noObservations: Observations = {
  events: new Map(),
  watchedSpans: [],
  unchanged: new Map(),
  alive: new Map(),
};

export function collectObservations(operations: readonly Operation[], watches: readonly WatchRecord[]): Observations {
  const events = new Map<number, Map<string, ObservedEvent>>();
  const add = (revision: number, key: string, observed: ObservedEvent): void => {
    const known = events.get(revision);
    if (known === undefined) events.set(revision, new Map([[key, observed]]));
    else known.set(key, observed);
  };
  const unchanged = new Map<string, Map<number, number>>();
  const alive = new Map<string, Map<number, number>>();
  for (const { messages } of watches) {
    for (const message of messages) {
      if (message.kind !== "events") continue;
      for (const { type, key, value, modRevision, createRevision, version } of message.events) {
        add(modRevision, key, type === "put" ? { type, value: value ?? "", createRevision, version } : { type });
        if (type === "put" && createRevision !== undefined) extend(alive, key, createRevision, modRevision);
      }
    }
  }
  const addPairs = (pairs: readonly Pair[], end: number): void => {
    for (const { key, value, modRevision, createRevision, version } of pairs) {
      add(modRevision, key, { type: "put", value, createRevision, version });
      extend(unchanged, key, modRevision, end);
      extend(alive, key, createRevision, end);
    }
  };
  for (const operation of operations) {
    for (const { result, at } of snapshotReadsOf(operation)) addPairs(result.pairs, at + 1);
    const { request, outcome } = operation;
    if (outcome.kind === "ok" && request.kind !== "range")
      addPairs(currentPairs(request, outcome.result), changedRevision(operation) ?? outcome.result.revision + 1);
  }
  return { events, watchedSpans: watches.flatMap(watchedSpanOf), unchanged, alive };
}

/** The pairs that a write replaced, and those that a transaction read without naming a revision. */
function currentPairs(request: Request, result: Result): readonly Pair[] {
  if (result.kind === "put") return result.previous ? [result.previous] : [];
  if (result.kind === "range") return request.kind === "range" && !request.revision ? result.pairs : [];
  if (result.kind !== "txn" || request.kind !== "txn") return [];
  const branch = result.succeeded ? request.success : request.failure;
  return branch.slice(0, result.responses.length).flatMap((inner, at) => currentPairs(inner, result.responses[at]));
}

/** Records that a state that began at `from` lasted at least until `end`. */
function extend(known: Map<string, Map<number, number>>, key: string, from: number, end: number): void {
  let ends = known.get(key);
  if (ends === undefined) known.set(key, (ends = new Map()));
  ends.set(from, Math.max(end, ends.get(from) ?? 0));
}

/** Whether a state of `key` that began before `revision` still held at `revision`. */
export function lasted(
  known: ReadonlyMap<string, ReadonlyMap<number, number>>,
  key: string,
  revision: number,
): boolean {
  for (const [from, end] of known.get(key) ?? []) if (from < revision && revision < end) return true;
  return false;
}

export function isSamePut(event: WatchEvent, { value, createRevision, version }: ObservedEvent): boolean {
  return (
    event.value === value &&
    (createRevision === undefined || event.createRevision === createRevision) &&
    (version === undefined || event.version === version)
  );
}

function watchedSpanOf({ key, end, startRevision, messages }: WatchRecord): Observations["watchedSpans"] {
  let from = startRevision > 0 ? startRevision : undefined;
  let to = 0;
  for (const message of messages) {
    if (message.kind === "created") from ??= message.revision + 1;
    else if (message.kind === "progress") to = Math.max(to, message.revision + 1);
    else if (message.kind === "events") to = Math.max(to, (message.events.at(-1)?.modRevision ?? 0) + 1);
  }
  return from === undefined || to <= from ? [] : [{ key, end, from, to }];
}
