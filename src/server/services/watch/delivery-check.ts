/** Asserts that events are delivered to a watcher in revision order. Expensive, because it decodes the events. */
import { assert } from "../../../base/assert.ts";
import { WatchResponse } from "../../../wire/gen/etcdserverpb/rpc.ts";

/** @param watch.nextRevision - the first revision not yet delivered. @param events - encoded as in a response. */
export function checkDelivery(
  watch: { readonly startRevision: number; readonly nextRevision: number },
  events: readonly Uint8Array[],
): void {
  let last = Math.max(watch.startRevision, watch.nextRevision);
  for (const { kv } of WatchResponse.decode(Buffer.concat(events)).events) {
    const revision = Number(kv?.modRevision);
    assert(revision >= last, "a watcher receives revisions in order, beginning at its start revision");
    last = revision;
  }
}
