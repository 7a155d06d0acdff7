/**
 * The state that one request reads, kept stable across steps, and the limits on what its response holds in memory.
 * A request that finishes in one step with a small response pins nothing.
 */
import { assert } from "../base/assert.ts";
import type { Steps } from "../base/steps.ts";
import { attempt, reading, readingEach, Wait, withReadAhead } from "../base/waits.ts";
import type { BackendReader, PinnedView, RowUse } from "../storage/backend/bucket.ts";
import { EtcdError } from "../wire/errors.ts";
import { deferredPairBytes } from "../wire/hot/response-parts.ts";
import type { Core } from "./core.ts";
import type { KeyRange, KeyVisitor } from "./index/key-ranges.ts";
import type { RevisionList } from "./index/revision-list.ts";
import { readPostponed, type ReserveMemory } from "./response-memory.ts";
import type { PairReader } from "./stored-pair.ts";

/** Keeps the rows of a response's deferred pairs readable. Reference-counted; the creator has one reference. */
export interface RowPin {
  retain(): void;
  release(): void;
}

/** A response from the store, with the revision at which it was produced. */
export interface StoreResult<Response> {
  /** For the response header. */
  readonly revision: number;
  readonly response: Response;
  /** Set if the response is too large to encode in one step. The caller must release it. */
  readonly pin?: RowPin | undefined;
}

/** Counted for each pair and each operation of a response in addition to its bytes. */
const overheadBytes = 128;
/** A response may list every key twice, or this many pairs if that is more. Each takes 20 bytes until it is sent. */
const deferredPairsMin = 4_000_000;
/** Up to this many keys are selected before memory is reserved, so that a small response is known to be small. */
const unreservedKeysMax = 256;
/** Keys whose rows a scan reads ahead. */
const keysAheadMax = 256;

export class ReadView implements RowPin {
  readonly core: Core;
  /** The store's revisions when the request began. */
  readonly revision: number;
  readonly compactRevision: number;
  /** The request is a Raft entry, so all later entries wait for it. Rows that only its response needs must not delay it. */
  isInApply = false;
  #inlineBytesLeft: number;
  #inlineBytes = 0;
  #ranges = 0;
  #deferredPairs = 0;
  #reserve: ReserveMemory | undefined;
  #pinned: PinnedView | undefined;
  #references = 0;

  /** @param inlineBytes - pairs beyond this size are deferred. Default: what one step can copy. */
  constructor(core: Core, inlineBytes = core.meter.bytesPerStep, reserve?: ReserveMemory) {
    this.#reserve = reserve;
    this.core = core;
    this.revision = core.currentRevision;
    this.compactRevision = core.compactRevision;
    this.#inlineBytesLeft = inlineBytes;
  }

  get rows(): BackendReader {
    return this.#pinned ?? this.core.rows;
  }

  get isOverLimit(): boolean {
    return this.#deferredPairs > Math.max(deferredPairsMin, 2 * this.core.index.slotCount);
  }

  /**
   * Runs a read. If it takes more than one step, later compactions wait for it, and it survives the installation of a
   * snapshot. Writes need neither: no entry or snapshot is applied before they finish.
   */
  *isolate<T>(steps: Steps<T>): Steps<T> {
    const first = steps.next();
    if (first.done === true) return first.value;
    this.retain();
    this.core.addIndexReader(this.compactRevision);
    try {
      yield first.value;
      return yield* steps;
    } finally {
      // If the job is cancelled at its first yield, `yield*` has not started and cannot close `steps`.
      (steps as Steps<T | undefined>).return(undefined);
      this.core.removeIndexReader(this.compactRevision);
      this.release();
    }
  }

  /** Call before selecting keys. The size of many pairs is assumed to be that of the largest response that is not deferred. */
  beforeSelecting(keys: number, pairs: number): void {
    if (keys <= unreservedKeysMax) return;
    this.#requireMemory(keys * deferredPairBytes + (pairs > unreservedKeysMax ? this.core.meter.bytesPerStep : 0));
  }

  /**
   * Accounts for one operation's part of the response.
   *
   * @param bufferBytes - the memory for sending the pairs if they are deferred.
   * @returns whether its pairs may be read into memory.
   */
  admit(pairs: number, bytes: number, bufferBytes = 0): boolean {
    this.#inlineBytesLeft -= bytes + (pairs + 1) * overheadBytes;
    // Deferring a few bytes takes more memory than copying them.
    const isInline = this.#inlineBytesLeft >= 0 || (pairs <= 2 && bytes <= 2 * overheadBytes);
    if (isInline) this.#inlineBytes += bytes;
    else this.#deferredPairs += pairs;
    this.#requireMemory(isInline ? 0 : bufferBytes);
    return isInline;
  }

  #requireMemory(extraBytes: number): void {
    if (this.#reserve?.(this.#inlineBytes + this.#deferredPairs * deferredPairBytes + extraBytes) !== false) return;
    // The repeated read counts them again.
    this.core.counters.ranges -= this.#ranges;
    throw readPostponed;
  }

  countRange(): void {
    this.#ranges++;
    this.core.counters.ranges++;
  }

  /** Defers pairs that were admitted, and all later ones. */
  defer(pairs: number): void {
    this.#inlineBytesLeft = Math.min(this.#inlineBytesLeft, -1);
    this.#deferredPairs += pairs;
  }

  /** Call after the request's last write, so that the pin includes that write. @throws {EtcdError} `responseTooLarge`. */
  result<Response>(revision: number, response: Response): StoreResult<Response> {
    if (this.#inlineBytesLeft >= 0) return { revision, response };
    if (this.isOverLimit) throw new EtcdError("responseTooLarge");
    // The callback references the request, which is no longer charged.
    this.#reserve = undefined;
    this.retain();
    return { revision, response, pin: this };
  }

  retain(): void {
    if (this.#references++ === 0) this.#pinned = this.core.rows.pin();
  }

  release(): void {
    assert(this.#references > 0, "a pin is released once per reference");
    if (--this.#references === 0) this.#pinned?.release();
  }

  /**
   * Visits the positions below `count` in steps. `visit` may read rows, before it changes anything.
   *
   * @param readAhead - see {@link readingEach}.
   */
  *readInSteps(
    count: number,
    visit: (at: number) => void,
    readAhead: (wait: Wait, at: number) => boolean,
  ): Steps<void> {
    const visitInStep = (at: number): boolean => {
      visit(at);
      return !this.core.meter.spend(1 / 4);
    };
    for (let at = 0; (at = yield* readingEach(at, count, visitInStep, readAhead)) < count;) yield;
  }

  /** Like {@link readInSteps}, for a `visit` that reads the row at each position of `list`. */
  readEach(list: Pick<RevisionList, "slot" | "main" | "sub">, count: number, visit: (at: number) => void): Steps<void> {
    return this.readInSteps(count, visit, (wait, at) =>
      this.readAhead(wait, list.slot[at], list.main[at], list.sub[at]),
    );
  }

  readAhead(wait: Wait, slot: number, main: number, sub: number): boolean {
    return this.core.readAhead(this.rows, wait, slot, main, sub);
  }

  /** Prefetches a row, unless it is the key's newest row, for which the index has every field except the value. */
  readOldAhead(wait: Wait, slot: number, main: number, sub: number): boolean {
    return this.core.index.isNewest(slot, main, sub) || this.rows.readAhead(wait, main, sub);
  }

  /**
   * Like `KeyRanges.scan`, for a visitor that may read the key's row before it changes anything.
   *
   * @param reads - which rows the visitor reads.
   */
  *scan(range: KeyRange, revision: number, reads: "values" | "old rows", visit: KeyVisitor): Steps<number> {
    const { ranges, index } = this.core;
    const { rangeEnd } = range;
    for (let { key } = range, count = 0; ;) {
      let missed: readonly [slot: number, main: number, sub: number] | undefined;
      count += yield* ranges.scan({ key, rangeEnd }, revision, (slot, main, sub) => {
        const shouldContinue = attempt(() => visit(slot, main, sub));
        if (shouldContinue instanceof Wait) missed = [slot, main, sub];
        return shouldContinue === true;
      });
      if (missed === undefined) return count;
      const found = missed;
      const rest = { key: Buffer.concat([index.key(found[0]), Uint8Array.of(0)]), rangeEnd };
      const readAhead = (wait: Wait): void => {
        let left = keysAheadMax;
        const add: KeyVisitor = (slot, main, sub) =>
          --left > 0 &&
          (reads === "values" ? this.readAhead(wait, slot, main, sub) : this.readOldAhead(wait, slot, main, sub));
        if (rangeEnd.length > 0) ranges.scan(rest, revision, add).next();
      };
      if (!(yield* reading(() => withReadAhead(() => visit(...found), readAhead))) || rangeEnd.length === 0)
        return count;
      ({ key } = rest);
    }
  }

  /** Reads a row and charges the meter. */
  row(slot: number, main: number, sub: number, use?: RowUse): Uint8Array {
    const row = this.core.row(this.rows, slot, main, sub, use);
    this.core.meter.chargeBytes(row.length);
    return row;
  }

  /** A row for the response. A view keeps its whole page in memory, so a large response gets copies. */
  responseRow(slot: number, main: number, sub: number): Uint8Array {
    return this.#inlineBytesLeft >= 0
      ? this.row(slot, main, sub)
      : new Uint8Array(this.row(slot, main, sub, "transient"));
  }

  /** Valid until the next row is read. */
  pair(slot: number, main: number, sub: number): PairReader {
    return this.core.pair.read(this.row(slot, main, sub, "transient"));
  }

  /** The index stores the version only for a key's newest revision. */
  version(slot: number, main: number, sub: number): number {
    const { index } = this.core;
    return index.isNewest(slot, main, sub) ? index.version(slot) : this.pair(slot, main, sub).version;
  }

  createRevision(slot: number, main: number, sub: number): number {
    const { index } = this.core;
    return index.isNewest(slot, main, sub) ? index.createRevision(slot) : this.pair(slot, main, sub).createRevision;
  }
}
