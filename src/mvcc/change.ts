/**
 * One change of one key, as watchers see it: from a write transaction (`Store.onCommit`) or from history
 * (`Store.holdHistory`). `sub` orders the changes of one main revision.
 */

export type ChangeKind = "put" | "delete";

export interface Change {
  readonly kind: ChangeKind;
  /** Like `kv`, a view that must be copied to be retained. */
  readonly key: Uint8Array;
  /** Encoded `KeyValue` of the event, ready to embed: for a put the stored bytes, for a delete key and mod_revision only. */
  readonly kv: Uint8Array;
  readonly main: number;
  readonly sub: number;
  /** True for a put that created the key. Its event has no prev_kv, even if the same transaction deleted the key first. */
  readonly isCreate: boolean;
}

/** A position in history; ordered by `main`, then `sub`. */
export interface Revision {
  readonly main: number;
  readonly sub: number;
}
