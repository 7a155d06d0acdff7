/**
 * Caches the current row of each key. A page cache would spend its memory on old versions and on unused space as well.
 *
 * Rows are stored in *cells*. A segment holds cells of one size, so the garbage collector sees segments, not rows. When the cache is
 * full, the oldest segment is emptied. A replaced row stays for the next thousand writes, because watchers with `prev_kv` read it.
 *
 *     cell:  f64 main | u32 sub | u32 slot | u32 length * 2 + replaced | u32 link | row
 *
 * The row of a revision never changes, and a lookup compares the revision in the cell. A stale address is therefore only a miss.
 */
import { assert, isVerified } from "../base/assert.ts";
import { poison } from "../base/buffer-pool.ts";
import { PagedNumbers } from "../base/paged-numbers.ts";

/** Offsets in a cell. `link` is the address of the key's previous row, or in a free cell the number of the next free one. */
const Field = { main: 0, sub: 8, slot: 12, length: 16, link: 20, row: 24 } as const;
const cellBytesMin = 64;
/** An address is the number of a segment, from 1, followed by this many bits for the number of the cell. */
const cellBits = 12;
const cellMask = (1 << cellBits) - 1;
const segmentBytesMax = cellBytesMin << cellBits;
const segmentsMin = 64;
const cellsPerSegmentMin = 4;
const replacedRowsMax = 1024;
const versionsSearchedMax = 4;
/** Reads evict one segment after missing this many segments of rows, so a list does not replace the whole cache. */
const missesPerEviction = 16;

class Segment {
  readonly number: number;
  readonly memory: ArrayBuffer;
  readonly bytes: Uint8Array;
  readonly fields: DataView;
  cellBytes = 0;
  /** Cells from this number on have no valid header. */
  initialized = 0;
  firstFree = -1;

  constructor(number: number, size: number) {
    this.number = number;
    this.memory = new ArrayBuffer(size);
    this.bytes = new Uint8Array(this.memory);
    this.fields = new DataView(this.memory);
  }

  get isFull(): boolean {
    return this.firstFree < 0 && (this.initialized + 1) * this.cellBytes > this.bytes.length;
  }

  offsetOf(address: number): number {
    return (address & cellMask) * this.cellBytes;
  }

  /** @returns the address of an unused cell. */
  takeCell(): number {
    let cell = this.firstFree;
    if (cell < 0) cell = this.initialized++;
    else this.firstFree = this.fields.getInt32(cell * this.cellBytes + Field.link, true);
    return (this.number << cellBits) | cell;
  }

  verifyFreeCells(): void {
    const field = (cell: number, offset: number): number => this.fields.getInt32(cell * this.cellBytes + offset, true);
    let unlisted = 0;
    for (let cell = 0; cell < this.initialized; cell++) if (field(cell, Field.slot) < 0) unlisted++;
    for (let cell = this.firstFree; cell >= 0 && unlisted >= 0; cell = field(cell, Field.link)) unlisted--;
    assert(unlisted === 0, "row cache: the free list must hold each free cell once");
  }

  freeCell(address: number): void {
    const at = this.offsetOf(address);
    poison(this.bytes, at, at + this.cellBytes);
    this.fields.setInt32(at + Field.slot, -1, true);
    this.fields.setUint32(at + Field.length, 0, true);
    this.fields.setInt32(at + Field.link, this.firstFree, true);
    this.firstFree = address & cellMask;
  }
}

export class RowCache {
  readonly #bytesMax: () => number;
  readonly #segmentBytes: number;
  readonly #segments: Segment[] = [];
  /** The segments that are not full, by the size of their cells. */
  readonly #open = new Map<number, Segment[]>();
  /** By the slot of the key in the index. */
  readonly #addresses = new PagedNumbers(Uint32Array);
  /** A ring of addresses. */
  readonly #replaced = new Uint32Array(replacedRowsMax);
  #nextReplaced = 0;
  #nextEvicted = 0;
  #missedBytes = 0;

  /** @param bytesMax - may decrease. The cache then shrinks as rows are added. */
  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax;
    this.#segmentBytes = Math.min(Math.floor(bytesMax() / segmentsMin), segmentBytesMax);
  }

  get allocatedBytes(): number {
    return this.#segments.length * this.#segmentBytes;
  }

  has(slot: number, main: number, sub: number): boolean {
    return this.#find(slot, main, sub) !== 0;
  }

  /** A view, valid until the cache next changes. */
  get(slot: number, main: number, sub: number): Uint8Array | undefined {
    const address = this.#find(slot, main, sub);
    const segment = this.#segmentOf(address);
    if (segment === undefined) return undefined;
    const at = segment.offsetOf(address);
    return new Uint8Array(segment.memory, at + Field.row, segment.fields.getUint32(at + Field.length, true) >>> 1);
  }

  /** Copies a key's new row. */
  put(slot: number, main: number, sub: number, row: Uint8Array): void {
    this.retire(slot);
    this.#add(slot, main, sub, row, true);
  }

  /** May copy a key's current row after a miss. */
  offer(slot: number, main: number, sub: number, row: Uint8Array): void {
    this.#missedBytes += row.length;
    this.#add(slot, main, sub, row, this.#missedBytes >= missesPerEviction * this.#segmentBytes);
  }

  /** Call when the key's row is no longer current. */
  retire(slot: number): void {
    const address = this.#addresses.get(slot);
    const segment = this.#segmentOf(address);
    if (segment === undefined) return;
    const at = segment.offsetOf(address);
    const length = segment.fields.getUint32(at + Field.length, true);
    if (segment.fields.getInt32(at + Field.slot, true) !== slot || (length & 1) === 1) return;
    this.#freeIfReplaced(this.#replaced[this.#nextReplaced]);
    segment.fields.setUint32(at + Field.length, length | 1, true);
    this.#replaced[this.#nextReplaced] = address;
    this.#nextReplaced = (this.#nextReplaced + 1) % replacedRowsMax;
  }

  clear(): void {
    this.#segments.length = 0;
    this.#open.clear();
  }

  /** @returns the address of the row, or 0. */
  #find(slot: number, main: number, sub: number): number {
    let address = this.#addresses.get(slot);
    for (let left = versionsSearchedMax; left > 0; left--) {
      const segment = this.#segmentOf(address);
      if (segment === undefined) break;
      const { fields } = segment;
      const at = segment.offsetOf(address);
      if (fields.getInt32(at + Field.slot, true) !== slot) break;
      if (fields.getFloat64(at + Field.main, true) === main && fields.getUint32(at + Field.sub, true) === sub)
        return address;
      address = fields.getUint32(at + Field.link, true);
    }
    return 0;
  }

  /** Undefined unless a cell with a valid header is at the address. */
  #segmentOf(address: number): Segment | undefined {
    const number = address >>> cellBits;
    if (number === 0 || number > this.#segments.length) return undefined;
    const segment = this.#segments[number - 1];
    return (address & cellMask) < segment.initialized ? segment : undefined;
  }

  #add(slot: number, main: number, sub: number, row: Uint8Array, mayEvict: boolean): void {
    const cellBytes = cellSizeFor(Field.row + row.length);
    if (cellBytes * cellsPerSegmentMin > this.#segmentBytes) return;
    const open = this.#openSegments(cellBytes);
    const segment = open.length > 0 ? open[open.length - 1] : this.#openSegment(cellBytes, mayEvict);
    if (segment === undefined) return;
    const address = segment.takeCell();
    if (segment.isFull) open.pop();
    const { fields } = segment;
    const at = segment.offsetOf(address);
    fields.setFloat64(at + Field.main, main, true);
    fields.setUint32(at + Field.sub, sub, true);
    fields.setInt32(at + Field.slot, slot, true);
    fields.setUint32(at + Field.length, row.length * 2, true);
    fields.setUint32(at + Field.link, this.#addresses.get(slot), true);
    segment.bytes.set(row, at + Field.row);
    this.#addresses.set(slot, address);
  }

  #freeIfReplaced(address: number): void {
    const segment = this.#segmentOf(address);
    if (segment === undefined || (segment.fields.getUint32(segment.offsetOf(address) + Field.length, true) & 1) === 0)
      return;
    if (segment.isFull) this.#openSegments(segment.cellBytes).push(segment);
    segment.freeCell(address);
  }

  #openSegments(cellBytes: number): Segment[] {
    let open = this.#open.get(cellBytes);
    if (open === undefined) this.#open.set(cellBytes, (open = []));
    return open;
  }

  #openSegment(cellBytes: number, mayEvict: boolean): Segment | undefined {
    const segments = this.#segments;
    const countMax = Math.floor(this.#bytesMax() / this.#segmentBytes);
    while (segments.length > Math.max(countMax, 0)) this.#empty(segments.pop()!);
    let segment: Segment;
    if (segments.length < countMax) {
      segment = new Segment(segments.length + 1, this.#segmentBytes);
      segments.push(segment);
    } else {
      if (!mayEvict || segments.length === 0) return undefined;
      segment = segments[this.#nextEvicted++ % segments.length];
      this.#empty(segment);
    }
    this.#missedBytes = 0;
    segment.cellBytes = cellBytes;
    this.#openSegments(cellBytes).push(segment);
    return segment;
  }

  #empty(segment: Segment): void {
    const open = this.#openSegments(segment.cellBytes);
    if (isVerified("assert")) {
      assert(
        open.includes(segment) !== segment.isFull,
        "row cache: a segment must be open exactly if it has a free cell",
      );
      segment.verifyFreeCells();
    }
    if (!segment.isFull) open.splice(open.indexOf(segment), 1);
    poison(segment.bytes);
    segment.initialized = 0;
    segment.firstFree = -1;
  }
}

/** There are four sizes between two powers of two, so a cell wastes at most a fifth. */
function cellSizeFor(bytes: number): number {
  if (bytes <= cellBytesMin) return cellBytesMin;
  const step = 1 << (29 - Math.clz32(bytes - 1));
  return (bytes + step - 1) & -step;
}
