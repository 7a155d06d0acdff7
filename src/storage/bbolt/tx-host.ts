/**
 * The database operations that a transaction uses. A separate interface, so that db.ts and tx.ts do not import each
 * other.
 */
import type { Arena } from "../../base/arena.ts";
import type { DiskFile } from "../../platform/disk.ts";
import type { ScanSource } from "./cursor.ts";
import type { Meta } from "./format.ts";
import type { Freelist } from "./freelist.ts";
import type { PageCache } from "./page-cache.ts";
import type { Page } from "./page.ts";
import type { RunLengths } from "./run-lengths.ts";
import type { StagedFile } from "./staged-file.ts";

/** The calls that an open database makes on its file. */
export type BoltFile = Pick<
  DiskFile,
  "path" | "read" | "readSync" | "writeMany" | "truncateAsync" | "datasync" | "sync" | "close" | "closeAsync"
>;

export interface TxHost {
  /** For writes, which must be reported to {@link reads}. */
  readonly file: BoltFile;
  readonly reads: StagedFile;
  readonly runs: RunLengths;
  /** The newest committed state. */
  readonly meta: Meta;
  readonly freelist: Freelist;
  readonly cache: PageCache;
  /** The free list is written with every commit (etcd on Linux does not). */
  readonly storesFreelist: boolean;
  readonly syncs: boolean;
  /**
   * A validated page below `highWater`.
   *
   * @param firstPage - the first page of the run, if it was already read.
   * @throws {CorruptionError}
   */
  page(id: number, highWater: number, firstPage?: Uint8Array): Page;
  /** Like {@link page}, but reads into `arena` and bypasses the page cache. */
  loadInto(arena: Arena, id: number, highWater: number): Page;
  /** @param isTransient - returned leaves are valid only until a few more are requested. */
  readAhead(highWater: number, isTransient: boolean): ScanSource;
  /** Equivalents of the two readers above that neither read nor fill the page cache. */
  readonly uncached: Pick<TxHost, "page" | "readAhead">;
  /** Pages in the stored free list's run. @throws {CorruptionError} */
  freelistRun(id: number): number;
  growFile(highWater: number): Promise<void>;
  /** Truncates part of the file beyond the high water mark. */
  truncateFile(highWater: number): Promise<void>;
  corrupt(what: string, page?: number): never;
  committed(meta: Meta): void;
  rolledBack(): void;
  failed(error: unknown): void;
  readerClosed(txid: number): void;
}
