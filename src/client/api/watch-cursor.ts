/**
 * The position of a watch: the revision from which a new stream continues without gaps or duplicates.
 *
 * A new stream starts earlier, at revisions that had no events. If they have events now, the history was replaced.
 */
import { CompactedError, RestoredError } from "./errors.ts";
import type { WatchResult } from "./responses.ts";
import type { WatchEvent } from "./types.ts";

/** Bounds the work of the member that reads those revisions again. */
const rereadRevisionsMax = 10_000;

export class WatchCursor<T> {
  /** Invariant: every event of an earlier revision has been returned, and no event of this or a later revision. */
  #nextRevision: number;
  /** The revisions from this one up to `#nextRevision` had no events. */
  #quietRevision: number;
  /** Events of one revision that may continue in the next fragment. */
  #incomplete: WatchEvent<T>[] = [];
  /** The revision of the preceding response, if that was a progress notification. */
  #progress = 0;

  constructor(fromRevision: number) {
    this.#nextRevision = fromRevision;
    this.#quietRevision = fromRevision;
  }

  get nextRevision(): number {
    return this.#nextRevision;
  }

  /** Discards the state of the previous stream. @returns the start revision of the next. */
  restart(): number {
    this.#incomplete = [];
    this.#progress = 0;
    this.#quietRevision = Math.max(this.#quietRevision, this.#nextRevision - rereadRevisionsMax);
    return this.#quietRevision;
  }

  /** Prepares a {@link restart} after the stream was canceled by a compaction. @throws {CompactedError} if events may be lost. */
  compacted(compactRevision: number): void {
    if (compactRevision > this.#nextRevision || compactRevision <= this.#quietRevision) {
      throw new CompactedError(compactRevision);
    }
    this.#quietRevision = compactRevision;
  }

  /** @returns the events of the revisions that are now complete. @throws {RestoredError} */
  advance({ events, fragment, revision }: Pick<WatchResult<T>, "events" | "fragment" | "revision">): WatchEvent<T>[] {
    if (events.length === 0) {
      // Before etcd 3.5.13 a requested notification can overtake events, so it counts only when another one follows it.
      this.#nextRevision = Math.max(this.#nextRevision, Math.min(this.#progress, revision) + 1);
      this.#progress = revision;
      return events;
    }
    if (events[0].modRevision < this.#nextRevision) {
      throw new RestoredError(`revision ${events[0].modRevision} has an event that the watch did not receive`);
    }
    this.#progress = 0;
    const complete = this.#incomplete.length === 0 ? events : this.#incomplete.concat(events);
    const last = events[events.length - 1].modRevision;
    this.#incomplete = fragment ? complete.splice(complete.findIndex(({ modRevision }) => modRevision === last)) : [];
    if (complete.length > 0) {
      this.#nextRevision = complete[complete.length - 1].modRevision + 1;
      this.#quietRevision = this.#nextRevision;
    }
    return complete;
  }
}
