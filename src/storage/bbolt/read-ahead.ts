/**
 * Read-ahead for long scans. It reads large chunks of the file and bypasses the page cache, so that a full scan neither
 * pays a system call per page nor evicts hot pages. Chunks grow while the scan is sequential and shrink when it jumps.
 *
 * A transient scan, whose reader retains no view, reuses the memory of the oldest chunk, so a scan of gigabytes creates
 * no garbage. Branch pages, which a cursor retains while it visits their leaves, never come from that memory.
 */
import { bufferPool } from "../../base/buffer-pool.ts";
import { attempt, mustNotBlock } from "../../base/waits.ts";
import type { ScanSource } from "./cursor.ts";
import { elementSize, PageFlag, pageHeaderSize } from "./format.ts";
import { Page, findPageCorruption } from "./page.ts";
import { type RunLengths, shortRunPages } from "./run-lengths.ts";
import type { ReadWait, StagedFile } from "./staged-file.ts";

const chunkBytesMin = 16 << 10;
const chunkBytesMax = 1 << 20;
/** A chunk of staged bytes saves no system call, and is wasted if the scan jumps. */
const stagedChunkBytesMax = 64 << 10;
/** A longer run is read separately. */
const runBytesMax = 16 << 20;
/** Retained chunks: for the scan itself, for the branches on its path, and for interleaved runs. */
const chunksMax = 4;
const branchesMax = 32;

interface Chunk {
  readonly first: number;
  readonly count: number;
  readonly bytes: Uint8Array;
  readonly words: Uint32Array;
  /** Validated pages by position, for a reader that requests them again. */
  readonly pages: (Page | undefined)[];
}

export interface ReadAheadOptions {
  readonly file: StagedFile;
  readonly runs: RunLengths;
  readonly pageSize: number;
  /** Pages from here on are not part of the snapshot. */
  readonly highWater: number;
  /** A page from the cache, or undefined. */
  cached(id: number): Page | undefined;
  /** Reads one page the ordinary way, with full error reporting. */
  load(id: number): Page;
  readonly isTransient: boolean;
}

export class ReadAhead implements ScanSource {
  readonly #options: ReadAheadOptions;
  readonly #chunks: Chunk[] = [];
  /** Each slice of a scan descends from the root again, and may bypass the page cache. */
  readonly #branches = new Map<number, Page>();
  #chunkBytes = chunkBytesMin;
  /** Length of the last requested run. */
  #runPages = 1;

  constructor(options: ReadAheadOptions) {
    this.#options = options;
  }

  page(id: number): Page {
    const cached = this.#options.cached(id) ?? this.#branches.get(id);
    if (cached !== undefined) return cached;
    const { highWater } = this.#options;
    if (id < 2 || id >= highWater) return this.#options.load(id);
    const chunk = this.#chunkOf(id) ?? this.#readRun(id);
    const position = id - chunk.first;
    return (chunk.pages[position] ??= this.#pageIn(chunk, id)) ?? this.#load(id);
  }

  #load(id: number): Page {
    const page = this.#options.load(id);
    if (page.isLeaf) return page;
    if (this.#branches.size === branchesMax) this.#branches.clear();
    this.#branches.set(id, page);
    return page;
  }

  close(): void {
    const chunks = this.#chunks.splice(0);
    if (!this.#options.isTransient) return;
    for (const { bytes } of chunks) bufferPool.release(bytes);
  }

  /** Large rows occupy runs of similar length, so read as many pages as the previous run had in one call. */
  #readRun(id: number): Chunk {
    const known = Math.min(this.#options.runs.get(id), this.#options.highWater - id);
    const chunk = this.#readChunk(id, known, Math.max(known, this.#runPages));
    const run = chunk.count === 0 ? 1 : this.#runAt(chunk, 0);
    const isValid = id + run <= this.#options.highWater && run * this.#options.pageSize <= runBytesMax;
    this.#runPages = isValid ? run : 1;
    this.#options.runs.set(id, this.#runPages);
    return this.#runPages <= chunk.count ? chunk : this.#readChunk(id, this.#runPages, this.#runPages);
  }

  #chunkOf(id: number): Chunk | undefined {
    for (const chunk of this.#chunks) {
      const index = id - chunk.first;
      // A run that extends past the chunk is read with the next chunk.
      if (index >= 0 && index < chunk.count)
        return index + this.#runAt(chunk, index) <= chunk.count ? chunk : undefined;
    }
    return undefined;
  }

  /** Length of the run that begins at `index`, according to its header. */
  #runAt({ words }: Chunk, index: number): number {
    return words[((index * this.#options.pageSize) >>> 2) + 3] + 1;
  }

  #readChunk(id: number, countMin: number, countWanted: number): Chunk {
    const { file, pageSize, highWater } = this.#options;
    const last = this.#chunks[0];
    const near = last !== undefined && id >= last.first && id < last.first + last.count * 3;
    const chunkBytes = near
      ? Math.min(this.#chunkBytes * 2, mustNotBlock() ? stagedChunkBytesMax : chunkBytesMax)
      : Math.max(this.#chunkBytes >>> 1, chunkBytesMin);
    const countMax = Math.min(Math.max(Math.floor(chunkBytes / pageSize), countWanted), highWater - id);
    const count = Math.floor(file.readable(id * pageSize, countMin * pageSize, countMax * pageSize) / pageSize);
    this.#chunkBytes = chunkBytes;
    const oldest = this.#chunks.length === chunksMax ? this.#chunks.pop() : undefined;
    const bytes = this.#memory(count * pageSize, oldest);
    const read = file.readSync(bytes.subarray(0, count * pageSize), id * pageSize);
    const words = bytes === oldest?.bytes ? oldest.words : new Uint32Array(bytes.buffer);
    const chunk: Chunk = { first: id, count: Math.floor(read / pageSize), bytes, words, pages: [] };
    this.#chunks.unshift(chunk);
    return chunk;
  }

  /**
   * A buffer of at least `size` bytes. A transient scan reuses the oldest chunk's, because no view of it is retained.
   */
  #memory(size: number, oldest: Chunk | undefined): Uint8Array {
    if (!this.#options.isTransient) return new Uint8Array(size);
    if (oldest !== undefined && oldest.bytes.length >= size) return oldest.bytes;
    if (oldest !== undefined) bufferPool.release(oldest.bytes);
    return bufferPool.take(size);
  }

  /** Undefined if the page is incomplete in the chunk or invalid; `load` then reads it and reports the error. */
  #pageIn(chunk: Chunk, id: number): Page | undefined {
    const { pageSize, isTransient } = this.#options;
    const index = id - chunk.first;
    if (index >= chunk.count) return undefined;
    const start = index * pageSize;
    const word = start >>> 2;
    if (chunk.words[word] !== id >>> 0) return undefined;
    if (isTransient && (chunk.words[word + 2] & 0xffff) !== PageFlag.leaf) return undefined;
    const run = this.#runAt(chunk, index);
    if (index + run > chunk.count) return undefined;
    const size = run * pageSize;
    if (findPageCorruption(chunk.bytes, chunk.words, start, size) !== undefined) return undefined;
    return new Page(id, chunk.bytes.subarray(start, start + size));
  }
}

/** A long leaf rarely has more rows. */
const keysAheadMax = 15;
const tableBytes = new Uint8Array(pageHeaderSize + keysAheadMax * elementSize);
const tableWords = new Uint32Array(tableBytes.buffer);

/**
 * Prefetches the keys and small values of the run at `position`, if it is a long leaf whose first page is staged.
 *
 * @returns whether `wait` accepts more reads.
 */
export function readKeysAhead(wait: ReadWait, position: number, pageSize: number): boolean {
  const { file } = wait;
  if (!file.has(position) || attempt(() => file.readSync(tableBytes, position)) !== tableBytes.length) return true;
  if (tableWords[3] < shortRunPages || (tableWords[2] & 0xffff) !== PageFlag.leaf) return true;
  for (let index = 0; index < Math.min(tableWords[2] >>> 16, keysAheadMax); index++) {
    const element = pageHeaderSize + index * elementSize;
    const word = element >>> 2;
    const length = Math.min(tableWords[word + 2] + tableWords[word + 3], pageSize);
    if (!wait.readAhead(position + element + tableWords[word + 1], length)) return false;
  }
  return true;
}
