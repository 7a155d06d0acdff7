/** Selects the initial state of the new cluster, and computes what each source alone would lose. No I/O. */
import type { WalPosition, SalvagedRun } from "../../storage/wal/salvage.ts";
import { commonIndex, comparePositions, type History, historyFrom } from "./history.ts";
import type { DatabaseInfo, Source } from "./source.ts";

/** A database and the WAL entries that follow it. */
export interface State {
  /** Undefined: the WALs start at index 1 and are applied to an empty database. */
  readonly database: DatabaseInfo | undefined;
  readonly base: WalPosition;
  readonly history: History;
}

export interface Selection {
  /** Undefined if the sources yield no state. */
  readonly best: State | undefined;
  readonly assessments: readonly Assessment[];
  /** All stretches, as indexed by `history.steps`. */
  readonly stretches: readonly OwnedStretch[];
  /** Remote sources that the best state needs, and whose data is not available locally. */
  readonly missing: readonly Source[];
}

export interface Assessment {
  readonly source: Source;
  /** The best state from this source alone. */
  readonly alone: State | undefined;
  /** The entries of the best state that this source alone would lose. */
  readonly lostEntries: number;
}

export interface OwnedStretch {
  readonly source: Source;
  readonly stretch: SalvagedRun;
}

const logStart: WalPosition = { index: 0, term: 0 };

/** @param usable - the sources that the state may use. Default: all. */
export function selectSource(sources: readonly Source[], usable: readonly Source[] = sources): Selection {
  const owned = sources.flatMap((source) => source.stretches.map((stretch): OwnedStretch => ({ source, stretch })));
  const best = preferLocal(usable, owned);
  const assessments = sources.map((source): Assessment => {
    const alone = bestState([source], owned);
    return { source, alone, lostEntries: best === undefined ? 0 : countLostEntries(alone, best, owned) };
  });
  return {
    best,
    assessments,
    stretches: owned,
    missing: best === undefined ? [] : missingSources(best, sources, owned),
  };
}

/** A remote source is selected only if it is more up to date. */
function preferLocal(sources: readonly Source[], owned: readonly OwnedStretch[]): State | undefined {
  const best = bestState(sources, owned);
  const local = sources.filter(({ isHere }) => isHere);
  const bestLocal = bestState(local, owned);
  if (best === undefined || bestLocal === undefined) return best;
  return comparePositions(bestLocal.history.end, best.history.end) === 0 ? bestLocal : best;
}

function bestState(sources: readonly Source[], owned: readonly OwnedStretch[]): State | undefined {
  // Excluded stretches become empty, which preserves the indexes of the rest.
  const stretches = owned.map(({ source, stretch }) => (sources.includes(source) ? stretch : emptyRun));
  const databases = sources.flatMap((source) => source.databases);
  const states = databases.map((database) => stateFrom(database, stretches));
  const fromLogs = stateFrom(undefined, stretches);
  if (fromLogs.history.end.index > 0) states.push(fromLogs);
  return states.reduce<State | undefined>((best, state) => {
    if (best === undefined) return state;
    const difference =
      comparePositions(state.history.end, best.history.end) ||
      // Prefer the database that has fewer entries to apply.
      state.base.index - best.base.index;
    return difference > 0 ? state : best;
  }, undefined);
}

const emptyRun: SalvagedRun = { first: 0, last: -1, terms: [] };

function stateFrom(database: DatabaseInfo | undefined, stretches: readonly SalvagedRun[]): State {
  const base = database?.position ?? logStart;
  return { database, base, history: historyFrom(base, stretches) };
}

function countLostEntries(alone: State | undefined, best: State, owned: readonly OwnedStretch[]): number {
  if (alone === undefined) return best.history.end.index;
  return (
    best.history.end.index -
    commonIndex(
      alone,
      best,
      owned.map(({ stretch }) => stretch),
    )
  );
}

function missingSources(
  { database, history }: State,
  sources: readonly Source[],
  owned: readonly OwnedStretch[],
): Source[] {
  const needed = new Set(history.steps.map(({ stretch }) => owned[stretch].source));
  const holder = sources.find(({ databases }) => database !== undefined && databases.includes(database));
  if (holder !== undefined) needed.add(holder);
  return [...needed].filter(({ isHere }) => !isHere);
}
