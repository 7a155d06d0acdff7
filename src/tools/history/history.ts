/** A source of past states of the key space: a cluster's MVCC history, or a backup repository. */
import { compareBytes, equalBytes, prefixEnd } from "../../base/bytes.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";

/** The keys in `[key, rangeEnd)`, or the single `key` when `rangeEnd` is empty. */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface KeySelection {
  readonly range: KeyRange;
  readonly filter?: ((key: Uint8Array) => boolean) | undefined;
}

export interface Change {
  readonly key: Uint8Array;
  readonly revision: bigint;
  /** Undefined for a deletion. */
  readonly kv: KeyValue | undefined;
}

export interface ReadOptions {
  /** Selects keys; the values of other keys are not transferred. */
  readonly filter?: ((key: Uint8Array) => boolean) | undefined;
  /** Values may be left empty, and on etcd 3.7 leases too. */
  readonly keysOnly?: boolean;
  /** The caller stops after this many keys, so no more need to be fetched. */
  readonly keysWanted?: number;
  /** Every key that `filter` selects, in key order, as an earlier read at this revision returned it. It saves a search for them. */
  readonly located?: readonly Pick<KeyValue, "key" | "modRevision">[];
}

export interface History {
  /** The first and the last revision whose state can be read. */
  readonly oldest: bigint;
  readonly newest: bigint;
  /** The keys that existed at a revision, in key order. */
  read(range: KeyRange, revision: bigint, options?: ReadOptions): AsyncIterable<KeyValue>;
  /** Visits the changes with `after < revision <= until` in revision order. Bytes are valid only during the visit. */
  replay(range: KeyRange, after: bigint, until: bigint, visit: (change: Change) => void): Promise<void>;
}

/** No backup has the keys since revision `oldest`. */
export interface Absence {
  readonly oldest: bigint;
  /** The revisions that no backup has, newest first. */
  readonly gaps: readonly { readonly from: bigint; readonly to: bigint }[];
}

/** History that the cluster has compacted. */
export interface Archive {
  /** Why the histories that were returned so far may be incomplete, or not those of the cluster. */
  readonly doubts?: readonly string[];
  /** Names the backups that were not searched, and how to select them. */
  readonly ignored?: string | undefined;
  /**
   * The history that ends at `revision` or, if the archive has a gap there, at the closest revision before it. It is readable
   * until the next call.
   */
  historyUpTo(revision: bigint): Promise<History | undefined>;
  /** Searches the revisions before `before` without a replay. Undefined if they may have the keys. Invalidates the last history. */
  findAbsence?(selection: KeySelection, before: bigint): Promise<Absence | undefined>;
}

/**
 * A history that begins before `oldest` and ends as close to it as possible.
 *
 * @param missing - the keys that the caller has not found so far. Without a trace of them, the result is undefined.
 */
export async function historyBefore(
  archive: Archive,
  oldest: bigint,
  missing?: KeySelection,
): Promise<History | undefined> {
  if (oldest <= 1n || (missing !== undefined && (await archive.findAbsence?.(missing, oldest)) !== undefined))
    return undefined;
  const history = await archive.historyUpTo(oldest);
  return history === undefined || history.oldest < oldest ? history : archive.historyUpTo(oldest - 1n);
}

/** The part of a history from `since` to `until`. */
export function narrowed(history: History, since: bigint, until: bigint): History {
  return {
    oldest: since > history.oldest ? since : history.oldest,
    newest: until < history.newest ? until : history.newest,
    read: (...args) => history.read(...args),
    replay: (...args) => history.replay(...args),
  };
}

export function prefixRange(prefix: Uint8Array): KeyRange {
  return { key: prefix.length === 0 ? Uint8Array.of(0) : prefix, rangeEnd: prefixEnd(prefix) };
}

export function isInRange({ key: start, rangeEnd }: KeyRange, key: Uint8Array): boolean {
  if (rangeEnd.length === 0) return equalBytes(start, key);
  const isUnbounded = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return compareBytes(start, key) <= 0 && (isUnbounded || compareBytes(key, rangeEnd) < 0);
}

/** A copy that does not keep the response or the page that it came from in memory. */
export function ownedKeyValue(kv: KeyValue): KeyValue {
  return { ...kv, key: new Uint8Array(kv.key), value: new Uint8Array(kv.value) };
}
