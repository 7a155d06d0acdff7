/** Reads the chosen version of each key. Only the values of keys that no longer exist are kept. */
import { humanSize } from "../../base/human-size.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { valueAt } from "../history/key-history.ts";
import { placeOf } from "../kubernetes/layout.ts";
import type { RegistryKey } from "../kubernetes/registry-key.ts";
import { type Choice, historyAt, type Sources } from "./choose-revision.ts";
import { unrelatedKeys } from "./later-deletions.ts";
import { inspectObject, type ObjectFacts } from "./object-facts.ts";
import { keyBytes, keyText, type Scope } from "../history/scope.ts";
import { pinnedUids } from "./uids.ts";

export interface Candidate {
  readonly key: string;
  /** Undefined if the key exists. */
  readonly value: Uint8Array | undefined;
  /** The revision that wrote the value. */
  readonly modRevision: bigint;
  readonly lease: bigint;
  /** Undefined unless the key looks like that of a Kubernetes object. */
  readonly place: RegistryKey | undefined;
  /** Undefined unless it is a Kubernetes object. */
  readonly facts: ObjectFacts | undefined;
  readonly pinnedUids: ReadonlySet<string>;
  /** Its deletion is neither the chosen one nor a consequence of it. */
  readonly isUnrelated: boolean;
  /** The user gave its whole key. */
  readonly isNamed: boolean;
  /** The request that deleted it deleted other keys too. */
  readonly isDeletedTogether: boolean;
}

/** The plan is held in memory. */
const valueBytesMax = 2 ** 30;
const deletedKeysMax = 1_000_000;
/** Up to this many versions are read from the cluster one by one, because a replay blocks the writes of an upstream member. */
const singleReadsMax = 10_000;
const none: ReadonlySet<string> = new Set();

/**
 * Leaves out keys that have existed without interruption since the revision.
 *
 * @returns the candidates in key order. @throws {Error} if they are too large.
 */
export async function readCandidates(scope: Scope, choice: Choice, sources: Sources): Promise<Candidate[]> {
  const { range, filter, admits } = scope;
  const { cluster } = sources;
  const present = new PresentKeys(
    cluster.read(range, cluster.newest, { filter, keysOnly: true }),
    choice.laterRevisions,
  );
  const candidates = new Map<string, Candidate>();
  let bytes = 0;
  const add = (kv: KeyValue, createdNow: bigint | undefined): void => {
    const { value, createRevision } = kv;
    const key = keyText(kv.key);
    if (createdNow === createRevision || admits?.(key, value) === false) return;
    const isDeleted = createdNow === undefined;
    if (isDeleted) bytes += value.length - (candidates.get(key)?.value?.length ?? 0);
    if (bytes > valueBytesMax || candidates.size >= deletedKeysMax) {
      throw new Error(
        `more than ${deletedKeysMax} keys or ${humanSize(valueBytesMax)} were deleted; ` +
          `undelete narrower prefixes with --rev ${choice.revision}, or use "quorate restore"`,
      );
    }
    candidates.set(key, candidateOf(kv, !isDeleted, scope));
  };
  for await (const kv of choice.history.read(range, choice.revision, { filter }))
    add(kv, await present.seek(keyText(kv.key)));
  if (choice.laterRevisions.size > 0) await present.seek(undefined);
  await visitVersions(scope, choice.laterRevisions, sources, (kv) => add(kv, present.retained.get(keyText(kv.key))));
  const sorted = [...candidates.values()].sort((a, b) => (a.key < b.key ? -1 : 1));
  const unrelated = unrelatedKeys(sorted, choice);
  return sorted.map(({ key, ...candidate }) => ({
    key,
    ...candidate,
    isUnrelated: unrelated.has(key),
    isNamed: scope.keys !== undefined || key === keyText(range.key),
    isDeletedTogether: choice.deletedTogether.has(key),
  }));
}

export function candidateOf(kv: KeyValue, exists: boolean, scope: Scope): Candidate {
  const key = keyText(kv.key);
  const inspected = inspectObject(kv, scope);
  const { facts, object = null } = inspected ?? {};
  return {
    key,
    value: exists ? undefined : new Uint8Array(kv.value),
    modRevision: kv.modRevision,
    lease: kv.lease,
    place: facts ?? placeOf(key, scope),
    facts,
    pinnedUids: exists || facts === undefined ? none : pinnedUids(facts.isEncrypted ? undefined : kv.value, object),
    isUnrelated: false,
    isNamed: false,
    isDeletedTogether: false,
  };
}

/** Reads the create revisions of the cluster's keys in step with another sorted list. */
class PresentKeys {
  /** The create revisions of the wanted keys that were passed. */
  readonly retained = new Map<string, bigint>();
  readonly #rest: AsyncIterator<KeyValue>;
  readonly #wanted: ReadonlyMap<string, unknown>;
  #key: string | undefined = "";
  #createRevision = 0n;

  constructor(keys: AsyncIterable<KeyValue>, wanted: ReadonlyMap<string, unknown>) {
    this.#rest = keys[Symbol.asyncIterator]();
    this.#wanted = wanted;
  }

  /** @param key - ascending; undefined is the end. @returns its create revision, if it exists. */
  async seek(key: string | undefined): Promise<bigint | undefined> {
    while (this.#key !== undefined && (key === undefined || this.#key < key)) {
      const next = await this.#rest.next();
      this.#key = next.done === true ? undefined : keyText(next.value.key);
      if (next.done !== true) this.#createRevision = next.value.createRevision;
      if (this.#key !== undefined && this.#wanted.has(this.#key)) this.retained.set(this.#key, this.#createRevision);
    }
    return key !== undefined && key === this.#key ? this.#createRevision : undefined;
  }
}

/** The last visit of each key is with its version at the wanted revision. Each backup is read once, whatever the number of keys. */
async function visitVersions(
  { range }: Scope,
  revisions: ReadonlyMap<string, bigint>,
  sources: Sources,
  visit: (kv: KeyValue) => void,
): Promise<void> {
  let rest = [...revisions].sort(([, a], [, b]) => Number(a - b));
  while (rest.length > 0) {
    const last = rest[rest.length - 1][1];
    const history = await historyAt(last, sources);
    const start = rest.findIndex(([, revision]) => revision >= history.oldest);
    const first = rest[start][1];
    const wanted = new Map(rest.slice(start));
    rest = rest.slice(0, start);
    if (history === sources.cluster && wanted.size <= singleReadsMax) {
      for (const [key, revision] of wanted) {
        const kv = await valueAt(history, keyBytes(key), revision);
        if (kv !== undefined) visit(kv);
      }
      continue;
    }
    for await (const kv of history.read(range, first, { filter: (key) => wanted.has(keyText(key)) })) visit(kv);
    await history.replay(range, first, last, ({ key, revision, kv }) => {
      if (kv !== undefined && revision <= (wanted.get(keyText(key)) ?? 0n)) visit(kv);
    });
  }
}
