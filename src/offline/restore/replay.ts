/**
 * Applies a timeline's entries to a downloaded base, and compares the result with what the uploader recorded. Scans run in
 * slices, because a member that restores with auto-join must respond to its liveness probe. Only verification compares the
 * recorded hashes, and it has its own process.
 */
import type { Point } from "../../backup/repository/repository.ts";
import { assert } from "../../base/assert.ts";
import { Membership } from "../../membership/membership.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import type { Platform } from "../../platform/platform.ts";
import { type Slicer, slicerOf } from "../../platform/slicer.ts";
import { OfflineApplier } from "../../server/apply/offline-applier.ts";
import { migrateToClusterVersion } from "../../server/cluster/version-monitor.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { metaKeys, readScheduledCompact, writeScheduledCompact } from "../../storage/backend/schema.ts";
import type { ChainLink } from "./segment-chain.ts";

const backendOptions = { batchIntervalMs: 3_600_000, batchLimit: Infinity, noSync: true, pageCacheBytes: 16 << 20 };
const uncommittedMax = { bytes: 8 << 20, entries: 20_000 };
const rowsPerStep = 100_000;

export interface ReplayOptions {
  /** Later compactions than this revision remove nothing. 0 keeps every revision of the base. */
  readonly keepHistoryFrom?: number | undefined;
  /** Compares the HashKV values in the segments; see {@link Replay.checkRecordedHash}. */
  readonly checksHashes?: boolean | undefined;
}

/** Where a replay stops inside a segment. */
export interface ReplayLimit {
  readonly index: number;
  readonly revision: number;
}

/** All objects are intact, but the replay differs from what the member recorded: one of the two states is corrupt. */
export class MismatchError extends Error {
  override readonly name = "MismatchError";
}

export class Replay {
  /** The recorded hashes that were compared and found equal. */
  readonly checkedHashes: KeyValueHash[] = [];
  /** Where the last of them was computed, or shortly after it. */
  checkedPoint: Point | undefined;
  readonly #slicer: Slicer;
  readonly #backend: Backend;
  readonly #applier: OfflineApplier;
  readonly #options: ReplayOptions;
  /** Set when the history is kept: the last compaction that was run. */
  #kept: { readonly compactRevision: number | undefined } | undefined;
  #deferredBytes = 0;
  #timeMs: number;
  #uncommitted = 0;
  #recorded: { readonly hash: KeyValueHash; readonly source: string; readonly point: Point } | undefined;

  private constructor(
    platform: Platform,
    backend: Backend,
    applier: OfflineApplier,
    timeMs: number,
    options: ReplayOptions,
  ) {
    this.#slicer = slicerOf(platform.clock);
    this.#backend = backend;
    if (applier.store.currentRevision >= (options.keepHistoryFrom ?? Infinity))
      this.#kept = { compactRevision: readScheduledCompact(backend) };
    this.#applier = applier;
    this.#applier.beforeCompaction = () => this.checkRecordedHash();
    this.#timeMs = timeMs;
    this.#options = options;
  }

  /** @param timeMs - when the base was taken. */
  static async open(platform: Platform, path: string, timeMs: number, options: ReplayOptions): Promise<Replay> {
    const backend = await Backend.open(platform.disk, platform.clock, platform.log, path, backendOptions);
    try {
      return new Replay(platform, backend, await OfflineApplier.open(platform, backend), timeMs, options);
    } catch (error) {
      await backend.close();
      throw error;
    }
  }

  /** Index and revision come from the database itself. */
  get point(): Point {
    return { index: this.#applier.index, revision: this.#applier.store.currentRevision, timeMs: this.#timeMs };
  }

  /** Applies the entries that follow {@link point}, up to `limit`. @throws {Error} if a revision differs from the recorded one. */
  async apply({ entries, marks, hash, segment }: ChainLink, limit: ReplayLimit): Promise<void> {
    const applier = this.#applier;
    const { store } = applier;
    let at = 0;
    for (const entry of entries) {
      if (entry.index <= applier.index) continue;
      if (entry.index > limit.index || store.currentRevision >= limit.revision) break;
      if (hash?.revision === store.currentRevision) this.#rememberHash(hash, segment.key);
      if (entry.index !== applier.index + 1)
        throw new Error(`${segment.key} continues with entry ${entry.index}, but the replay is at ${applier.index}`);
      const revisionBefore = store.currentRevision;
      applier.apply(entry);
      assert(store.currentRevision >= revisionBefore, "applying an entry does not lower the revision");
      while (marks[at]?.index < entry.index) at++;
      const mark = marks.at(at);
      this.#timeMs = mark?.timeMs ?? segment.timeMs;
      const isMarked = mark?.index === entry.index;
      const isBelowName = entry.index === segment.index && store.currentRevision < segment.revision;
      if (isMarked ? mark.revision !== store.currentRevision : isBelowName) {
        throw new MismatchError(
          `replaying entry ${entry.index} of ${segment.key} gives revision ${store.currentRevision}, but the member had ${(isMarked ? mark : segment).revision}`,
        );
      }
      const isFull =
        ++this.#uncommitted >= uncommittedMax.entries || this.#backend.bufferedBytes >= uncommittedMax.bytes;
      if (this.#kept === undefined && store.currentRevision >= (this.#options.keepHistoryFrom ?? Infinity)) {
        await this.#commit(true);
        this.#kept = { compactRevision: readScheduledCompact(this.#backend) };
      } else if (isFull) await this.#commit(false);
    }
    if (hash !== null && hash.revision <= store.currentRevision) this.#rememberHash(hash, segment.key);
  }

  /** HashKV at the current revision. */
  hash(): Promise<KeyValueHash> {
    return this.#slicer.run("hash", this.#applier.store.hashKv(0).run(this.#slicer.meter));
  }

  /**
   * Compares the newest HashKV that the segments recorded. It covers every uncompacted revision before it, so one
   * comparison before each compaction and at the end is enough.
   */
  checkRecordedHash(): void {
    if (this.#recorded === undefined) return;
    const { hash: expected, source, point } = this.#recorded;
    const { currentRevision, compactRevision } = this.#applier.store;
    this.#recorded = undefined;
    const isCurrent = expected.revision === currentRevision;
    if (expected.compactRevision !== compactRevision || (!isCurrent && expected.revision <= compactRevision)) return;
    const { hash } = this.#hashAt(isCurrent ? 0 : expected.revision);
    if (hash !== expected.hash)
      throw new MismatchError(
        `the replay has HashKV ${hash} at revision ${expected.revision}, but ${source} records ${expected.hash}`,
      );
    this.checkedHashes.push(expected);
    this.checkedPoint = { ...point, revision: expected.revision };
  }

  /** Commits everything, without fsync. */
  async finish(): Promise<void> {
    // No entry records a migration, and an older etcd refuses the storage version from before a downgrade.
    migrateToClusterVersion(this.#backend, Membership.open(this.#backend, Infinity));
    await this.#commit(true);
    if (this.#kept === undefined) return;
    const { compactRevision } = this.#kept;
    // The compactions were applied, because later transactions can depend on them, but their rows were not deleted.
    if (compactRevision === undefined) this.#backend.delete(buckets.meta, metaKeys.scheduledCompactRevision);
    else writeScheduledCompact(this.#backend, compactRevision);
    await this.#backend.commit();
  }

  async close(): Promise<void> {
    await this.#applier.close();
    await this.#backend.close();
  }

  #rememberHash(hash: KeyValueHash, source: string): void {
    if (this.#options.checksHashes === true && this.checkedHashes.at(-1) !== hash)
      this.#recorded = { hash, source, point: this.point };
  }

  #hashAt(revision: number): KeyValueHash {
    const job = this.#applier.store.hashKv(revision);
    while (!job.step(rowsPerStep));
    return job.result;
  }

  async #commit(mustCompact: boolean): Promise<void> {
    const { store } = this.#applier;
    this.#uncommitted = 0;
    this.#deferredBytes += this.#backend.bufferedBytes;
    await this.#backend.commit();
    if (this.#kept !== undefined || store.pendingCompactions === 0) return;
    // A compaction scans the whole database, so several are run as one. That enlarges the file, which a member's quota may not allow.
    const isTemporary = this.#options.keepHistoryFrom !== undefined;
    if (isTemporary && !mustCompact && this.#deferredBytes < this.#backend.size / 2) return;
    this.#deferredBytes = 0;
    const pace = this.#slicer.pace("compaction");
    while (store.pendingCompactions > 0) {
      if (store.stepCompaction(rowsPerStep, false) !== "more") await this.#backend.commit();
      await pace.nextSlice();
    }
  }
}
