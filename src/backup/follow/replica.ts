/**
 * The follower's private copy of the member's database. It applies entries with the code of a restore, so it has the
 * revisions and hashes that a restore will have. Its place in the log is committed with its data.
 */
import { InvariantError } from "../../base/assert.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { asError, messageOf } from "../../base/errors.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import type { Store } from "../../mvcc/store.ts";
import type { Platform } from "../../platform/platform.ts";
import { quiet } from "../../platform/quiet-logger.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { OfflineApplier } from "../../server/apply/offline-applier.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { readTerm } from "../../storage/backend/schema.ts";
import type { LogPosition } from "../../storage/wal/committed-reader.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { wholeRange } from "../../mvcc/range.ts";
import type { Entry } from "../../wire/raft/types.ts";
import { isRequest } from "../repository/segment.ts";
import { positionOf, type RequestPosition } from "./member-wal.ts";

/** Commits are rare, because the member may share the disk. After a crash, the WAL has the entries since the last one. */
const backendOptions = { batchIntervalMs: 5_000, batchLimit: Infinity, pageCacheBytes: 8 << 20 };
const uncommittedBytesMax = 4 << 20;
const rowsPerStep = 1_000;
const progressKey = Buffer.from("quorateFollower");

/** The replica cannot continue, and must be replaced. */
export class ReplicaError extends Error {
  override readonly name = "ReplicaError";
}

export interface Progress {
  /** The entries from here on were applied to this replica, or are no requests. */
  readonly firstIndex: number;
  /** Absent until there is one in the member's WAL. */
  readonly lastRequest?: RequestPosition | undefined;
}

export interface AppliedEntry {
  readonly entry: Entry;
  /** The revision after it. */
  readonly revision: number;
}

export interface Write {
  readonly key: Uint8Array;
  readonly revision: number;
}

export class Replica {
  /** The first write at or after each entry whose outcome may differ at the member. The reader removes those that it has compared. */
  readonly disputedWrites: Write[] = [];
  readonly #platform: Platform;
  readonly #backend: Backend;
  readonly #applier: OfflineApplier;
  #progress: Progress | undefined;
  #term: number;
  #compacting: Promise<void> | undefined;
  #defragmenting: Promise<void> | undefined;
  #failure: Error | undefined;
  readonly #closing = new AbortController();
  /** Such an entry has been applied, and no write since. */
  #isDisputed = false;

  private constructor(platform: Platform, backend: Backend, applier: OfflineApplier) {
    const stored = backend.get(buckets.meta, progressKey);
    this.#platform = platform;
    this.#backend = backend;
    this.#applier = applier;
    this.#progress = stored && (JSON.parse(Buffer.from(stored).toString()) as Progress);
    this.#term = readTerm(backend);
  }

  /** @param path - a replica, or a snapshot without its SHA-256. @throws {ReplicaError} */
  static async open(platform: Platform, path: string): Promise<Replica> {
    const { disk, clock } = platform;
    const log = quiet(platform.log);
    let backend: Backend | undefined;
    let replica: Replica | undefined;
    const onFatal = (error: Error): void => void (replica && (replica.#failure = error));
    try {
      backend = await Backend.open(disk, clock, log, path, { ...backendOptions, onFatal });
      return (replica = new Replica(platform, backend, await OfflineApplier.open({ ...platform, log }, backend)));
    } catch (error) {
      await backend?.close().catch(() => undefined);
      throw failure(error);
    }
  }

  get store(): Pick<Store, "currentRevision" | "compactRevision" | "compactionHashes" | "indexBytes"> {
    return this.#applier.store;
  }

  get size(): number {
    return this.#backend.size;
  }

  /** The last applied entry. */
  get position(): LogPosition {
    return { index: this.#applier.index, term: this.#term };
  }

  /** Undefined in a snapshot that has not become a replica yet. */
  get progress(): Progress | undefined {
    return this.#progress;
  }

  /** Turns a snapshot into a replica. @param lastRequest - the last one that the snapshot holds. */
  async begin(lastRequest: Entry | undefined): Promise<void> {
    const { index } = lastRequest ?? this.position;
    this.#record({ firstIndex: index + 1, lastRequest: lastRequest && positionOf(lastRequest) });
    await this.#backend.commit();
  }

  /** @param entries - follow {@link position}. @throws {ReplicaError} */
  async apply(entries: readonly Entry[]): Promise<AppliedEntry[]> {
    try {
      if (this.#failure !== undefined) throw this.#failure;
      const applied = entries.map((entry) => {
        const before = this.store.currentRevision;
        if (this.#applier.apply(entry)) this.#isDisputed = true;
        if (this.#isDisputed && this.store.currentRevision > before) this.#noteDisputedWrite();
        this.#term = entry.term;
        return { entry, revision: this.store.currentRevision };
      });
      const request = entries.findLast(isRequest);
      if (request !== undefined && this.#progress !== undefined)
        this.#record({ ...this.#progress, lastRequest: positionOf(request) });
      if (this.#backend.bufferedBytes >= uncommittedBytesMax) await this.#backend.commit();
      this.#compacting ??= this.#compact().finally(() => (this.#compacting = undefined));
      return applied;
    } catch (error) {
      throw failure(error);
    }
  }

  /** The key that the current revision changed last; undefined if that revision changed none. */
  newestKey(): Uint8Array | undefined {
    const { main, sub } = this.#backend.lastRow() ?? { main: 0, sub: 0 };
    if (main !== this.store.currentRevision) return undefined;
    const row = this.#backend.getRow(main, sub, false) ?? this.#backend.getRow(main, sub, true);
    const key = row && KeyValue.decode(row).key;
    return key === undefined || key.length === 0 ? undefined : new Uint8Array(key);
  }

  /** @param revision - not before the compact revision. */
  readKey(key: Uint8Array, revision: number): KeyValue | undefined {
    const pair = this.#applier.store
      .range({ ...wholeRange({ key, rangeEnd: emptyBytes }), revision })
      .response.kvs.at(0);
    return pair && KeyValue.decode(pair);
  }

  /** HashKV, in slices. Undefined if `revision` is compacted. */
  async hash(revision: number, signal: AbortSignal): Promise<KeyValueHash | undefined> {
    const { store } = this.#applier;
    const isCurrent = revision === store.currentRevision;
    if (!isCurrent && revision <= store.compactRevision) return undefined;
    const job = store.hashKv(isCurrent ? 0 : revision);
    const pace = slicerOf(this.#platform.clock).pace("hash");
    try {
      for (signal.throwIfAborted(); !job.step(rowsPerStep); signal.throwIfAborted()) await pace.nextSlice();
      return job.result;
    } finally {
      job.close();
    }
  }

  get isCompacting(): boolean {
    return this.#applier.store.pendingCompactions > 0;
  }

  /** Entries are applied meanwhile. One call at a time. Rejects if the replica is closed first. */
  defragment(): Promise<void> {
    if (this.#closing.signal.aborted) return Promise.reject(new Error("the replica is closed"));
    return (this.#defragmenting = this.#backend.defragment(this.#closing.signal));
  }

  async close(): Promise<void> {
    this.#closing.abort();
    await this.#compacting;
    await this.#defragmenting?.catch(() => undefined);
    // The consistent index is written only while the applier is open. If this fails, the previous commit remains.
    await this.#backend.commit().catch(() => undefined);
    await this.#applier.close();
    await this.#backend.close().catch(() => undefined);
  }

  #noteDisputedWrite(): void {
    const key = this.newestKey();
    if (key !== undefined) this.disputedWrites.push({ key, revision: this.store.currentRevision });
    this.#isDisputed = false;
  }

  #record(progress: Progress): void {
    this.#progress = progress;
    this.#backend.put(buckets.meta, progressKey, Buffer.from(JSON.stringify(progress)));
  }

  async #compact(): Promise<void> {
    const { store } = this.#applier;
    const pace = slicerOf(this.#platform.clock).pace("compaction");
    try {
      while (store.pendingCompactions > 0 && !this.#closing.signal.aborted) {
        if (store.stepCompaction(rowsPerStep) !== "more") await this.#backend.commit();
        await pace.nextSlice();
      }
    } catch (error) {
      this.#failure = asError(error);
    }
  }
}

function failure(cause: unknown): Error {
  return cause instanceof InvariantError
    ? cause
    : new ReplicaError(`the replica failed: ${messageOf(cause)}`, { cause });
}
