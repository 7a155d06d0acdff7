/** The first step of an undelete: finds the keys that were asked for, their dependents, and their values. */
import { assert } from "../../base/assert.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { Past } from "../history/past.ts";
import { keyText, type Scope } from "../history/scope.ts";
import { type Candidate, candidateOf, readCandidates } from "./candidates.ts";
import { type Choice, chooseRevision, givenRevision, historyAt, type Sources } from "./choose-revision.ts";
import { findDependents } from "./dependents.ts";

export interface Selection {
  readonly scope: Scope;
  readonly choice: Omit<Choice, "history">;
  readonly isFromRepository: boolean;
  /** In key order. */
  readonly candidates: readonly Candidate[];
  /** Named keys that neither exist nor are among the candidates. */
  readonly notFound: readonly string[];
  /** Absent dependents that an exact scope leaves out. */
  readonly omitted: readonly string[];
  /** Absent objects that may be dependents, but are encrypted. */
  readonly unknownDependents: readonly string[];
  readonly hasAllDependents: boolean;
  /** When each of the latest deletions began, by revision, if the backup has recorded it. */
  readonly times: ReadonlyMap<bigint, number>;
  /** Identifies the state of the cluster. */
  readonly salt: string;
}

/** The keys of a revision or of a time, or those of a deletion: the one at a revision, or else the latest. */
export type Moment =
  | { readonly revision: bigint }
  | { readonly timeMs: number }
  | { readonly deletedAt?: bigint | undefined };

/** Each time may cost a download. */
const timedDeletionsMax = 20;

/** @param past - has a cluster. @throws {Error} with advice. */
export async function selectKeys(scope: Scope, past: Past, moment: Moment): Promise<Selection> {
  const sources = sourcesOf(past);
  const absentKeys = await readAbsentKeys(scope, sources);
  const choice = await choose(scope, sources, moment, absentKeys);
  const { revision, deletion, others } = choice;
  const selected = await readCandidates(scope, choice, sources);
  const hasObjects = selected.some(({ facts }) => facts !== undefined);
  // Reading the candidates may have replaced the history that the choice names.
  const history = deletion !== undefined && hasObjects ? await historyAt(revision, sources) : choice.history;
  const { found, unknown } = await findDependents(scope, { ...choice, history }, sources, selected);
  const dependents = found.map(({ kv, exists }) => candidateOf(kv, exists, scope));
  const omitted = scope.isExact ? dependents.flatMap(({ key, value }) => (value === undefined ? [] : key)) : [];
  const selectedKeys = new Set(selected.map(({ key }) => key));
  const times = new Map<bigint, number>();
  for (const { began } of [deletion ?? [], others].flat().slice(0, timedDeletionsMax)) {
    const timeMs = await past.timeOf(began);
    if (timeMs !== undefined) times.set(began, timeMs);
  }
  return {
    scope,
    choice: { ...choice, doubts: [...choice.doubts, ...past.doubts] },
    isFromRepository: choice.history !== sources.cluster,
    candidates: scope.isExact || dependents.length === 0 ? selected : inKeyOrder([...selected, ...dependents]),
    notFound: absentKeys.filter((key) => !selectedKeys.has(key)),
    omitted,
    unknownDependents: unknown,
    hasAllDependents: omitted.length + unknown.length === 0,
    times,
    salt: saltOf(sources),
  };
}

/**
 * Selects exactly the given versions of deleted keys.
 *
 * @param past - has a cluster.
 * @param revision - precedes their deletion.
 */
export function selectVersions(scope: Scope, past: Past, revision: bigint, versions: readonly KeyValue[]): Selection {
  const sources = sourcesOf(past);
  const candidates = inKeyOrder(
    versions.map((kv) => ({ ...candidateOf(kv, false, scope), isNamed: scope.keys?.has(keyText(kv.key)) === true })),
  );
  const none = new Set<string>();
  return {
    scope,
    choice: {
      revision,
      deletion: undefined,
      others: [],
      doubts: [],
      laterRevisions: new Map(),
      superseded: none,
      removed: none,
      deletedSeparately: none,
      deletedTogether: none,
      recreated: none,
      unfinished: [],
      laterOwned: [],
      clusterScoped: [],
    },
    isFromRepository: revision < sources.cluster.oldest,
    candidates,
    notFound: [],
    omitted: [],
    unknownDependents: [],
    hasAllDependents: scope.namespace !== undefined,
    times: new Map(),
    salt: saltOf(sources),
  };
}

async function choose(scope: Scope, sources: Sources, moment: Moment, absentKeys: readonly string[]): Promise<Choice> {
  if ("revision" in moment) return givenRevision(scope, sources, moment.revision, await sources.at(moment.revision));
  if (!("timeMs" in moment)) return chooseRevision(scope, sources, { deletedAt: moment.deletedAt, absentKeys });
  const history = await sources.atTime(moment.timeMs);
  return givenRevision(scope, sources, history.newest, history);
}

async function readAbsentKeys({ keys, range, filter }: Scope, { cluster }: Sources): Promise<string[]> {
  if (keys === undefined) return [];
  const absent = new Set(keys);
  for await (const { key } of cluster.read(range, cluster.newest, { filter, keysOnly: true }))
    absent.delete(keyText(key));
  return [...absent];
}

function sourcesOf(past: Past): Sources {
  assert(past.cluster !== undefined, "an undelete has a cluster");
  return past as Sources;
}

const saltOf = ({ cluster }: Sources): string => `${cluster.clusterId}/${cluster.newest}`;
const inKeyOrder = (candidates: Candidate[]): Candidate[] => candidates.sort((a, b) => (a.key < b.key ? -1 : 1));
