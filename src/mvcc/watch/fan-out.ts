/**
 * Delivers changes to the watchers of one index. Watchers may be removed between any two steps, and added if they start at
 * or after the end of the revisions being delivered.
 */
import { runAtOnce, type Steps } from "../../base/steps.ts";
import type { Change, Revision } from "../change.ts";
import type { HistoryHold } from "../history-hold.ts";
import { EventBatch } from "./event-batch.ts";
import { LargeRevision } from "./large-revision.ts";
import { StoredEvents } from "./stored-events.ts";
import type { WatchGroup } from "./watch-group.ts";
import { matchedGroupsMax, WatchIndex } from "./watch-index.ts";
import { sizeOfEvents, type WatchEvents } from "./watch-stream.ts";
import type { WatchContext } from "./watched-store.ts";
import type { Watcher } from "./watcher.ts";

/** The events of a batch, and of one revision in it, in steps. Also the work for an immediate delivery. */
const batchStepsMax = 4;
/** A revision with more is not held in memory. */
const revisionBytesMax = 4 * 1024 * 1024;
const referencesMax = 1 << 18;
/** As in etcd. */
const batchRevisionsMax = 1000;
/** Sending copies at most about this much; the rest of a response is queued by reference. */
const copiedBytesMax = 128 * 1024;

export interface FanOutOptions {
  /** A batch ends after the revision that exceeds this many bytes of events. */
  readonly batchBytes: number;
  /** The revision in the header of a response whose events are complete up to `last`. */
  readonly headerRevision: (last: number) => number;
  /** Takes a watcher that was removed from the index because its stream has no capacity. */
  readonly blocked: (watcher: Watcher) => void;
}

export class FanOut {
  readonly index = new WatchIndex();
  readonly #context: WatchContext;
  readonly #options: FanOutOptions;

  constructor(context: WatchContext, options: FanOutOptions) {
    this.#context = context;
    this.#options = options;
  }

  /** Delivers the current revision without a pause. @returns false, having delivered nothing, if that is too much work. */
  deliverImmediately(main: number, changes: readonly Change[]): boolean {
    const { store, meter } = this.#context;
    let batch: EventBatch | undefined;
    let units = 0;
    for (const change of changes) {
      const groups = this.index.match(change.key);
      if (groups.length === matchedGroupsMax) return false;
      for (const group of groups) {
        batch ??= new EventBatch(main + 1, ({ key }) => store.keyValueAt(key, main - 1));
        units += group.watchers.length * (1 + copyUnits(batch.add(change, group)));
        if (units > batchStepsMax * meter.unitsPerStep || batch.encodedBytes > revisionBytesMax) return false;
      }
    }
    if (batch !== undefined) runAtOnce(this.#deliver(batch, false));
    return true;
  }

  /** Delivers at least one of the revisions `[from, end)`. @returns the first revision that was not delivered. */
  *replay(history: HistoryHold, from: number, end: number): Steps<number> {
    const batch = new EventBatch(end, (change) => history.previous(change));
    const endsAtLargeRevision = yield* this.#fill(batch, history, from);
    yield* this.#deliver(batch);
    if (!endsAtLargeRevision) return batch.end;
    yield* this.#replayLarge(history, batch.end);
    return batch.end + 1;
  }

  /** Adds whole revisions, and lowers `batch.end` if the batch is full. @returns whether revision `batch.end` is too large. */
  *#fill(batch: EventBatch, history: HistoryHold, from: number): Steps<boolean> {
    const { meter } = this.#context;
    const eventsMax = batchStepsMax * meter.unitsPerStep;
    const grownBy = (since: BatchSize, bytesMax: number): boolean =>
      batch.eventCount - since.eventCount > eventsMax ||
      batch.encodedBytes - since.encodedBytes > bytesMax ||
      batch.references - since.references > referencesMax;
    const empty = sizeOf(batch);
    let [main, beforeMain, revisions] = [0, empty, 0];
    for (let next: Revision | undefined = { main: from, sub: 0 }; next !== undefined && this.index.size > 0;) {
      const chunk = history.read(next, batch.end);
      next = chunk.next;
      for (const change of chunk.changes) {
        if (change.main !== main) {
          if (batch.eventCount > beforeMain.eventCount) revisions++;
          [main, beforeMain] = [change.main, sizeOf(batch)];
          if (revisions === batchRevisionsMax || grownBy(empty, this.#options.batchBytes)) {
            batch.end = main;
            return false;
          }
        }
        const { encodedBytes } = batch;
        yield* this.#match(change, batch);
        if (meter.spend((batch.encodedBytes - encodedBytes) >>> 10)) yield;
        if (grownBy(beforeMain, revisionBytesMax)) {
          batch.end = main;
          return true;
        }
      }
    }
    return false;
  }

  *#replayLarge(history: HistoryHold, main: number): Steps<void> {
    const revision = history.retainRevision(main);
    try {
      const large = new LargeRevision(revision, this.#context.fragmentBytesMax);
      for (let sub: number | undefined = 0; sub !== undefined && this.index.size > 0;) {
        const chunk = revision.read(sub);
        sub = chunk.next?.sub;
        for (const change of chunk.changes) yield* this.#match(change, large);
      }
      yield* this.#deliver(large);
    } finally {
      revision.release();
    }
  }

  *#match(change: Change, events: EventBatch | LargeRevision): Steps<void> {
    let after: WatchGroup | undefined;
    do {
      const groups = this.index.match(change.key, after);
      for (const group of groups) events.add(change, group);
      after = groups.at(matchedGroupsMax - 1);
      if (this.#context.meter.spend(1 + groups.length + (change.kv.length >>> 10))) yield;
    } while (after !== undefined);
  }

  *#deliver(source: EventBatch | LargeRevision, mayYield = true): Steps<void> {
    const { meter } = this.#context;
    const { end } = source;
    const revision = this.#options.headerRevision(end - 1);
    for (const group of source.groups()) {
      const { watchers } = group;
      const first = source.firstRevision(group);
      const shared: WatchEvents[] = [];
      // Backwards: a removal moves the last watcher, which has been visited. `nextRevision` prevents a second delivery.
      for (let slot = watchers.length - 1; slot >= 0; slot = Math.min(slot, watchers.length) - 1) {
        const watcher = watchers[slot];
        let units = 1;
        if (watcher.nextRevision < end) {
          const events =
            watcher.nextRevision <= first
              ? (shared[watcher.variant] ??= source.select(group, watcher))
              : source.select(group, watcher);
          watcher.nextRevision = Math.max(watcher.nextRevision, first);
          if (events.length > 0) units += this.#send(watcher, revision, events, end);
        }
        if (!mayYield) meter.charge(units);
        else if (meter.spend(units)) yield;
      }
    }
  }

  /** @returns the work units. */
  #send(watcher: Watcher, revision: number, events: WatchEvents, end: number): number {
    const { stream } = watcher;
    if (stream.isClosed) return 0;
    const bytes = events instanceof StoredEvents ? events.encodedBytes : sizeOfEvents(events);
    if (!(stream.sink.accepts?.(bytes) ?? stream.sink.hasRoom)) {
      this.index.remove(watcher);
      this.#options.blocked(watcher);
      return 1;
    }
    stream.deliver(watcher, revision, events);
    stream.advance(watcher, end);
    if (events instanceof StoredEvents) return 1;
    return (events.length >>> 3) + copyUnits(bytes);
  }
}

type BatchSize = Pick<EventBatch, "eventCount" | "encodedBytes" | "references">;

function sizeOf({ eventCount, encodedBytes, references }: BatchSize): BatchSize {
  return { eventCount, encodedBytes, references };
}

function copyUnits(bytes: number): number {
  return Math.min(bytes, copiedBytesMax) >>> 10;
}
