/** What the parts of the store share. One instance a store; nobody outside src/mvcc sees it. */
import { WorkMeter } from "../base/steps.ts";
import { CorruptionError } from "../base/corruption.ts";
import type { FailpointSlots } from "../base/failpoints.ts";
import { EtcdError } from "../wire/errors.ts";
import type { Change } from "./change.ts";
import type { KeyIndex } from "./index/key-index.ts";
import { KeyRanges } from "./index/key-ranges.ts";
import type { LeaseBook } from "./lease-book.ts";
import type { RowStore } from "./row-store.ts";
import { PairEncoder, PairReader } from "./stored-pair.ts";
import type { BackendReader, RowUse } from "../storage/backend/bucket.ts";

/** Plain numbers that only grow (unless named otherwise), for metrics. */
export interface StoreCounters {
  /** Reads of a range, compares and previous pairs included, as etcd counts them. */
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

/** Who reads as slowly as a client takes it: no compaction waits for it. */
export interface SlowReader {
  /** What it reads at. */
  readonly readRevision: number;
  /** Holds the rows of now fast, as some may go. Idempotent. */
  pin(): void;
  /**
   * Looks up one more step of keys in advance; true when it needs the index no more. It is no longer among the readers then.
   */
  leaveIndex(): boolean;
}

export interface CoreParts {
  readonly rows: RowStore;
  readonly index: KeyIndex;
  readonly leases: LeaseBook;
  readonly failpoints: FailpointSlots;
  readonly meter?: WorkMeter;
  /** Those of the core before. */
  readonly counters?: StoreCounters;
}

export class Core {
  readonly rows: RowStore;
  readonly index: KeyIndex;
  readonly ranges: KeyRanges;
  /** Of those who still read it when another core has taken its place: {@link noLeases}. */
  leases: LeaseBook;
  readonly failpoints: FailpointSlots;
  readonly meter: WorkMeter;
  currentRevision = 1;
  compactRevision = -1;
  onCommit: ((main: number, changes: readonly Change[] | undefined) => void) | undefined = undefined;
  onWork: (() => void) | undefined = undefined;
  onCompacted: ((revision: number) => void) | undefined = undefined;
  readonly counters: StoreCounters;
  /** Revisions that sliced readers of the index (cursors, hashes) still need: no compaction above starts meanwhile. */
  readonly indexReaders: number[] = [];
  readonly slowReaders = new Set<SlowReader>();
  /** Another database is about to take the place of this one: who begins to read now pins its rows. */
  isLeaving = false;
  /** Scratch of synchronous code; never held over a call that may use it. */
  readonly pairs = new PairEncoder();
  /** For pairs that are answered and not kept. */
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

/** The row of a put that the index knows. @throws {CorruptionError} when it is missing. */
export function requireRow(reader: BackendReader, main: number, sub: number, use?: RowUse): Uint8Array {
  return reader.getRow(main, sub, false, use) ?? missingRow(main, sub);
}

function missingRow(main: number, sub: number): never {
  throw new CorruptionError({ path: "bucket key" }, `revision ${main}.${sub} is in the index and has no row`);
}
