/** Lists the children of a prefix by seeking from one to the next in the key index. */
import type { Store } from "../../../mvcc/store.ts";
import type { KeyBound } from "../../../mvcc/usage/prefix-usage.ts";
import { childEnd, prefixText } from "./rule-table.ts";

/**
 * The store may change between two results.
 *
 * @returns each child that has rows, and undefined for each key that is in no child, so that the caller can pause.
 */
export function* childrenOf(store: Pick<Store, "firstKey">, parent: Uint8Array): Generator<string | undefined> {
  const parentText = prefixText(parent);
  let bound: KeyBound = { from: parent };
  for (;;) {
    const key = store.firstKey(bound);
    if (key === undefined || prefixText(key, parent.length) !== parentText) return;
    const end = childEnd(key, parent.length);
    bound = end === undefined ? { from: Buffer.concat([key, Uint8Array.of(0)]) } : { after: key.subarray(0, end) };
    yield end === undefined ? undefined : prefixText(key, end);
  }
}
