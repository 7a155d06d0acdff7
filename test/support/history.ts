/** Reads a store's history as a watcher does. */
import { runToCompletion } from "../../src/base/steps.ts";
import type { Change, Revision } from "../../src/mvcc/change.ts";
import type { ChangeChunk } from "../../src/mvcc/history.ts";
import type { Store } from "../../src/mvcc/store.ts";

/** Every change from revision `from` on, with the pair that it replaced. */
export function* historyOf(store: Store, from: number): Generator<[change: Change, previous: Uint8Array | undefined]> {
  const history = store.holdHistory(from);
  try {
    for (let next: Revision | undefined = { main: from, sub: 0 }; next !== undefined;) {
      const chunk: ChangeChunk = runToCompletion(history.read(next, store.currentRevision + 1));
      next = chunk.next;
      for (const change of chunk.changes)
        yield [{ ...change, key: change.key.slice(), kv: change.kv.slice() }, history.previous(change)];
    }
  } finally {
    history.release();
  }
}
