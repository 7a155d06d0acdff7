/** A source of past states of the key space: a cluster's MVCC history, or a backup repository. */
import type { KeyValue } from "../wire/gen/mvccpb/kv.ts";

/** The keys in `[key, rangeEnd)`, or the single `key` when `rangeEnd` is empty. */
export interface KeyRange {
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface Change {
  readonly key: Uint8Array;
  readonly revision: bigint;
  /** Undefined for a deletion. */
  readonly kv: KeyValue | undefined;
}

export interface History {
  /** The first and the last revision whose state can be read. */
  readonly oldest: bigint;
  readonly newest: bigint;
  /** The keys that existed at a revision, in no particular order. */
  read(range: KeyRange, revision: bigint): AsyncIterable<KeyValue>;
  /** Visits the changes with `after < revision <= until` in revision order. Bytes are valid only during the visit. */
  replay(range: KeyRange, after: bigint, until: bigint, visit: (change: Change) => void): Promise<void>;
}

/** A copy that does not keep the response or the page that it came from in memory. */
export function ownedKeyValue(kv: KeyValue): KeyValue {
  return { ...kv, key: new Uint8Array(kv.key), value: new Uint8Array(kv.value) };
}
