/**
 * The events that one watcher receives from a revision too large to hold in memory. Only their positions and total size
 * are recorded; they are read and encoded as the client accepts them.
 */
import { assert } from "../../base/assert.ts";
import { reading, type Wait, withReadAhead } from "../../base/waits.ts";
import { encodeEvent } from "../../wire/hot/watch.ts";
import type { RetainedRevision } from "../history-hold.ts";
import { chunkMemory } from "../history.ts";
import { eventTypeOf } from "./event-variant.ts";

export class StoredEvents {
  /** A receiver that keeps the events must retain this. */
  readonly revision: RetainedRevision;
  /** The number of events. */
  length = 0;
  encodedBytes = 0;
  /** The encoded size of each fragment, for watchers that accept fragments. */
  readonly fragmentSizes: number[] = [];
  readonly #withPrevious: boolean;
  /** Pairs of numbers: each is a run of subs `[start, end)`. A range delete is one run. */
  readonly #runs: number[] = [];

  constructor(revision: RetainedRevision, withPrevious: boolean) {
    this.revision = revision;
    this.#withPrevious = withPrevious;
  }

  /** Subs must ascend. */
  add(sub: number, size: number, fragmentBytesMax: number): void {
    const runs = this.#runs;
    if (runs.at(-1) === sub) runs[runs.length - 1]++;
    else runs.push(sub, sub + 1);
    const last = this.fragmentSizes.length - 1;
    if (last >= 0 && this.fragmentSizes[last] + size < fragmentBytesMax) this.fragmentSizes[last] += size;
    else this.fragmentSizes.push(size);
    this.encodedBytes += size;
    this.length++;
  }

  /** The memory that a suspended {@link encode} holds. */
  get encoderBytes(): number {
    return chunkMemory(this.length, this.encodedBytes);
  }

  /** The encoded events in order. Each takes a bounded amount of work. */
  *encode(): Generator<Uint8Array | Wait, void, undefined> {
    const { revision } = this;
    for (let run = 0; run < this.#runs.length; run += 2) {
      const end = this.#runs[run + 1];
      for (let sub = this.#runs[run]; sub < end;) {
        const { changes } = yield* revision.read(sub, end);
        assert(changes.length > 0, "a retained revision keeps its rows");
        sub += changes.length;
        for (const [at, change] of changes.entries()) {
          const readAhead = (wait: Wait): void =>
            void changes.slice(at).every((next) => revision.readPreviousAhead(wait, next));
          const previous = this.#withPrevious
            ? yield* reading(() => withReadAhead(() => revision.previous(change), readAhead))
            : undefined;
          yield encodeEvent(eventTypeOf(change), change.kv, previous);
        }
      }
    }
  }
}
