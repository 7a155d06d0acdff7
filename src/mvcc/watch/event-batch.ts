/** The events of a few revisions, by watch group. Each event is encoded once per form and shared by all its watchers. */
import { encodeEvent } from "../../wire/hot/watch.ts";
import type { Change, ChangeKind } from "../change.ts";
import { eventTypeOf, hasPrevious, passesFilter, variantsWithPrevious } from "./event-variant.ts";
import type { WatchGroup } from "./watch-group.ts";
import type { Watcher } from "./watcher.ts";

/** Looks up the pair that a change replaced; undefined when there is none or it is compacted. */
type PreviousLookup = (change: Change) => Uint8Array | undefined;

interface BatchedEvent {
  readonly kind: ChangeKind;
  readonly main: number;
  plain: Uint8Array | undefined;
  withPrevious: Uint8Array | undefined;
}

export class EventBatch {
  /** The first revision after the batch. Events that were added from this revision on are not delivered. */
  end: number;
  eventCount = 0;
  encodedBytes = 0;
  /** References from groups to events, not counting the first of each group. */
  references = 0;
  readonly #previous: PreviousLookup;
  readonly #byGroup = new Map<WatchGroup, BatchedEvent[]>();
  #lastChange: Change | undefined;
  #lastEvent!: BatchedEvent;

  constructor(end: number, previous: PreviousLookup) {
    this.end = end;
    this.#previous = previous;
  }

  groups(): Iterable<WatchGroup> {
    return this.#byGroup.keys();
  }

  /**
   * Changes must be added in order. A call that had to wait for the previous pair can be repeated.
   *
   * @returns the size of the event for this group.
   */
  add(change: Change, group: WatchGroup): number {
    if (change !== this.#lastChange) {
      this.#lastChange = change;
      this.#lastEvent = { kind: change.kind, main: change.main, plain: undefined, withPrevious: undefined };
      this.eventCount++;
    }
    const event = this.#lastEvent;
    const needsPrevious = (group.variants & variantsWithPrevious) !== 0;
    if (needsPrevious)
      event.withPrevious ??= this.#encode(change, change.isCreate ? undefined : this.#previous(change));
    if ((group.variants & ~variantsWithPrevious) !== 0) event.plain ??= this.#encode(change, undefined);
    const events = this.#byGroup.get(group);
    if (events === undefined) {
      this.#byGroup.set(group, [event]);
    } else {
      events.push(event);
      this.references++;
    }
    return (needsPrevious ? event.withPrevious : event.plain)!.length;
  }

  firstRevision(group: WatchGroup): number {
    return this.#byGroup.get(group)![0].main;
  }

  /** The events that a watcher of `group` has yet to receive. */
  select(group: WatchGroup, { variant, nextRevision }: Watcher): readonly Uint8Array[] {
    const selected: Uint8Array[] = [];
    for (const { kind, main, plain, withPrevious } of this.#byGroup.get(group)!) {
      if (main < nextRevision || main >= this.end || !passesFilter(kind, variant)) continue;
      selected.push(hasPrevious(variant) ? withPrevious! : plain!);
    }
    return selected;
  }

  #encode(change: Change, previous: Uint8Array | undefined): Uint8Array {
    const encoded = encodeEvent(eventTypeOf(change), change.kv, previous);
    this.encodedBytes += encoded.length;
    return encoded;
  }
}
