/**
 * Delivers the store's changes to watchers.
 *
 * A *synced* watcher receives revisions as they commit (synced-watchers.ts). A watcher that starts in the past, or whose stream
 * has no capacity, is *unsynced* and catches up from history (unsynced-watchers.ts). A slow client therefore costs no memory, unlike
 * the "victims" of etcd server/storage/mvcc/watchable_store.go, which hold their events.
 */
import type { Steps } from "../../base/steps.ts";
import type { Change } from "../change.ts";
import { UnsyncedWatchers } from "./unsynced-watchers.ts";
import { SyncedWatchers } from "./synced-watchers.ts";
import type { WatchIndex } from "./watch-index.ts";
import { type WatchRegistry, type WatchSink, WatchStream } from "./watch-stream.ts";
import type { WatchContext } from "./watched-store.ts";
import type { Watcher, WatcherState } from "./watcher.ts";

/** A stream with more watchers removes them in slices when it closes. */
const removedImmediatelyMax = 8;
/** Work units for adding a watcher to an index or removing it. */
const indexUnits = 2;

export class WatchHub implements WatchRegistry {
  eventsDelivered = 0;
  streamCount = 0;
  /** Called when a stream has no capacity. It may regain capacity without draining: see {@link retryBlocked}. */
  onBlocked: (() => void) | undefined;
  readonly #context: WatchContext;
  readonly #unsynced: UnsyncedWatchers;
  readonly #counts = { synced: 0, unsynced: 0, ended: 0 };
  /** Streams with a progress request, which a job retries as soon as no resync is in progress. */
  readonly #progressRetries = new Set<WatchStream>();
  #synced: SyncedWatchers;
  #resyncsInProgress = 0;

  constructor(context: WatchContext) {
    this.#context = context;
    this.#synced = this.#newSynced();
    this.#unsynced = new UnsyncedWatchers(context, {
      synced: () => this.#synced,
      caughtUp: (watcher) => this.#markSynced(watcher),
      compacted: (watcher) => {
        this.removeWatcher(watcher);
        watcher.stream.sink.compacted(watcher, context.store.compactRevision);
      },
      blocked: () => this.onBlocked?.(),
    });
  }

  get currentRevision(): number {
    return this.#context.store.currentRevision;
  }

  get deliveredRevision(): number | undefined {
    return this.#resyncsInProgress > 0 ? undefined : (this.#synced.laggingRevision ?? this.currentRevision);
  }

  get watcherCount(): number {
    return this.#counts.synced + this.#counts.unsynced;
  }

  get slowWatcherCount(): number {
    return this.#counts.unsynced;
  }

  openStream(sink: WatchSink): WatchStream {
    this.streamCount++;
    return new WatchStream(this, sink);
  }

  /** For `Store.onCommit`. @param changes - undefined if there are too many to list. */
  onCommit(main: number, changes: readonly Change[] | undefined): void {
    this.#synced.onCommit(main, changes);
  }

  /**
   * The store was replaced by a snapshot, whose revisions were not reported: every watcher becomes unsynced.
   *
   * @param before - the store's revision before the snapshot.
   */
  resync(before: number): void {
    const { index, laggingRevision = before } = this.#synced;
    this.#synced.stop();
    this.#synced = this.#newSynced();
    this.#unsynced.restart();
    this.#resyncsInProgress++;
    this.#context.defer("watch catch-up", this.#markAllUnsynced(index, laggingRevision + 1));
  }

  /** Checks the capacity of all blocked streams. @returns whether one is still blocked. */
  retryBlocked(): Steps<boolean> {
    return this.#unsynced.retryBlocked();
  }

  addWatcher(watcher: Watcher): void {
    if (watcher.nextRevision > this.currentRevision) this.#markSynced(watcher);
    else this.#markUnsynced(watcher);
  }

  removeWatcher(watcher: Watcher): void {
    if (watcher.index === undefined) this.#unsynced.remove(watcher);
    else watcher.index.remove(watcher);
    this.#setState(watcher, "ended");
  }

  resumeStream(stream: WatchStream): void {
    this.#unsynced.resume(stream);
  }

  awaitProgress(stream: WatchStream): void {
    if (this.#resyncsInProgress > 0) this.#retryProgress(stream);
    else this.#synced.awaitProgress(stream);
  }

  #retryProgress(stream: WatchStream): void {
    if (this.#progressRetries.size === 0) this.#context.defer("watch progress", this.#sendProgress());
    this.#progressRetries.add(stream);
  }

  *#sendProgress(): Steps<void> {
    for (const stream of this.#progressRetries) {
      if (this.#context.meter.spend()) yield;
      if (this.#resyncsInProgress > 0) return;
      if (this.#progressRetries.delete(stream)) stream.sendProgress();
    }
  }

  closeStream({ watchers }: WatchStream): void {
    this.streamCount--;
    if (watchers.size > removedImmediatelyMax)
      this.#context.defer("watch teardown", this.#removeAll(watchers.values()));
    else for (const watcher of watchers.values()) this.removeWatcher(watcher);
  }

  *#removeAll(watchers: Iterable<Watcher>): Steps<void> {
    for (const watcher of watchers) {
      this.removeWatcher(watcher);
      if (this.#context.meter.spend(indexUnits)) yield;
    }
  }

  *#markAllUnsynced(index: WatchIndex, nextRevision: number): Steps<void> {
    for (const watcher of index.drain()) {
      watcher.stream.advance(watcher, nextRevision);
      this.#markUnsynced(watcher);
      if (this.#context.meter.spend(indexUnits)) yield;
    }
    this.#resyncsInProgress--;
    yield* this.#sendProgress();
  }

  #newSynced(): SyncedWatchers {
    return new SyncedWatchers(this.#context, {
      blocked: (watcher) => this.#markUnsynced(watcher),
      stalled: (watcher, history) => {
        this.#setState(watcher, "unsynced");
        this.#unsynced.addStalled(watcher, history);
      },
    });
  }

  #markSynced(watcher: Watcher): void {
    this.#setState(watcher, "synced");
    this.#synced.index.add(watcher);
  }

  #markUnsynced(watcher: Watcher): void {
    this.#setState(watcher, "unsynced");
    this.#unsynced.add(watcher);
  }

  #setState(watcher: Watcher, state: WatcherState): void {
    this.#counts[watcher.state]--;
    this.#counts[state]++;
    const { stream } = watcher;
    stream.syncedCount += Number(state === "synced") - Number(watcher.state === "synced");
    stream.unsyncedCount += Number(state === "unsynced") - Number(watcher.state === "unsynced");
    watcher.state = state;
    if (stream.unsyncedCount === 0 && stream.isProgressRequested) this.#retryProgress(stream);
  }
}
