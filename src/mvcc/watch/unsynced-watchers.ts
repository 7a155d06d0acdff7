/**
 * Serves unsynced watchers in rounds. A round reads history once, from the oldest revision that any of its watchers needs. A
 * watcher whose stream has no capacity leaves the round at a revision boundary and continues in a later round. Watchers that need a
 * slow read get rounds of their own, which run concurrently with the shared ones.
 */
import { ShardedMap } from "../../base/sharded-map.ts";
import type { Steps } from "../../base/steps.ts";
import type { HistoryHold } from "../history-hold.ts";
import { FanOut } from "./fan-out.ts";
import type { SyncedWatchers } from "./synced-watchers.ts";
import type { WatchStream } from "./watch-stream.ts";
import type { WatchContext, WatchJob } from "./watched-store.ts";
import type { Watcher } from "./watcher.ts";

/** As in etcd. */
const roundWatchersMax = 512;
/** Large values must not add up to a response that no client accepts. */
const batchBytes = 2 * 1024 * 1024;
/** Synced watchers are paused for a round that lags by at most this many revisions. */
const joinLagMax = 1000;

type WatchersById = ShardedMap<bigint, Watcher>;

export interface UnsyncedWatchersOwner {
  synced(): SyncedWatchers;
  caughtUp(watcher: Watcher): void;
  compacted(watcher: Watcher): void;
  /** A stream has no capacity: {@link UnsyncedWatchers.retryBlocked} should be called later. */
  blocked(): void;
}

export class UnsyncedWatchers {
  readonly #context: WatchContext;
  readonly #owner: UnsyncedWatchersOwner;
  /** Watchers that wait for a round, by stream. Streams are served round-robin. */
  readonly #ready = new Map<WatchStream, WatchersById>();
  readonly #blocked = new Map<WatchStream, WatchersById>();
  #job: WatchJob | undefined;
  /** The jobs of stalled watchers, each keyed by its watchers that wait for a round. */
  readonly #stalled = new Map<Watcher[], WatchJob>();
  /** The watchers of the job that has not started yet. */
  #newlyStalled: Watcher[] | undefined;

  constructor(context: WatchContext, owner: UnsyncedWatchersOwner) {
    this.#context = context;
    this.#owner = owner;
  }

  add(watcher: Watcher): void {
    const { stream } = watcher;
    const waiting = this.#ready.get(stream) ?? this.#blocked.get(stream);
    if (waiting === undefined) this.#ready.set(stream, new ShardedMap<bigint, Watcher>().set(watcher.id, watcher));
    else waiting.set(watcher.id, watcher);
    this.#schedule();
  }

  /** Like {@link add}, for a watcher that needs a slow read. */
  addStalled(watcher: Watcher): void {
    if (this.#newlyStalled === undefined) {
      const watchers = (this.#newlyStalled = []);
      this.#stalled.set(watchers, this.#context.defer("watch catch-up", this.#runStalled(watchers)));
    }
    this.#newlyStalled.push(watcher);
  }

  remove(watcher: Watcher): void {
    const streams = this.#ready.has(watcher.stream) ? this.#ready : this.#blocked;
    const waiting = streams.get(watcher.stream);
    if (waiting?.delete(watcher.id) === true && waiting.size === 0) streams.delete(watcher.stream);
  }

  /** The stream may have capacity again. */
  resume(stream: WatchStream): void {
    const waiting = this.#blocked.get(stream);
    if (waiting === undefined || !stream.sink.hasCapacity) return;
    this.#blocked.delete(stream);
    this.#ready.set(stream, waiting);
    this.#schedule();
  }

  /** @returns whether a stream is still blocked. */
  *retryBlocked(): Steps<boolean> {
    for (const stream of this.#blocked.keys()) {
      this.resume(stream);
      if (this.#context.meter.spend()) yield;
    }
    return this.#blocked.size > 0;
  }

  /** Abandons the current round; its watchers wait for the next. */
  restart(): void {
    this.#job?.cancel();
    this.#job = undefined;
    for (const [watchers, job] of this.#stalled) {
      job.cancel();
      for (const watcher of watchers) if (watcher.state !== "ended") this.add(watcher);
    }
    this.#stalled.clear();
    this.#newlyStalled = undefined;
    this.#schedule();
  }

  #schedule(): void {
    if (this.#ready.size > 0) this.#job ??= this.#context.defer("watch catch-up", this.#run());
  }

  *#run(): Steps<void> {
    while (this.#ready.size > 0) {
      const watchers = this.#choose();
      if (watchers.length > 0) yield* this.#round(watchers, true);
      if (this.#context.meter.spend()) yield;
    }
    this.#job = undefined;
  }

  *#runStalled(watchers: Watcher[]): Steps<void> {
    this.#newlyStalled = undefined;
    while (watchers.length > 0) {
      const taken = watchers.splice(-roundWatchersMax);
      for (const watcher of taken) {
        const isCompacted = watcher.nextRevision < this.#context.store.compactRevision;
        if (isCompacted && watcher.state !== "ended") this.#owner.compacted(watcher);
      }
      const chosen = taken.filter((watcher) => watcher.state !== "ended");
      if (chosen.length > 0) yield* this.#round(chosen, false);
      if (this.#context.meter.spend(taken.length)) yield;
    }
    this.#stalled.delete(watchers);
  }

  #choose(): Watcher[] {
    const chosen: Watcher[] = [];
    let visited = 0;
    for (const [stream, waiting] of this.#ready) {
      if (visited >= roundWatchersMax) break;
      this.#ready.delete(stream);
      if (stream.isClosed) {
        visited++;
      } else if (stream.sink.hasCapacity) {
        visited += this.#take(waiting, roundWatchersMax - visited, chosen);
        if (waiting.size > 0) this.#ready.set(stream, waiting);
      } else {
        visited++;
        this.#blocked.set(stream, waiting);
        this.#owner.blocked();
      }
    }
    this.#context.meter.charge(visited);
    // Notifying a compacted watcher can close streams.
    return chosen.filter((watcher) => watcher.state !== "ended");
  }

  /** @returns the number of watchers taken, including the compacted ones, which are not chosen. */
  #take(waiting: WatchersById, limit: number, chosen: Watcher[]): number {
    let taken = 0;
    for (const watcher of waiting.values()) {
      waiting.delete(watcher.id);
      if (watcher.nextRevision < this.#context.store.compactRevision) this.#owner.compacted(watcher);
      else chosen.push(watcher);
      if (++taken === limit) break;
    }
    return taken;
  }

  /** @param isShared - only a shared round, of which there is one at a time, lets its watchers become synced. */
  *#round(watchers: readonly Watcher[], isShared: boolean): Steps<void> {
    const { store } = this.#context;
    const headerRevision = (): number => store.currentRevision;
    const fanOut = new FanOut(this.#context, {
      batchBytes,
      headerRevision,
      blocked: (watcher) => this.add(watcher),
      ...(isShared && { stalled: (watcher) => this.addStalled(watcher) }),
    });
    for (const watcher of watchers) fanOut.index.add(watcher);
    const end = store.currentRevision + 1;
    const from = Math.min(end, ...watchers.map((watcher) => watcher.nextRevision));
    const history = store.holdHistory(from);
    const synced = this.#owner.synced();
    try {
      yield* this.#replay(fanOut, history, from, end);
      if (!isShared || store.currentRevision - end > joinLagMax) return;
      yield* this.#replay(fanOut, history, end, synced.pause());
      for (const watcher of fanOut.index.drain()) this.#owner.caughtUp(watcher);
    } finally {
      for (const watcher of fanOut.index.drain()) this.add(watcher);
      this.#context.meter.charge(watchers.length);
      history.release();
      if (isShared) synced.resume();
    }
  }

  *#replay(fanOut: FanOut, history: HistoryHold, from: number, end: number): Steps<void> {
    for (let next = from; next < end && fanOut.index.size > 0;) {
      next = yield* fanOut.replay(history, next, end);
      history.advance(next);
      for (const group of fanOut.index.groups()) {
        for (const watcher of group.watchers) watcher.stream.advance(watcher, next);
      }
    }
  }
}
