/** The buckets of etcd's database, and their reader interfaces. See etcd server/storage/schema/bucket.go. */
import { assert } from "../../base/assert.ts";
import type { Wait } from "../../base/waits.ts";

/** A bucket of the root bucket. Compared by identity: all instances are in {@link buckets}. */
export interface Bucket {
  /** Position in {@link allBuckets}. */
  readonly index: number;
  readonly name: string;
  readonly bytes: Uint8Array;
}

function bucket(index: number, name: string): Bucket {
  return { index, name, bytes: new Uint8Array(Buffer.from(name, "latin1")) };
}

/** Every bucket of a 3.6 database, in the byte order of their names, which is their order in the file. */
export const buckets = {
  alarm: bucket(0, "alarm"),
  auth: bucket(1, "auth"),
  authRoles: bucket(2, "authRoles"),
  authUsers: bucket(3, "authUsers"),
  cluster: bucket(4, "cluster"),
  /** Rows of the store, one per revision. Written and read through the row methods only. */
  key: bucket(5, "key"),
  lease: bucket(6, "lease"),
  members: bucket(7, "members"),
  membersRemoved: bucket(8, "members_removed"),
  meta: bucket(9, "meta"),
} as const;

export const allBuckets: readonly Bucket[] = Object.values(buckets);
for (const [index, { index: declared }] of allBuckets.entries()) assert(index === declared, "buckets are out of order");

/** A position among the rows, which are ordered by `main`, then `sub`. */
export interface RowPosition {
  readonly main: number;
  readonly sub: number;
}

/** The leaf that stores a committed row. */
export interface RowLeaf {
  readonly id: number;
  readonly bytes: { readonly length: number };
}

/**
 * Visits one row of the `key` bucket. `value` is a view of the stored `KeyValue` message. It stays valid while it is
 * referenced, but pins its 4 KiB page (or up to 1 MiB of a scan), so copy it to retain it. Return false to stop.
 */
export type RowVisitor = (main: number, sub: number, tombstone: boolean, value: Uint8Array, leaf?: RowLeaf) => boolean;

/** Visits one pair of a bucket; views as in {@link RowVisitor}. Return false to stop. */
export type PairVisitor = (key: Uint8Array, value: Uint8Array) => boolean;

/**
 * How long the caller needs a row's view. `kept`: indefinitely. `transient`: until the next row is requested from
 * any reader, so its memory may be reused. `last`: transient, and the row is unlikely to be read again.
 */
export type RowUse = "kept" | "transient" | "last";

/**
 * `transient`: the visitor keeps no view, so the scan may reuse its buffers. `uncached`: transient, and committed rows are
 * read from the file, never from the page cache, so that a hash detects corruption on disk.
 */
export type ScanMode = "transient" | "uncached";

/**
 * Read access to a database: its current state (the backend) or an earlier state (a pinned view). Reading rows or leases may need
 * the disk: see base/waits.ts.
 */
export interface BackendReader {
  /**
   * The value of one row, or undefined. `tombstone` undefined accepts either kind.
   *
   * @param use - "kept" by default.
   * @returns an immutable view that pins its page; copy it to retain it.
   */
  getRow(main: number, sub: number, tombstone?: boolean, use?: RowUse): Uint8Array | undefined;
  /** Adds a row to the prefetch of a `wait` that this reader threw. @returns whether `wait` accepts more reads. */
  readAhead(wait: Wait, main: number, sub: number): boolean;
  /**
   * Visits the rows of `[from, to)` in order; `to` undefined = to the end. The visitor must not write to the backend.
   */
  scanRows(from: RowPosition, to: RowPosition | undefined, visit: RowVisitor, mode?: ScanMode): void;
  /** Call before the first part of an `uncached` scan, so that it does not see bytes that were read earlier. */
  discardStaged?(): void;
  /** The position of the newest row, or undefined when there is none. */
  lastRow(): RowPosition | undefined;
  /** A view of a value in a bucket other than `key`. */
  get(bucket: Bucket, key: Uint8Array): Uint8Array | undefined;
  /** Visits up to `limit` (0 = all) pairs of `[start, end)` of a bucket other than `key`; `end` undefined = to its end. */
  range(bucket: Bucket, start: Uint8Array, end: Uint8Array | undefined, limit: number, visit: PairVisitor): void;
}

/** A read snapshot: later writes, commits and defragmentation do not change it. */
export interface PinnedView extends BackendReader {
  /** Lets pages be reused. Idempotent; the view must not be read afterwards. While held, the file can only grow. */
  release(): void;
}

/** A longer key in any bucket fails the commit. */
export { keySizeMax } from "../bbolt/format.ts";
