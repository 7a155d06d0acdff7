/** Reduces the history of a scope to what the choice of a revision needs. No values are kept. */
import type { History } from "../history/history.ts";
import { parseRegistryKey } from "../kubernetes/registry-key.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { inspectObject, isDisposable } from "./object-facts.ts";
import { keyText, type Scope } from "./scope.ts";

export interface KeyState {
  /** It has a lease or an owner, or is an Event or an allocation: such keys are deleted all the time. */
  readonly isTransient: boolean;
  readonly isTerminating: boolean;
  readonly isEncrypted: boolean;
}

export type LogEntry =
  /** A write by a user or an application, as opposed to a controller. Of consecutive writes only the last is kept. */
  | { readonly type: "write"; readonly revision: bigint }
  /** An object got its `deletionTimestamp`; if not `isExact`, that happened at or before the revision. */
  | { readonly type: "mark"; readonly revision: bigint; readonly key: string; readonly isExact: boolean }
  | { readonly type: "delete"; readonly revision: bigint; readonly key: string; readonly state: KeyState };

export interface ChangeLog {
  readonly oldest: bigint;
  readonly entries: readonly LogEntry[];
  /** The keys that existed at the first and at the last revision. */
  readonly first: ReadonlySet<string>;
  readonly last: ReadonlyMap<string, KeyState>;
  readonly newest: bigint;
  /** Revisions whose changes are unknown, with inclusive bounds. */
  readonly gaps: readonly { readonly first: bigint; readonly last: bigint }[];
  /** For a namespace: deletions of cluster-scoped objects, which may be a consequence of deleting it. */
  readonly clusterScoped: readonly { readonly revision: bigint; readonly key: string }[];
}

/** Controllers rewrite these objects although they have neither an owner nor a status. */
const controllerResources = new Set(["leases", "services/endpoints"]);

export async function readChangeLog(history: History, { range, filter, etcdPrefix }: Scope): Promise<ChangeLog> {
  const entries: LogEntry[] = [];
  const clusterScoped: { revision: bigint; key: string }[] = [];
  const states = new Map<string, KeyState>();
  const deleted = new Set<string>();

  const put = (kv: KeyValue, isExact: boolean): void => {
    const key = keyText(kv.key);
    const facts = inspectObject(key, kv.value, etcdPrefix)?.facts;
    const isTransient = kv.lease !== 0n || (facts !== undefined && (facts.owners.length > 0 || isDisposable(facts)));
    const { isTerminating = false, isEncrypted = false } = facts ?? {};
    const previous = states.get(key);
    states.set(key, { isTransient, isTerminating, isEncrypted });
    if (isTerminating && previous?.isTerminating !== true) {
      entries.push({ type: "mark", revision: kv.modRevision, key, isExact });
    }
    if (!isExact || isTransient || isTerminating) return;
    if (facts !== undefined) {
      // Controllers update a status, and recreate objects such as the default ServiceAccount, during a deletion.
      const isRoutine = previous === undefined ? deleted.has(key) : facts.hasStatus;
      if (isRoutine || controllerResources.has(facts.resource)) return;
    }
    if (entries.at(-1)?.type === "write") entries.pop();
    entries.push({ type: "write", revision: kv.modRevision });
  };

  const { oldest, newest } = history;
  for await (const kv of history.read(range, oldest, { filter })) put(kv, false);
  const first = new Set(states.keys());
  await history.replay(range, oldest, newest, ({ key: bytes, revision, kv }) => {
    const isInScope = filter?.(bytes) !== false;
    if (kv !== undefined) return isInScope ? put(kv, true) : undefined;
    const key = keyText(bytes);
    const state = states.get(key);
    if (state !== undefined) {
      entries.push({ type: "delete", revision, key, state });
      states.delete(key);
      if (!state.isTransient) deleted.add(key);
    } else if (!isInScope) {
      const location = parseRegistryKey(key, etcdPrefix);
      const isRelevant = location?.namespace === "" && location.resource !== "namespaces" && !isDisposable(location);
      if (isRelevant) clusterScoped.push({ revision, key });
    }
  });
  return { oldest, newest, entries, first, last: states, gaps: [], clusterScoped };
}

/** Joins two logs. A deletion that began in a gap between them is placed at the first revision of the gap. */
export function joinChangeLogs(older: ChangeLog, newer: ChangeLog): ChangeLog {
  const revision = older.newest + 1n;
  const vanished = [...older.last].flatMap(([key, state]): LogEntry[] =>
    newer.first.has(key) ? [] : [{ type: "delete", revision, key, state }],
  );
  const later = newer.entries.flatMap((entry) => {
    if (entry.type !== "mark" || entry.isExact) return entry;
    return older.last.get(entry.key)?.isTerminating === true ? [] : { ...entry, revision, isExact: true };
  });
  return {
    ...newer,
    oldest: older.oldest,
    first: older.first,
    gaps: [...(revision < newer.oldest ? [{ first: revision, last: newer.oldest }] : []), ...newer.gaps],
    entries: [...older.entries, ...vanished, ...later],
    clusterScoped: [...older.clusterScoped, ...newer.clusterScoped],
  };
}
