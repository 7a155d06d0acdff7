/** History that stays readable while watchers read it over many event-loop iterations, even if it is compacted meanwhile. */
import { Arena } from "../base/arena.ts";
import type { Wait, Waits } from "../base/waits.ts";
import type { PinnedView } from "../storage/backend/bucket.ts";
import { EtcdError } from "../wire/errors.ts";
import type { Change, Revision } from "./change.ts";
import { type Core, requireRow, type SlowReader } from "./core.ts";
import { type ChangeChunk, readChanges } from "./history.ts";
import { lengthOfRow } from "./stored-pair.ts";

const revisionsPerPage = 1024;

/** Delays the physical part of a compaction, so the holder must never wait for a client. */
export class HistoryHold {
  readonly #core: Core;
  /** The compact revision when the hold began. */
  readonly #floor: number;
  /** Memory of the changes that were read last. */
  readonly #arena = new Arena();
  #heldRevision: number;
  #isReleased = false;

  /** @throws {EtcdError} `compacted`. */
  constructor(core: Core, from: number, floor: number = core.compactRevision) {
    if (from < floor) throw new EtcdError("compacted");
    this.#core = core;
    this.#floor = floor;
    this.#heldRevision = Math.max(from - 1, this.#floor);
    core.addIndexReader(this.#heldRevision);
  }

  /** Whether it holds all revisions that `other` does. */
  covers(other: HistoryHold): boolean {
    return this.#heldRevision <= other.#heldRevision;
  }

  /** Another hold on the same revisions, even if they were compacted meanwhile. The caller must release it. */
  fork(): HistoryHold {
    return new HistoryHold(this.#core, this.#heldRevision + 1, this.#floor);
  }

  /** The first changes from `from` on and before revision `end`. They are valid until the next call, or the release. */
  read(from: Revision, end: number): Waits<ChangeChunk> {
    this.#arena.release();
    return readChanges(this.#core, () => this.#core.rows, { from, to: { main: end, sub: 0 } }, this.#arena);
  }

  /** The pair that `change` replaced, as a view that is valid until the next row is read. */
  previous(change: Change): Uint8Array | undefined {
    const { index, rows } = this.#core;
    const slot = change.main <= this.#floor ? -1 : findPrevious(this.#core, change);
    return slot < 0 ? undefined : this.#core.row(rows, slot, index.foundMain, index.foundSub, "last");
  }

  /** Prefetches the row for {@link previous}. @returns whether `wait` accepts more reads. */
  readPreviousAhead(wait: Wait, change: Change): boolean {
    const { index, rows } = this.#core;
    const slot = change.main <= this.#floor ? -1 : findPrevious(this.#core, change);
    return slot < 0 || this.#core.readAhead(rows, wait, slot, index.foundMain, index.foundSub);
  }

  /** The caller must release the result. */
  retainRevision(main: number): RetainedRevision {
    return new RetainedRevision(this.#core, main, main <= this.#floor);
  }

  /** Releases the revisions before `from`. */
  advance(from: number): void {
    const before = this.#heldRevision;
    this.#heldRevision = Math.max(from - 1, before);
    this.#core.addIndexReader(this.#heldRevision);
    this.#core.removeIndexReader(before);
  }

  /** Idempotent. */
  release(): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#arena.release();
    this.#core.removeIndexReader(this.#heldRevision);
  }
}

/**
 * One revision, read at the pace of its clients. Compaction and snapshot installation do not wait for it; it pins its
 * rows instead.
 */
export class RetainedRevision implements SlowReader {
  readonly main: number;
  readonly #core: Core;
  readonly #isCompactRevision: boolean;
  /** Main and sub of each previous pair, by the sub of the change; main 0 means none. */
  readonly #previousRevisions = new Map<number, Float64Array>();
  #view: PinnedView | undefined;
  #references = 1;

  constructor(core: Core, main: number, isCompactRevision: boolean) {
    this.main = main;
    this.#core = core;
    this.#isCompactRevision = isCompactRevision;
    core.slowReaders.add(this);
    // A compaction in progress may still delete rows of the compact revision.
    if (core.isBeingReplaced || isCompactRevision) this.pin();
  }

  get readRevision(): number {
    return this.main - 1;
  }

  /** While true, the database cannot reuse freed pages. */
  get isPinned(): boolean {
    return this.#view !== undefined;
  }

  /** The first changes with a sub in `[from, end)`; without `end`, up to the end of the revision. */
  read(from: number, end?: number): Waits<ChangeChunk> {
    const { main } = this;
    const to = end === undefined ? { main: main + 1, sub: 0 } : { main, sub: end };
    return readChanges(this.#core, () => this.#view ?? this.#core.rows, { from: { main, sub: from }, to });
  }

  /** Looks up the pair that `change` replaced, for {@link previous}. Requires the {@link HistoryHold}. @returns its size. */
  notePrevious(change: Change): number | undefined {
    const { index } = this.#core;
    const slot = this.#isCompactRevision ? -1 : findPrevious(this.#core, change);
    if (slot < 0) return undefined;
    const number = Math.floor(change.sub / revisionsPerPage);
    let page = this.#previousRevisions.get(number);
    if (page === undefined) this.#previousRevisions.set(number, (page = new Float64Array(2 * revisionsPerPage)));
    const offset = 2 * (change.sub % revisionsPerPage);
    page[offset] = index.foundMain;
    page[offset + 1] = index.foundSub;
    return lengthOfRow(index.rowBytesAt(slot, page[offset]));
  }

  /** A view, valid until the next row is read. */
  previous({ sub }: Change): Uint8Array | undefined {
    const revision = this.#previousRevision(sub);
    return revision && requireRow(this.#view ?? this.#core.rows, revision.main, revision.sub, "transient");
  }

  /** Prefetches the row for {@link previous}. @returns whether `wait` accepts more reads. */
  readPreviousAhead(wait: Wait, { sub }: Change): boolean {
    const revision = this.#previousRevision(sub);
    return revision === undefined || (this.#view ?? this.#core.rows).readAhead(wait, revision.main, revision.sub);
  }

  #previousRevision(sub: number): Revision | undefined {
    const page = this.#previousRevisions.get(Math.floor(sub / revisionsPerPage));
    const offset = 2 * (sub % revisionsPerPage);
    return page === undefined || page[offset] === 0 ? undefined : { main: page[offset], sub: page[offset + 1] };
  }

  pin(): void {
    this.#view ??= this.#core.rows.pin();
  }

  detachFromIndex(): boolean {
    this.pin();
    this.#core.slowReaders.delete(this);
    return true;
  }

  retain(): void {
    this.#references++;
  }

  release(): void {
    if (--this.#references > 0) return;
    this.#core.slowReaders.delete(this);
    this.#view?.release();
  }
}

/** Leaves the revision of the previous pair in `index.foundMain` and `index.foundSub`. @returns its slot, or -1. */
function findPrevious({ index }: Core, { key, main, isCreate }: Change): number {
  const slot = isCreate ? -1 : index.find(key);
  return slot >= 0 && index.findAt(slot, main - 1) ? slot : -1;
}
