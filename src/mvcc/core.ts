/** State shared by the components of one store. Internal to src/mvcc. */
import { copyShortLived } from "../base/bytes.ts";
import { WorkMeter } from "../base/steps.ts";
import type { Wait } from "../base/waits.ts";
import { CorruptionError } from "../base/corruption.ts";
import type { FailpointSlots } from "../base/failpoints.ts";
import { EtcdError } from "../wire/errors.ts";
import type { Change } from "./change.ts";
import type { KeyIndex } from "./index/key-index.ts";
import { KeyRanges } from "./index/key-ranges.ts";
import type { LeaseBook } from "./lease-book.ts";
import { RowCache } from "./row-cache.ts";
import type { RowStore } from "./row-store.ts";
import { PairEncoder, PairReader } from "./stored-pair.ts";
import type { BackendReader, RowUse } from "../storage/backend/bucket.ts";

const smallIndexBytes = 16 << 20;

/** Counters for metrics. They only increase, unless documented otherwise. */
export interface StoreCounters {
  /** Range reads, including compares and previous pairs, as etcd counts them. */
  ranges: number;
  puts: number;
  deletes: number;
  /** Write transactions with more than one operation. */
  txns: number;
  /** Key and value bytes of all puts. */
  putBytes: number;
  /** Rows removed by compactions. */
  compactedRows: number;
  /** Unix time of the end of the last compaction; 0 when none. Written by the server: the store has no clock. */
  lastCompactionSeconds: number;
}

/** A reader paced by its client. Compaction does not wait for it. */
export interface SlowReader {
  /** The revision that it reads at. */
  readonly readRevision: number;
  /** Pins the current rows, because some may be deleted. Idempotent. */
  pin(): void;
  /**
   * Looks up one more step of keys in advance. Returns true, and deregisters the reader, once it no longer needs the
   * index.
   */
  detachFromIndex(): boolean;
}

export interface CoreParts {
  readonly rows: RowStore;
  readonly index: KeyIndex;
  readonly leases: LeaseBook;
  readonly failpoints: FailpointSlots;
  readonly meter?: WorkMeter;
  readonly rowCacheBytes?: number | undefined;
  /** The counters of the replaced core, which carry over. */
  readonly counters?: StoreCounters;
}

export class Core {
  readonly rows: RowStore;
  readonly index: KeyIndex;
  readonly ranges: KeyRanges;
  readonly rowCache: RowCache;
  /** Set to {@link noLeases} for the remaining readers once this core is replaced. */
  leases: LeaseBook;
  readonly failpoints: FailpointSlots;
  readonly meter: WorkMeter;
  currentRevision = 1;
  compactRevision = -1;
  onCommit: ((main: number, changes: readonly Change[] | undefined) => void) | undefined = undefined;
  onWork: (() => void) | undefined = undefined;
  onCompacted: ((revision: number) => void) | undefined = undefined;
  /** An entry cannot wait for the memory of its response, so the pairs beyond this size are deferred. */
  writeResponseBytesMax: () => number = () => Infinity;
  readonly counters: StoreCounters;
  /**
   * Revisions that sliced readers of the index (cursors, hashes) still need: no compaction of a later revision starts
   * meanwhile.
   */
  readonly indexReaders: number[] = [];
  readonly slowReaders = new Set<SlowReader>();
  /** The database is about to be replaced, so new readers must pin their rows. */
  isBeingReplaced = false;
  /** Scratch encoder for synchronous code; never hold it across a call that may use it. */
  readonly pairs = new PairEncoder();
  /** Encoder for pairs that go into responses and are not stored. */
  readonly keyPairs = new PairEncoder();
  readonly pair = new PairReader();

  constructor(parts: CoreParts) {
    const { rows, index, leases, failpoints, meter = new WorkMeter(), counters = newCounters() } = parts;
    this.counters = counters;
    this.failpoints = failpoints;
    this.rows = rows;
    this.index = index;
    this.meter = meter;
    this.ranges = new KeyRanges(index, meter);
    this.leases = leases;
    const { rowCacheBytes = 0 } = parts;
    // The index cannot shrink, so a large one takes the cache's memory.
    const indexBytesMax = Math.max(rowCacheBytes, smallIndexBytes);
    this.rowCache = new RowCache(() => rowCacheBytes - Math.max(index.allocatedBytes - indexBytesMax, 0));
  }

  /** The row of a put that is in the index, from the row cache or else from `reader`. @throws {CorruptionError} */
  row(reader: BackendReader, slot: number, main: number, sub: number, use: RowUse = "kept"): Uint8Array {
    const cached = this.rowCache.get(slot, main, sub);
    if (cached !== undefined) return use === "kept" ? copyShortLived(cached) : cached;
    const row = requireRow(reader, main, sub, use);
    if (this.index.isNewest(slot, main, sub)) this.rowCache.offer(slot, main, sub, row);
    return row;
  }

  /** Prefetches what {@link row} reads. @returns whether `wait` accepts more reads. */
  readAhead(reader: BackendReader, wait: Wait, slot: number, main: number, sub: number): boolean {
    return this.rowCache.has(slot, main, sub) || reader.readAhead(wait, main, sub);
  }

  /**
   * The revision a read at `requested` sees; 0 or less means `current`.
   *
   * @throws {EtcdError} `futureRevision`, `compacted`.
   */
  readableRevision(requested: number, current: number): number {
    if (requested > current) throw new EtcdError("futureRevision");
    const revision = requested <= 0 ? current : requested;
    if (revision < this.compactRevision) throw new EtcdError("compacted");
    return revision;
  }

  /** Whether the key exists at revision `main`; if so, `index.foundMain` and `index.foundSub` identify its row. */
  exists(key: Uint8Array, main: number): boolean {
    const slot = this.index.find(key);
    return slot >= 0 && this.index.findAt(slot, main);
  }

  /** Starts a commit. When one fails the backend stops the member (`onFatal`), and `whenDurable` is never called. */
  commit(whenDurable?: () => void): void {
    this.rows.commit().then(
      () => whenDurable?.(),
      () => undefined,
    );
  }

  addIndexReader(revision: number): void {
    this.indexReaders.push(revision);
  }

  removeIndexReader(revision: number): void {
    this.indexReaders.splice(this.indexReaders.indexOf(revision), 1);
    this.onWork?.();
  }
}

function newCounters(): StoreCounters {
  return { ranges: 0, puts: 0, deletes: 0, txns: 0, putBytes: 0, compactedRows: 0, lastCompactionSeconds: 0 };
}

/** The row of a put that is in the index. @throws {CorruptionError} when it is missing. */
export function requireRow(reader: BackendReader, main: number, sub: number, use?: RowUse): Uint8Array {
  return reader.getRow(main, sub, false, use) ?? missingRow(main, sub);
}

function missingRow(main: number, sub: number): never {
  throw new CorruptionError({ path: "bucket key" }, `revision ${main}.${sub} is in the index and has no row`);
}
