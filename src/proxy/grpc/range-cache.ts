/**
 * Caches range responses for serializable reads. A write through the proxy invalidates its range both when it is sent
 * and when it completes, and a read that was in flight meanwhile is not cached. The proxy does not see writes that
 * bypass it, so entries expire after a few seconds.
 *
 * @see etcd server/proxy/grpcproxy/cache, whose entries never expire and are shared by all callers
 */
import { assert } from "../../base/assert.ts";
import { overlap, type KeyRange } from "./key-range.ts";

/** The same as in etcd. */
const entriesMax = 2048;
/** Size limits for the whole cache and for one entry. */
const bytesMax = 64 << 20;
const entryBytesMax = 1 << 20;
const ageMsMax = 5000;

interface Entry extends KeyRange {
  readonly id: string;
  readonly response: Uint8Array;
  /** The store revision in the response header. */
  readonly headerRevision: bigint;
  readonly storedAt: number;
}

/** A range request that was sent to a member. */
export interface PendingRead extends KeyRange {
  readonly id: string;
  /** The requested revision; 0 for the latest. */
  readonly revision: bigint;
  /** A write has overlapped the range since the read was sent. */
  isOutdated: boolean;
}

export class RangeCache {
  /** Least recently used first. */
  readonly #entries = new Map<string, Entry>();
  /** Single-key entries are indexed by key, separately from range entries, so that a put need not scan them. */
  readonly #points = new Map<string, Set<Entry>>();
  readonly #ranges = new Set<Entry>();
  readonly #pending = new Set<PendingRead>();
  readonly #now: () => number;
  #bytes = 0;
  #compacted = -1n;
  hits = 0;
  misses = 0;

  /** @param now - monotonic milliseconds. */
  constructor(now: () => number) {
    this.#now = now;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Whether a revision is known to be compacted. */
  isCompacted(revision: bigint): boolean {
    return revision > 0n && revision < this.#compacted;
  }

  compacted(revision: bigint): void {
    if (revision > this.#compacted) this.#compacted = revision;
  }

  /**
   * Returns the cached response for the same caller and request, if it is still valid.
   *
   * @param id - identifies the caller and the request.
   * @param revisionMin - the lowest acceptable header revision.
   */
  find(id: string, revisionMin: bigint): Uint8Array | undefined {
    const entry = this.#entries.get(id);
    if (entry !== undefined && this.#now() - entry.storedAt > ageMsMax) this.#remove(entry);
    else if (entry !== undefined && entry.headerRevision >= revisionMin) {
      this.#entries.delete(id);
      this.#entries.set(id, entry);
      this.hits++;
      return entry.response;
    }
    this.misses++;
    return undefined;
  }

  /** Registers a read that is about to be sent. Pass the result to {@link store} or {@link discard}. */
  begin(id: string, { key, rangeEnd }: KeyRange, revision: bigint): PendingRead {
    const read = { id, key, rangeEnd, revision, isOutdated: false };
    this.#pending.add(read);
    return read;
  }

  discard(read: PendingRead): void {
    this.#pending.delete(read);
  }

  /** @param response - the cache takes ownership; it must not be modified. */
  store(read: PendingRead, response: Uint8Array, headerRevision: bigint): void {
    this.discard(read);
    if (read.isOutdated || response.length > entryBytesMax || this.isCompacted(read.revision)) return;
    const { id, key, rangeEnd, revision } = read;
    const previous = this.#entries.get(id);
    if (previous !== undefined) this.#remove(previous);
    const entry = { id, key, rangeEnd, response, headerRevision, storedAt: this.#now() };
    this.#entries.set(id, entry);
    this.#bytes += response.length;
    // A read at a fixed revision is never invalidated.
    if (revision === 0n) this.#index(entry);
    for (const oldest of this.#entries.values()) {
      if (this.#entries.size <= entriesMax && this.#bytes <= bytesMax) return;
      this.#remove(oldest);
    }
  }

  /** Drops the entries and marks the pending reads that overlap a written range. */
  invalidate(range: KeyRange): void {
    for (const read of this.#pending) if (overlap(read, range)) read.isOutdated = true;
    for (const entry of this.#ranges) if (overlap(entry, range)) this.#remove(entry);
    if (range.rangeEnd.length === 0) {
      for (const entry of this.#points.get(keyText(range.key)) ?? []) this.#remove(entry);
      return;
    }
    for (const entries of this.#points.values()) {
      for (const entry of entries) if (overlap(entry, range)) this.#remove(entry);
    }
  }

  #index(entry: Entry): void {
    if (entry.rangeEnd.length > 0) {
      this.#ranges.add(entry);
      return;
    }
    const text = keyText(entry.key);
    const entries = this.#points.get(text);
    if (entries === undefined) this.#points.set(text, new Set([entry]));
    else entries.add(entry);
  }

  #remove(entry: Entry): void {
    this.#entries.delete(entry.id);
    this.#bytes -= entry.response.length;
    assert(this.#bytes >= 0, "each response is counted once");
    this.#ranges.delete(entry);
    const text = keyText(entry.key);
    const entries = this.#points.get(text);
    entries?.delete(entry);
    if (entries?.size === 0) this.#points.delete(text);
  }
}

function keyText(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
}
