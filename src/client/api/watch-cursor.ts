/** The position of a watch: the revision from which a new stream continues without gaps or duplicates. */
import type { WatchResult } from "./responses.ts";
import type { WatchEvent } from "./types.ts";

export class WatchCursor<T> {
  /** Invariant: every event of an earlier revision has been returned, and no event of this or a later revision. */
  #nextRevision: number;
  /** Events of one revision that may continue in the next fragment. */
  #incomplete: WatchEvent<T>[] = [];
  /** The revision of the preceding response, if that was a progress notification. */
  #progress = 0;

  constructor(fromRevision: number) {
    this.#nextRevision = fromRevision;
  }

  /** Discards the state of the previous stream. @returns the start revision of the next. */
  restart(): number {
    this.#incomplete = [];
    this.#progress = 0;
    return this.#nextRevision;
  }

  /** @returns the events of the revisions that are now complete. */
  advance({ events, fragment, revision }: Pick<WatchResult<T>, "events" | "fragment" | "revision">): WatchEvent<T>[] {
    if (events.length === 0) {
      // Before etcd 3.5.13 a requested notification can overtake events, so it counts only when another one follows it.
      this.#nextRevision = Math.max(this.#nextRevision, Math.min(this.#progress, revision) + 1);
      this.#progress = revision;
      return events;
    }
    this.#progress = 0;
    const complete = this.#incomplete.length === 0 ? events : this.#incomplete.concat(events);
    const last = events[events.length - 1].modRevision;
    this.#incomplete = fragment ? complete.splice(complete.findIndex(({ modRevision }) => modRevision === last)) : [];
    if (complete.length > 0) this.#nextRevision = complete[complete.length - 1].modRevision + 1;
    return complete;
  }
}
