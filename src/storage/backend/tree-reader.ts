/** The committed part of the database: the buckets of one bbolt snapshot. */
import type { Steps } from "../../base/steps.ts";
import type { Wait } from "../../base/waits.ts";
import { Page } from "../bbolt/page.ts";
import type { Bucket as TreeBucket } from "../bbolt/bucket.ts";
import type { Cursor, ScanSource } from "../bbolt/cursor.ts";
import type { Tx } from "../bbolt/tx.ts";
import { buckets, type Bucket, type RowUse, type ScanMode } from "./bucket.ts";
import { isResident, ResidentPages } from "./resident-pages.ts";
import { isRowKey, readRowCounter, rowKeySize, tombstoneKeySize, writeRowKey } from "./row-key.ts";
import { RowFinder } from "./row-finder.ts";

export class TreeReader {
  readonly #tx: Tx;
  readonly #resident: ResidentPages;
  /** Indexed by `Bucket.index`; null if the bucket is missing, as in a non-etcd file that a tool reads. */
  readonly #buckets: (TreeBucket | null | undefined)[] = [];
  /** null = the tree has no pages to search. */
  #finder: RowFinder | null | undefined;
  #scan: ScanSource | undefined;
  #uncached: TreeReader | undefined;
  readonly #key = new Uint8Array(tombstoneKeySize);
  readonly #plainKey = this.#key.subarray(0, rowKeySize);

  constructor(tx: Tx, resident = ResidentPages.none) {
    this.#tx = tx;
    this.#resident = resident;
  }

  /**
   * A reader whose small buckets are in memory.
   *
   * @param previous - the reader of the preceding transaction in the same file.
   */
  static *load(tx: Tx, previous?: TreeReader): Steps<TreeReader> {
    return new TreeReader(tx, yield* ResidentPages.load(tx, previous && previous.#resident));
  }

  /** A reader that shares this reader's resident pages. `tx` must see the same state or the next one. */
  forTx(tx: Tx): TreeReader {
    return new TreeReader(tx, this.#resident);
  }

  get tx(): Tx {
    return this.#tx;
  }

  /** Releases the memory of its scans. Call when the reader is replaced or its view is released. */
  close(): void {
    this.#finder?.close();
    this.#finder = undefined;
    this.#scan?.close();
    this.#scan = undefined;
    this.#uncached?.close();
    this.#uncached = undefined;
  }

  bucket(bucket: Bucket): TreeBucket | undefined {
    let tree = this.#buckets[bucket.index];
    if (tree === undefined) {
      tree = (isResident(bucket) ? this.#tx.withPages(this.#resident.page) : this.#tx).bucket(bucket.bytes) ?? null;
      this.#buckets[bucket.index] = tree;
    }
    return tree ?? undefined;
  }

  #finderIn(tree: TreeBucket): RowFinder | null {
    if (this.#finder === undefined) this.#finder = RowFinder.of(this.#tx, tree) ?? null;
    return this.#finder;
  }

  getRow(main: number, sub: number, tombstone: boolean | undefined, use: RowUse): Uint8Array | undefined {
    const tree = this.bucket(buckets.key);
    if (tree === undefined) return undefined;
    if (tombstone !== true) {
      const value = this.#finderIn(tree)?.get(main, sub, use);
      if (value !== undefined) return value;
    }
    writeRowKey(this.#key, 0, main, sub, true);
    if (tombstone !== true) {
      const value = tree.get(this.#plainKey);
      if (value !== undefined || tombstone === false) return value;
    }
    return tree.get(this.#key);
  }

  /** Does nothing before the first lookup has reached the root of the rows. */
  readAhead(wait: Wait, main: number, sub: number): boolean {
    return this.#finder?.readAhead(wait, main, sub) ?? false;
  }

  /** With a `mode`, a value is valid only until the next move. */
  rows(mode?: ScanMode): TreeRows | undefined {
    if (mode === "uncached") return (this.#uncached ??= new TreeReader(this.#tx.uncached())).rows("transient");
    const scan = mode === "transient" ? (this.#scan ??= this.#tx.openTransientScan()) : undefined;
    const cursor = this.bucket(buckets.key)?.cursor(scan);
    return cursor && new TreeRows(this.#tx, cursor);
  }
}

/** A cursor over the rows of the tree. It decodes keys, and iterates within a page without calling the tree cursor. */
export class TreeRows {
  readonly #tx: Tx;
  readonly #cursor: Cursor;
  #page: Page | undefined;
  #index = 0;
  main = 0;
  sub = 0;
  tombstone = false;
  #valueStart = 0;
  #valueSize = 0;

  constructor(tx: Tx, cursor: Cursor) {
    this.#tx = tx;
    this.#cursor = cursor;
  }

  /** Moves to the first row at or after a position. */
  seek(main: number, sub: number): boolean {
    const key = new Uint8Array(rowKeySize);
    writeRowKey(key, 0, main, sub, false);
    return this.#syncWithCursor(this.#cursor.seek(key));
  }

  last(): boolean {
    return this.#syncWithCursor(this.#cursor.last());
  }

  previous(): boolean {
    this.#cursor.index = this.#index;
    return this.#syncWithCursor(this.#cursor.previous());
  }

  next(): boolean {
    const page = this.#page;
    if (page === undefined) return false;
    if (++this.#index < page.count) {
      this.#decode(page);
      return true;
    }
    this.#cursor.index = page.count - 1;
    return this.#syncWithCursor(this.#cursor.nextLeaf());
  }

  get leaf(): Page | undefined {
    return this.#page;
  }

  /** A view. */
  get value(): Uint8Array {
    const page = this.#page;
    if (page === undefined) throw new RangeError("the cursor is not on a row");
    return page.bytes.subarray(this.#valueStart, this.#valueStart + this.#valueSize);
  }

  #syncWithCursor(found: boolean): boolean {
    const leaf = this.#cursor.leaf;
    if (!found || !(leaf instanceof Page)) {
      this.#page = undefined;
      return false;
    }
    this.#page = leaf;
    this.#index = this.#cursor.index;
    this.#decode(leaf);
    return true;
  }

  #decode(page: Page): void {
    const offset = page.keyOffset(this.#index);
    const size = page.keySize(this.#index);
    if (!isRowKey(page.bytes, offset, size)) {
      this.#tx.corrupt(`element ${this.#index}: its key is not a revision`, page.id);
    }
    this.main = readRowCounter(page.bytes, offset);
    this.sub = readRowCounter(page.bytes, offset + 9);
    this.tombstone = size === tombstoneKeySize;
    this.#valueStart = offset + size;
    this.#valueSize = page.valueSize(this.#index);
  }
}
