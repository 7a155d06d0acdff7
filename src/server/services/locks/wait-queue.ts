/**
 * The wait queue of the Lock and Election services. Each waiter has a key `<name>/<lease in hex>`, and waiters are
 * ordered by create revision. Each waits until its predecessor's key is deleted.
 *
 * @see etcd client/v3/concurrency/{mutex,election,key}.go
 */
import { prefixEnd } from "../../../base/bytes.ts";
import type { UnaryCall } from "../../../grpc/calls.ts";
import { SortOrder, SortTarget, type KeyValue } from "../../../wire/hot/types.ts";
import { createRevisionIs } from "../../contract/waiter-keys.ts";
import type { AbandonedKeys } from "./abandoned-keys.ts";
import { CallCancelledError, get, pairsOf, put, rangeOf } from "./local-client.ts";
import { Wait } from "./wait.ts";
import type { Claim, Place } from "./waiter-claims.ts";

export interface Waiter {
  readonly key: Uint8Array;
  readonly createRevision: number;
  readonly revision: number;
  /** The waiter's existing pair, if it was already in the queue. */
  readonly existing: KeyValue | undefined;
  /** No waiter preceded it at `revision`. */
  readonly isFirst: boolean;
}

/** `name/`: the prefix of the waiters' keys. */
export function queuePrefix(name: Uint8Array): Uint8Array {
  return Buffer.concat([name, Buffer.from("/")]);
}

/** The request for the first waiter in the queue. */
export function firstOf(prefix: Uint8Array): Parameters<typeof get>[0] {
  return rangeOf(prefix, {
    rangeEnd: prefixEnd(prefix),
    limit: 1,
    sortOrder: SortOrder.Ascend,
    sortTarget: SortTarget.Create,
  });
}

export interface Acquisition extends Omit<Place, "key"> {
  readonly call: UnaryCall;
  readonly lease: bigint;
  readonly value: Uint8Array;
  /** Runs between the join and the wait. @param onSubmitted - for a transaction on the key, which would otherwise count as a retry. */
  readonly onJoined?: (waiter: Waiter, onSubmitted: (requestId: bigint) => void) => Promise<void>;
}

/**
 * Joins the queue and waits until the waiter is first. If the call fails, is cancelled or nears its deadline, the waiter leaves the
 * queue, because it would otherwise hold the lock without its client knowing.
 *
 * @returns `revision`: one at which it is first; undefined if its key was deleted meanwhile.
 */
export async function acquire(
  keys: AbandonedKeys,
  acquisition: Acquisition,
): Promise<{ waiter: Waiter; revision: number | undefined }> {
  const { client, prefix, lease, isRechecked } = acquisition;
  const key = Buffer.concat([prefix, Buffer.from(BigInt.asUintN(64, lease).toString(16))]);
  const place = { prefix, key, client, isRechecked };
  const claim = keys.claims.begin(place);
  try {
    const waiter = await join(key, acquisition, (requestId) => keys.claims.joinSubmitted(requestId, place));
    // The client's retry may have joined by now. Only the clean-up after the call finds that out before it deletes the key.
    requireLive(acquisition);
    const revision = await waitOrLeave(keys, claim, waiter, acquisition);
    requireLive(acquisition);
    keys.claims.endCleanUp(claim, waiter.createRevision);
    if (revision !== undefined) keys.claims.succeeded(claim);
    return { waiter, revision };
  } finally {
    keys.claims.end(claim);
  }
}

/** After a pause of the process, the deadline's timer may not have fired yet. */
function requireLive({ call, client }: Acquisition): void {
  if (call.cancelled || client.clock.monotonic() >= (call.deadline ?? Infinity)) throw new CallCancelledError();
}

/** Joins the end of the queue, or finds this lease's existing key. */
async function join(
  key: Uint8Array,
  { client, prefix, lease, value }: Acquisition,
  onSubmitted: (requestId: bigint) => void,
): Promise<Waiter> {
  const first = get(firstOf(prefix));
  const success = [put(key, value, lease), first];
  const txn = { compare: [createRevisionIs(key, 0)], success, failure: [get(rangeOf(key)), first] };
  const result = await client.txn(txn, onSubmitted);
  const existing = result.succeeded ? undefined : pairsOf(result.responses[0])[0];
  const createRevision = existing?.createRevision ?? result.revision;
  const isFirst = pairsOf(result.responses[1]).every((kv) => kv.createRevision === createRevision);
  return { key, createRevision, revision: result.revision, existing, isFirst };
}

/** A waiter that turns out to be first when it tries to leave has acquired after all. */
async function waitOrLeave(
  keys: AbandonedKeys,
  claim: Claim,
  waiter: Waiter,
  acquisition: Acquisition,
): Promise<number | undefined> {
  const { call, client, onJoined } = acquisition;
  const { key, createRevision } = waiter;
  let wait: Wait | undefined;
  try {
    return await keys.claims.wait(claim, createRevision, async () => {
      await onJoined?.(waiter, (requestId) => keys.claims.joinSubmitted(requestId, claim.place));
      if (waiter.isFirst) return waiter.revision;
      wait = new Wait(call, client.clock);
      await waitForPredecessors(acquisition, createRevision, wait).finally(() => wait?.close());
      const read = await client.range(rangeOf(key));
      return read.kvs[0]?.createRevision === createRevision ? read.revision : undefined;
    });
  } catch (error) {
    if (claim.running > 1) throw error;
    // Awaited, so that a client's retry comes after it.
    const revision = await keys.leaveUnlessFirst(claim, createRevision);
    if (revision === undefined || wait === undefined) throw error;
    return revision;
  }
}

async function waitForPredecessors({ client, prefix }: Acquisition, createRevision: number, wait: Wait): Promise<void> {
  for (;;) {
    if (wait.isOver) throw new CallCancelledError();
    const { kvs, revision } = await client.range(
      rangeOf(prefix, {
        rangeEnd: prefixEnd(prefix),
        limit: 1,
        sortOrder: SortOrder.Descend,
        sortTarget: SortTarget.Create,
        maxCreateRevision: createRevision - 1,
      }),
    );
    if (createRevision <= 1 || kvs.length === 0) return;
    await client.waitForDelete({ key: kvs[0].key, rangeEnd: new Uint8Array(0) }, revision + 1, wait);
  }
}
