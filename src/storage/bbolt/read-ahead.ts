/**
 * Reads for long scans: large pieces of the file, bypassing the page cache, so that a full scan neither pays a system
 * call per page nor evicts hot pages. Pieces grow while the scan proves sequential and shrink when it jumps.
 *
 * A transient scan, whose reader keeps no view, reads into the memory of the oldest piece: a scan of gigabytes then
 * costs no garbage. Branch pages, which a cursor holds on to while it goes through their leaves, never come from such
 * memory.
 */
import type { ScanSource } from "./cursor.ts";
import { PageFlag } from "./format.ts";
import { Page, pageFault } from "./page.ts";
import type { StagedFile } from "./staged-file.ts";

const pieceBytesMin = 16 << 10;
const pieceBytesMax = 1 << 20;
/** A longer run is read separately. */
const runBytesMax = 16 << 20;
/** Pieces kept: the scan itself, branches on the way, and runs that cross each other. */
const piecesKept = 4;
/** Buffers of closed transient scans, kept for reuse, because a sliced scan is reopened many times. */
const spares: Uint8Array[] = [];

interface Piece {
  readonly first: number;
  readonly count: number;
  readonly bytes: Uint8Array;
  readonly words: Uint32Array;
  /** Validated pages by position, for a reader that requests them again. */
  readonly pages: (Page | undefined)[];
}

export interface ReadAheadOptions {
  readonly file: StagedFile;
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
  readonly #pieces: Piece[] = [];
  #pieceBytes = pieceBytesMin;
  /** Length of the last requested run. */
  #runPages = 1;

  constructor(options: ReadAheadOptions) {
    this.#options = options;
  }

  page(id: number): Page {
    const cached = this.#options.cached(id);
    if (cached !== undefined) return cached;
    const { highWater } = this.#options;
    if (id < 2 || id >= highWater) return this.#options.load(id);
    const piece = this.#pieceOf(id) ?? this.#readRun(id);
    const place = id - piece.first;
    return (piece.pages[place] ??= this.#pageIn(piece, id)) ?? this.#options.load(id);
  }

  close(): void {
    const pieces = this.#pieces.splice(0);
    if (!this.#options.isTransient) return;
    for (const { bytes } of pieces) if (spares.length < piecesKept && bytes.length <= pieceBytesMax) spares.push(bytes);
  }

  /** Large rows occupy runs of similar length, so read as many pages as the previous run had in one call. */
  #readRun(id: number): Piece {
    const piece = this.#readPiece(id, 1, this.#runPages);
    const run = piece.count === 0 ? 1 : this.#runAt(piece, 0);
    const isSound = id + run <= this.#options.highWater && run * this.#options.pageSize <= runBytesMax;
    this.#runPages = isSound ? run : 1;
    return this.#runPages <= piece.count ? piece : this.#readPiece(id, this.#runPages, this.#runPages);
  }

  #pieceOf(id: number): Piece | undefined {
    for (const piece of this.#pieces) {
      const index = id - piece.first;
      // A run that extends past the piece is read with the next piece.
      if (index >= 0 && index < piece.count)
        return index + this.#runAt(piece, index) <= piece.count ? piece : undefined;
    }
    return undefined;
  }

  /** Length of the run that begins at `index`, according to its header. */
  #runAt({ words }: Piece, index: number): number {
    return words[((index * this.#options.pageSize) >>> 2) + 3] + 1;
  }

  #readPiece(id: number, countMin: number, countWanted: number): Piece {
    const { file, pageSize, highWater } = this.#options;
    const last = this.#pieces[0];
    const near = last !== undefined && id >= last.first && id < last.first + last.count * 3;
    const pieceBytes = near
      ? Math.min(this.#pieceBytes * 2, pieceBytesMax)
      : Math.max(this.#pieceBytes >>> 1, pieceBytesMin);
    const countMax = Math.min(Math.max(Math.floor(pieceBytes / pageSize), countWanted), highWater - id);
    const count = Math.floor(file.readable(id * pageSize, countMin * pageSize, countMax * pageSize) / pageSize);
    this.#pieceBytes = pieceBytes;
    const oldest = this.#pieces.length === piecesKept ? this.#pieces.pop() : undefined;
    const bytes = this.#memory(count * pageSize, oldest);
    const read = file.readSync(bytes.subarray(0, count * pageSize), id * pageSize);
    const words = bytes === oldest?.bytes ? oldest.words : new Uint32Array(bytes.buffer);
    const piece: Piece = { first: id, count: Math.floor(read / pageSize), bytes, words, pages: [] };
    this.#pieces.unshift(piece);
    return piece;
  }

  /**
   * A buffer of at least `size` bytes. A transient scan reuses the oldest piece's, because no view of it is retained.
   */
  #memory(size: number, oldest: Piece | undefined): Uint8Array {
    if (!this.#options.isTransient) return new Uint8Array(size);
    if (oldest !== undefined && oldest.bytes.length >= size) return oldest.bytes;
    const spare = spares.findIndex((bytes) => bytes.length >= size);
    return spare < 0 ? new Uint8Array(size) : spares.splice(spare, 1)[0];
  }

  /** Undefined if the page is incomplete in the piece or invalid; `load` then reads it and reports the error. */
  #pageIn(piece: Piece, id: number): Page | undefined {
    const { pageSize, isTransient } = this.#options;
    const index = id - piece.first;
    if (index >= piece.count) return undefined;
    const start = index * pageSize;
    const word = start >>> 2;
    if (piece.words[word] !== id >>> 0) return undefined;
    if (isTransient && (piece.words[word + 2] & 0xffff) !== PageFlag.leaf) return undefined;
    const run = this.#runAt(piece, index);
    if (index + run > piece.count) return undefined;
    const size = run * pageSize;
    if (pageFault(piece.bytes, piece.words, start, size) !== undefined) return undefined;
    return new Page(id, piece.bytes.subarray(start, start + size));
  }
}
