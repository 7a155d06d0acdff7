/** Records the events of every revision from inside the members, as a watcher that misses nothing would see them. */
import { WatchHub } from "../../src/mvcc/watch/watch-hub.ts";
import { KeyValue } from "../../src/wire/gen/mvccpb/kv.ts";
import type { WatchEvent } from "../history/history.ts";
import { toPair } from "../history/messages.ts";
import { type Undo, wrap } from "./wrap.ts";

/**
 * @param revisions - receives each revision from the first member that applies it.
 * @returns a function that ends the observation.
 */
export function observeRevisions(revisions: Map<number, readonly WatchEvent[]>): Undo {
  return wrap(WatchHub.prototype, "onCommit", function (this: WatchHub, onCommit, main, changes) {
    if (changes !== undefined && !revisions.has(main)) {
      const events = changes.map(({ kind, kv }) => ({ type: kind, ...toPair(KeyValue.decode(kv)) }));
      revisions.set(main, events);
    }
    onCommit.call(this, main, changes);
  });
}
