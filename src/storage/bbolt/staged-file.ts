/**
 * Reads of a database file that do not block. Inside an attempt (base/waits.ts), `readSync` copies from *staged* blocks, which an
 * asynchronous read has brought into memory, or else throws a {@link ReadWait} for them.
 *
 *     in flight ──► held by the waits that need it ──► idle ──► recycled, oldest first, when memory is needed
 *
 * A write discards the blocks that it covers, even if in flight, so staged bytes always equal the file's. A reader therefore
 * needs no transaction while it waits, and a hung read keeps no page from being reused.
 */
import { assert, isVerified } from "../../base/assert.ts";
import { bufferPool } from "../../base/buffer-pool.ts";
import { asError } from "../../base/errors.ts";
import { mustNotBlock, suspend, Wait } from "../../base/waits.ts";
import { DiskError, type DiskFile, type ReadUrgency } from "../../platform/disk.ts";

const blockBytes = 4096;
const extentBlocksMax = 256;
/** Read-ahead includes a gap of up to this many blocks, because that is cheaper than another read. */
const gapBlocksMax = 4;
/** A wait accepts read-ahead until it has this many blocks. */
const aheadBlocksMax = 240;
/** Maximum concurrent reads of needed blocks. Further waits queue without taking memory. */
const neededReadsMax = 256;
/** A list with less read-ahead takes no turn, so a get or a short list never queues behind long lists. */
const turnBlocksMin = 16;

/** Consecutive blocks that are read with one call. */
interface Extent {
  readonly first: number;
  readonly count: number;
  /** Never exposed to callers, so it can be recycled. */
  readonly bytes: Uint8Array;
  /** Bytes read; short only at the end of the file. */
  length: number;
  /** Undefined once the read has ended. */
  waiting: ReadWait[] | undefined;
  holders: number;
  readonly isAhead: boolean;
}

export class StagedFile {
  /** The read-ahead of a scan, which gets at most one wait per event loop iteration. */
  readonly scanBlocks: number;
  readonly #file: Pick<DiskFile, "path" | "read" | "readSync">;
  readonly #bytesMax: number;
  readonly #onRead: (() => void) | undefined;
  readonly #blocks = new Map<number, Extent>();
  readonly #idle = new Set<Extent>();
  readonly #queued = new Set<ReadWait>();
  /** Extents in flight that have outlasted a turn. */
  readonly #overdue = new Set<Extent>();
  /** Memory of all extents, and of the idle extents. */
  #bytes = 0;
  #idleBytes = 0;
  #extentCount = 0;
  #neededReads = 0;
  #isClosed = false;
  #failed: { readonly position: number; readonly length: number } | undefined;

  /** @param bytesMax - limits idle blocks and read-ahead. Blocks that a reader needs are always admitted. */
  constructor(file: Pick<DiskFile, "path" | "read" | "readSync">, bytesMax: number, onRead?: () => void) {
    this.#onRead = onRead;
    this.#file = file;
    this.#bytesMax = bytesMax;
    this.scanBlocks = aheadBlocksMax * Math.max(Math.floor(bytesMax / (8 << 20)), 1);
  }

  /** Memory that waits hold or reads are filling. */
  get busyBytes(): number {
    return this.#bytes - this.#idleBytes;
  }

  /** Like `DiskFile.readSync`. @throws {ReadWait} before it changes `target`. */
  readSync(target: Uint8Array, position: number): number {
    if (!mustNotBlock() || this.#isClosed) return this.#file.readSync(target, position);
    this.readable(position, target.length, target.length);
    let count = 0;
    while (count < target.length) {
      const { first, bytes, length } = this.#blocks.get(blockAt(position + count))!;
      const offset = position + count - first * blockBytes;
      if (offset >= length) break;
      // A later block of this extent may have been overwritten and staged again.
      const end = Math.min(
        length,
        offset + target.length - count,
        this.#currentEnd(first, offset, target.length - count),
      );
      target.set(offset === 0 && end === bytes.length ? bytes : bytes.subarray(offset, end), count);
      count += end - offset;
      if (end === length && length % blockBytes !== 0) break;
    }
    return count;
  }

  /** How many bytes from `position` on can be read now, up to `lengthMax`. @throws {ReadWait} if fewer than `lengthMin`. */
  readable(position: number, lengthMin: number, lengthMax: number): number {
    if (!mustNotBlock() || this.#isClosed) return lengthMax;
    let block = blockAt(position);
    while (block * blockBytes < position + lengthMax && this.#isStaged(block)) block++;
    const length = Math.min(Math.max(block * blockBytes - position, 0), lengthMax);
    return length >= lengthMin ? length : suspend(new ReadWait(this, position, lengthMin));
  }

  /** Whether the byte at `position` is in memory. */
  has(position: number): boolean {
    return this.#isStaged(blockAt(position));
  }

  /** Call when a write has completed. */
  discard(position: number, length: number): void {
    if (this.#blocks.size === 0) return;
    for (let block = blockAt(position); block * blockBytes < position + length; block++) this.#blocks.delete(block);
  }

  /** Makes later reads go to the file again. */
  discardIdle(): void {
    for (const extent of this.#idle) this.#recycle(extent);
    if (isVerified("assert")) this.#verifyAccounts();
  }

  /**
   * Repeats the first needed read that has failed, and forgets it if it succeeds now.
   *
   * @returns whether it has failed again.
   */
  async repeatFailedRead(): Promise<boolean> {
    if (this.#failed === undefined || this.#isClosed) return false;
    try {
      await this.#file.read(new Uint8Array(this.#failed.length), this.#failed.position);
    } catch (error) {
      if (!(error instanceof DiskError)) throw error;
      return !this.#isClosed;
    }
    this.#failed = undefined;
    return false;
  }

  /** Pending waits end without an error: their readers continue in the file that has replaced this one. */
  close(): void {
    this.#isClosed = true;
    this.discardIdle();
    this.#startQueued();
  }

  // --- for ReadWait ---

  start(wait: ReadWait): void {
    if (this.#neededReads >= neededReadsMax) this.#queued.add(wait);
    else this.#read(wait);
  }

  get isContended(): boolean {
    return this.busyBytes > this.#bytesMax / 8;
  }

  /** While a read may be hung, lists wait only for the blocks that they need now, and not for each other. */
  turnFraction(blocks: number): number {
    const needsTurn = blocks >= turnBlocksMin && this.#overdue.size === 0 && !this.#isClosed;
    return needsTurn ? Math.min((blocks * blockBytes) / this.#bytesMax, 1) : 0;
  }

  expire(wait: ReadWait): void {
    for (const [at, extent] of wait.extents.entries()) {
      if (extent.waiting === undefined) continue;
      this.#overdue.add(extent);
      if (at < wait.neededExtents) continue;
      extent.waiting.splice(extent.waiting.indexOf(wait), 1);
      if (--wait.pending === 0) wait.end(undefined);
    }
  }

  release(wait: ReadWait): void {
    this.#queued.delete(wait);
    for (const extent of wait.extents.splice(0)) {
      if (--extent.holders === 0 && extent.waiting === undefined) this.#becomeIdle(extent);
    }
    this.#trim(0);
    if (isVerified("assert")) this.#verifyAccounts();
  }

  #verifyAccounts(): void {
    assert(this.#idle.size > 0 || this.#idleBytes === 0, "staged file: idle bytes without an idle extent");
    if (this.#extentCount > this.#idle.size) return;
    assert(this.busyBytes === 0 && this.#neededReads === 0, "staged file: busy bytes or reads without a busy extent");
    assert(this.#extentCount > 0 || this.#blocks.size === 0, "staged file: blocks without an extent");
  }

  #isStaged(block: number): boolean {
    const extent = this.#blocks.get(block);
    return extent !== undefined && extent.waiting === undefined;
  }

  /**
   * Where the extent that starts at block `first` stops being current for a read of `length` bytes at `offset`. Both
   * offsets are relative to the extent; its later blocks may have been discarded or staged again.
   */
  #currentEnd(first: number, offset: number, length: number): number {
    const start = blockAt(offset);
    if ((start + 1) * blockBytes >= offset + length) return (start + 1) * blockBytes;
    const extent = this.#blocks.get(first + start);
    let end = start + 1;
    while (end * blockBytes < offset + length && this.#blocks.get(first + end) === extent) end++;
    return end * blockBytes;
  }

  #read(wait: ReadWait): void {
    if (wait.awaitsAll) wait.mergeRanges();
    const { ranges } = wait;
    for (let at = 0; at < ranges.length && !this.#isClosed; at += 2) {
      this.#cover(wait, ranges[at], ranges[at + 1], at === 0);
      if (at === 0) wait.neededExtents = wait.extents.length;
    }
    if (wait.pending === 0) void Promise.resolve().then(() => wait.end(undefined));
  }

  /** Makes the wait hold the blocks `[from, to)`, and reads the missing ones. */
  #cover(wait: ReadWait, from: number, to: number, isNeeded: boolean): void {
    const isUrgent = isNeeded || wait.awaitsAll;
    for (let block = from; block < to;) {
      let extent = this.#usable(block, isUrgent);
      if (extent === undefined) {
        const freeBlocks = isNeeded ? extentBlocksMax : blockAt(this.#bytesMax - this.busyBytes);
        if (freeBlocks <= 0) return;
        const limit = Math.min(to, block + Math.min(extentBlocksMax, freeBlocks));
        let end = block + 1;
        while (end < limit && this.#usable(end, isUrgent) === undefined) end++;
        extent = this.#fetch(block, end - block, isNeeded ? wait : undefined, isUrgent ? "needed" : "ahead");
      }
      if (extent.holders++ === 0 && this.#idle.delete(extent)) this.#idleBytes -= extent.bytes.length;
      wait.extents.push(extent);
      if ((isUrgent || wait.hasTurn) && extent.waiting !== undefined) {
        extent.waiting.push(wait);
        wait.pending++;
      }
      do block++;
      while (block < to && this.#blocks.get(block) === extent);
    }
  }

  /** A block that is needed now is not taken from read-ahead in flight, which may queue behind hung reads or include a hung block. */
  #usable(block: number, isNeeded: boolean): Extent | undefined {
    const extent = this.#blocks.get(block);
    return isNeeded && extent?.isAhead === true && extent.waiting !== undefined ? undefined : extent;
  }

  /**
   * @param owner - the wait that needs all of the blocks, and so receives any error. Other waits retry a failed read
   * themselves.
   */
  #fetch(first: number, count: number, owner: ReadWait | undefined, urgency: ReadUrgency): Extent {
    const extent: Extent = {
      first,
      count,
      bytes: this.#allocate(count),
      length: 0,
      waiting: [],
      holders: 0,
      isAhead: owner === undefined,
    };
    for (let block = first; block < first + count; block++) this.#blocks.set(block, extent);
    if (owner !== undefined) this.#neededReads++;
    const { bytes } = extent;
    const target = bytes.length === count * blockBytes ? bytes : bytes.subarray(0, count * blockBytes);
    this.#file.read(target, first * blockBytes, urgency).then(
      (length) => {
        extent.length = length;
        this.#onRead?.();
        this.#ended(extent, owner, undefined);
      },
      (error: unknown) => {
        if (owner !== undefined) this.#failed ??= { position: first * blockBytes, length: target.length };
        this.#forget(extent);
        this.#ended(extent, owner, this.#isClosed ? undefined : asError(error));
      },
    );
    return extent;
  }

  #ended(extent: Extent, owner: ReadWait | undefined, error: Error | undefined): void {
    const waiting = extent.waiting!;
    extent.waiting = undefined;
    this.#overdue.delete(extent);
    if (extent.holders === 0) this.#becomeIdle(extent);
    if (owner !== undefined) {
      this.#neededReads--;
      this.#startQueued();
    }
    if (error !== undefined) owner?.end(error);
    for (const wait of waiting) if (--wait.pending === 0) wait.end(undefined);
  }

  #startQueued(): void {
    for (const wait of this.#queued) {
      if (this.#neededReads >= neededReadsMax && !this.#isClosed) return;
      this.#queued.delete(wait);
      this.#read(wait);
    }
  }

  #becomeIdle(extent: Extent): void {
    this.#idle.add(extent);
    this.#idleBytes += extent.bytes.length;
  }

  #allocate(count: number): Uint8Array {
    this.#trim(count * blockBytes);
    const bytes = bufferPool.take(count * blockBytes);
    this.#bytes += bytes.length;
    this.#extentCount++;
    return bytes;
  }

  /** Frees an eighth of the memory in one batch, because finding the oldest member of a set is not cheap. */
  #trim(neededBytes: number): void {
    if (this.#bytes + neededBytes <= this.#bytesMax) return;
    for (const extent of this.#idle) {
      if (this.#bytes + neededBytes <= this.#bytesMax * 0.875) return;
      this.#recycle(extent);
    }
  }

  #recycle(extent: Extent): void {
    const { bytes } = extent;
    this.#forget(extent);
    this.#idle.delete(extent);
    this.#idleBytes -= bytes.length;
    this.#bytes -= bytes.length;
    this.#extentCount--;
    bufferPool.release(bytes);
  }

  #forget(extent: Extent): void {
    for (let block = extent.first; block < extent.first + extent.count; block++) {
      if (this.#blocks.get(block) === extent) this.#blocks.delete(block);
    }
  }
}

/** Waits for the bytes that a reader needs. It may also read ahead. */
export class ReadWait extends Wait {
  isDone = false;
  error: Error | undefined;
  readonly file: StagedFile;
  /** Pairs of block numbers, `[from, to)`: the needed range, then the ranges to read ahead. */
  readonly ranges: number[];
  readonly extents: Extent[] = [];
  /** How many of the first extents hold the needed range. */
  neededExtents = 0;
  /** Awaited extents in flight. */
  pending = 0;
  #aheadBlocks = 0;
  #resume: (() => void) | undefined;
  #hasBegun = false;

  constructor(file: StagedFile, position: number, length: number) {
    super();
    this.file = file;
    this.ranges = [blockAt(position), Math.ceil((position + length) / blockBytes)];
  }

  /** Adds bytes to read ahead. Call before {@link begin}. @returns whether more may be added. */
  readAhead(position: number, length: number): boolean {
    const { ranges } = this;
    const [from, to] = [blockAt(position), Math.ceil((position + length) / blockBytes)];
    const last = ranges.length - 1;
    const extendsLast = last > 1 && from >= ranges[last - 1] && from <= ranges[last] + gapBlocksMax;
    this.#aheadBlocks += extendsLast ? Math.max(to - ranges[last], 0) : to - from;
    if (extendsLast) ranges[last] = Math.max(ranges[last], to);
    else ranges.push(from, to);
    return this.#aheadBlocks < (this.awaitsAll ? this.file.scanBlocks : aheadBlocksMax);
  }

  /** Sorts the ranges to read ahead and joins those that are close: the leaves of a scan are rarely in file order. */
  mergeRanges(): void {
    const { ranges } = this;
    const ahead: [number, number][] = [];
    for (let at = 2; at < ranges.length; at += 2) ahead.push([ranges[at], ranges[at + 1]]);
    ranges.length = 2;
    for (const [from, to] of ahead.sort((a, b) => a[0] - b[0])) {
      this.readAhead(from * blockBytes, (to - from) * blockBytes);
    }
  }

  begin(resume: () => void): void {
    if (this.isReleased) return;
    this.#resume = resume;
    if (this.isDone) void Promise.resolve().then(() => this.#notify());
    else if (!this.#hasBegun) this.file.start(this);
    this.#hasBegun = true;
  }

  override isMemoryContended(): boolean {
    return this.file.isContended;
  }

  override turnFraction(): number {
    const isEligible = this.isForList && !this.awaitsAll && !this.#hasBegun && !this.isReleased;
    return isEligible ? this.file.turnFraction(this.#aheadBlocks) : 0;
  }

  override expire(): void {
    if (this.hasTurn) this.file.expire(this);
    this.hasTurn = false;
  }

  end(error: Error | undefined): void {
    if (this.isDone) return;
    this.isDone = true;
    this.error = error;
    this.#notify();
  }

  release(): void {
    this.isReleased = true;
    this.#resume = undefined;
    if (this.#hasBegun) this.file.release(this);
  }

  #notify(): void {
    const resume = this.#resume;
    this.#resume = undefined;
    resume?.();
  }
}

function blockAt(position: number): number {
  return Math.floor(position / blockBytes);
}
