/** Selects the initial state of the new cluster, and computes what each source alone would lose. No I/O. */
import type { WalPosition, SalvagedRun } from "../../storage/wal/salvage.ts";
import { commonIndex, comparePositions, type History, historyFrom } from "./history.ts";
import type { DatabaseFacts, Source } from "./source.ts";

/** A database and the WAL entries that follow it. */
export interface State {
  /** Undefined: the WALs reach back to the first entry, and an empty database does. */
  readonly database: DatabaseFacts | undefined;
  readonly base: WalPosition;
  readonly history: History;
}

export interface Selection {
  /** Undefined when nothing can be built. */
  readonly best: State | undefined;
  readonly assessments: readonly Assessment[];
  /** All stretches, in the order that `history.steps` counts. */
  readonly stretches: readonly OwnedStretch[];
  /** Sources on other machines without which the best state cannot be built here. */
  readonly missing: readonly Source[];
}

export interface Assessment {
  readonly source: Source;
  /** The best that can be built from it alone. */
  readonly alone: State | undefined;
  /** Entries of the best state that would be lost with it alone. */
  readonly lostEntries: number;
}

export interface OwnedStretch {
  readonly source: Source;
  readonly stretch: SalvagedRun;
}

const beginning: WalPosition = { index: 0, term: 0 };

/** @param usable - sources that the state may be made of. Default: all. */
export function selectSource(sources: readonly Source[], usable: readonly Source[] = sources): Selection {
  const owned = sources.flatMap((source) => source.stretches.map((stretch): OwnedStretch => ({ source, stretch })));
  const best = preferHere(usable, owned);
  const assessments = sources.map((source): Assessment => {
    const alone = bestState([source], owned);
    return { source, alone, lostEntries: best === undefined ? 0 : lostWith(alone, best, owned) };
  });
  return { best, assessments, stretches: owned, missing: best === undefined ? [] : elsewhere(best, sources, owned) };
}

/** A remote source is selected only if it is more up to date. */
function preferHere(sources: readonly Source[], owned: readonly OwnedStretch[]): State | undefined {
  const best = bestState(sources, owned);
  const here = sources.filter(({ isHere }) => isHere);
  const bestHere = bestState(here, owned);
  if (best === undefined || bestHere === undefined) return best;
  return comparePositions(bestHere.history.end, best.history.end) === 0 ? bestHere : best;
}

function bestState(sources: readonly Source[], owned: readonly OwnedStretch[]): State | undefined {
  // Excluded stretches become empty, which preserves the indexes of the rest.
  const stretches = owned.map(({ source, stretch }) => (sources.includes(source) ? stretch : nothing));
  const databases = sources.flatMap((source) => source.databases);
  const states = databases.map((database) => stateFrom(database, stretches));
  const fromLogs = stateFrom(undefined, stretches);
  if (fromLogs.history.end.index > 0) states.push(fromLogs);
  return states.reduce<State | undefined>((best, state) => {
    if (best === undefined) return state;
    const difference =
      comparePositions(state.history.end, best.history.end) ||
      // The less there is to apply, the better.
      state.base.index - best.base.index;
    return difference > 0 ? state : best;
  }, undefined);
}

const nothing: SalvagedRun = { first: 0, last: -1, terms: [] };

function stateFrom(database: DatabaseFacts | undefined, stretches: readonly SalvagedRun[]): State {
  const base = database?.position ?? beginning;
  return { database, base, history: historyFrom(base, stretches) };
}

function lostWith(alone: State | undefined, best: State, owned: readonly OwnedStretch[]): number {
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

function elsewhere({ database, history }: State, sources: readonly Source[], owned: readonly OwnedStretch[]): Source[] {
  const needed = new Set(history.steps.map(({ stretch }) => owned[stretch].source));
  const holder = sources.find(({ databases }) => database !== undefined && databases.includes(database));
  if (holder !== undefined) needed.add(holder);
  return [...needed].filter(({ isHere }) => !isHere);
}
