/**
 * A range whose pairs are read as the client accepts them, in key order, all as of one revision.
 *
 * Nothing is buffered or pinned, so a slow client grows neither memory nor the database: a revision stays readable
 * until it is compacted. When a compaction is about to drop it, the range records which revisions are still to come and
 * pins their rows.
 */
import type { Steps } from "../base/steps.ts";
import { assert } from "../base/assert.ts";
import { readingEach, type Wait, type Waits } from "../base/waits.ts";
import type { PinnedView } from "../storage/backend/bucket.ts";
import { EtcdError } from "../wire/errors.ts";
import type { RangeRequest } from "../wire/hot/types.ts";
import type { Core, SlowReader } from "./core.ts";
import type { KeyRange } from "./index/key-ranges.ts";
import { RevisionList } from "./index/revision-list.ts";
import { pairWithoutValue } from "./key-pairs.ts";

/**
 * Maximum number of revisions recorded ahead of a compaction (64 MiB). A longer range fails, as any range does in etcd.
 */
const recordedKeysMax = 4 << 20;

export class StreamedRange implements SlowReader {
  /** The store's revision when the range began, for the response header. */
  readonly revision: number;
  readonly readRevision: number;
  /** Number of keys in the range, ignoring the limit. */
  count = 0;
  /** The limit excludes some keys. */
  isTruncated = false;
  /** Number of pairs not yet returned. */
  remaining = 0;
  /** The size of the pair before which {@link next} last stopped because it was too large, or 0. */
  oversizedBytes = 0;
  readonly #core: Core;
  /** Fills `#found`; undefined once it is complete. */
  #scan: Steps<number> | undefined;
  readonly #keysOnly: boolean;
  /** Revisions that were looked up. Entries from `#next` onward are not yet returned. */
  #found = new RevisionList();
  #next = 0;
  /** The pairs returned so far, to estimate how many more a call will visit. */
  #visitedPairs = 0;
  #visitedBytes = 0;
  #view: PinnedView | undefined;

  /** @throws {EtcdError} `compacted`, `futureRevision`. */
  static *open(core: Core, request: RangeRequest): Steps<StreamedRange> {
    const keys = { key: new Uint8Array(request.key), rangeEnd: new Uint8Array(request.rangeEnd) };
    const range = new StreamedRange(core, request, keys);
    let count: number | undefined;
    core.addIndexReader(range.readRevision);
    try {
      count = yield* core.ranges.scan(keys, range.readRevision);
    } finally {
      core.removeIndexReader(range.readRevision);
      if (count === undefined) range.close();
    }
    range.count = count;
    range.isTruncated = request.limit > 0 && request.limit < count;
    range.remaining = range.isTruncated ? request.limit : count;
    return range;
  }

  private constructor(core: Core, request: RangeRequest, keys: KeyRange) {
    this.#core = core;
    this.revision = core.currentRevision;
    this.readRevision = core.readableRevision(request.revision, core.currentRevision);
    this.#keysOnly = request.keysOnly;
    this.#scan = core.ranges.scan(keys, this.readRevision, (slot, main, sub) => {
      this.#found.push(main, sub, slot);
      return this.#found.length - this.#next < this.remaining;
    });
    core.slowReaders.add(this);
    if (core.isBeingReplaced) this.pin();
  }

  /**
   * Visits the next pairs: up to `pairsMax`, and no more after `bytesMax` bytes. It may visit none although some
   * remain; call again in a later event loop iteration.
   *
   * @param visit - the pair is a view of stored bytes, to be used before this returns.
   * @throws {EtcdError} `compacted`: too many pairs remained to retain them across a compaction.
   */
  *next(pairsMax: number, bytesMax: number, visit: (pair: Uint8Array) => void, pairBytesMax = Infinity): Waits<void> {
    this.oversizedBytes = 0;
    const leftAfter = this.remaining - Math.min(pairsMax, this.remaining);
    let bytes = 0;
    const needsMore = (): boolean => this.remaining > leftAfter && bytes < bytesMax && this.oversizedBytes === 0;
    const read = (at: number): boolean => {
      const rows = this.#view ?? this.#core.rows;
      const { main, sub, slot } = this.#found;
      const pair = this.#keysOnly
        ? pairWithoutValue(this.#core, rows, slot[at], main[at], sub[at])
        : this.#core.row(rows, slot[at], main[at], sub[at], "transient");
      if (pair.length > pairBytesMax) {
        this.oversizedBytes = pair.length;
        return false;
      }
      bytes += pair.length;
      this.#visitedPairs++;
      this.#visitedBytes += pair.length;
      this.#next++;
      this.remaining--;
      visit(pair);
      return needsMore();
    };
    const readAhead = (wait: Wait, at: number): boolean => {
      const pairs = at - this.#next;
      const isForLaterCall =
        pairs >= this.remaining - leftAfter || pairs * this.#visitedBytes > (bytesMax - bytes) * this.#visitedPairs;
      return !(isForLaterCall && wait.isMemoryContended()) && this.#readAhead(wait, at);
    };
    for (let hasScanned = false; needsMore();) {
      if (this.#next < this.#found.length) {
        yield* readingEach(this.#next, this.#found.length, read, readAhead);
        continue;
      }
      if (hasScanned) break;
      this.#found.clear();
      this.#next = 0;
      this.#lookUp();
      hasScanned = true;
    }
  }

  get isPinned(): boolean {
    return this.#view !== undefined;
  }

  /** The memory of the revisions that were looked up. */
  get heldBytes(): number {
    return this.#found.main.length * 16;
  }

  pin(): void {
    this.#view ??= this.#core.rows.pin();
  }

  detachFromIndex(): boolean {
    this.pin();
    const ahead = this.#found.length - this.#next;
    if (this.#scan !== undefined && ahead < Math.min(this.remaining, recordedKeysMax)) this.#lookUp();
    else this.#core.slowReaders.delete(this);
    return !this.#core.slowReaders.has(this);
  }

  /** Releases the pinned view. Idempotent. */
  close(): void {
    this.#core.slowReaders.delete(this);
    this.#view?.release();
    this.#view = undefined;
    this.remaining = 0;
  }

  #readAhead(wait: Wait, at: number): boolean {
    const { main, sub, slot } = this.#found;
    if (this.#keysOnly && this.#core.index.isNewest(slot[at], main[at], sub[at])) return true;
    return this.#core.readAhead(this.#view ?? this.#core.rows, wait, slot[at], main[at], sub[at]);
  }

  /** Runs one step of the index scan. */
  #lookUp(): void {
    if (!this.#core.slowReaders.has(this)) throw new EtcdError("compacted");
    assert(this.#scan !== undefined, "the index has fewer keys than it counted");
    this.#core.meter.beginStep();
    if (this.#scan.next().done === true) this.#scan = undefined;
  }
}
