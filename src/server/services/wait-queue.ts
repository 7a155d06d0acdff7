/**
 * The wait queue of the Lock and Election services. Each waiter has a key `<name>/<lease in hex>`, and waiters are
 * ordered by create revision. Each waits until its predecessor's key is deleted.
 *
 * @see etcd client/v3/concurrency/{mutex,election,key}.go
 */
import { prefixEnd } from "../../base/bytes.ts";
import type { UnaryCall } from "../../grpc/calls.ts";
import { EtcdError } from "../../wire/errors.ts";
import { CompareResult, SortOrder, SortTarget, type KeyValue, type TxnRequest } from "../../wire/hot/types.ts";
import {
  CallCancelledError,
  createRevisionIs,
  deleteIfCreatedAt,
  get,
  pairsOf,
  put,
  rangeOf,
  recipeCall,
  type LocalClient,
  type RecipeCall,
} from "./local-client.ts";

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

/** Joins the end of the queue, or finds this lease's existing key. */
export async function joinQueue(
  client: LocalClient,
  prefix: Uint8Array,
  { lease, value }: { lease: bigint; value: Uint8Array },
): Promise<Waiter> {
  const key = Buffer.concat([prefix, Buffer.from(BigInt.asUintN(64, lease).toString(16))]);
  const first = get(firstOf(prefix));
  const result = await client.txn(
    [createRevisionIs(key, 0)],
    [put(key, value, lease), first],
    [get(rangeOf(key)), first],
  );
  const existing = result.succeeded ? undefined : pairsOf(result.responses[0])[0];
  const createRevision = existing?.createRevision ?? result.revision;
  const isFirst = pairsOf(result.responses[1]).every((kv) => kv.createRevision === createRevision);
  return { key, createRevision, revision: result.revision, existing, isFirst };
}

/**
 * Waits until the waiter is first. If the wait fails or is cancelled, the waiter leaves the queue, because it would otherwise
 * acquire without its client knowing.
 *
 * @returns a revision at which it is first; undefined if its key was deleted meanwhile.
 */
export async function waitUntilFirst(
  client: LocalClient,
  prefix: Uint8Array,
  { key, createRevision, revision, existing, isFirst }: Waiter,
  call: UnaryCall,
): Promise<number | undefined> {
  if (isFirst) return revision;
  // The key belongs to the client's retry, which overtook this call.
  if (call.cancelled && existing !== undefined) throw new CallCancelledError();
  try {
    const waiting = recipeCall(call, (callback) => call.onCancel(callback));
    await waitForPredecessors(client, prefix, createRevision, waiting);
    const read = await client.range(rangeOf(key));
    return read.kvs[0]?.createRevision === createRevision ? read.revision : undefined;
  } catch (error) {
    // Awaited, so that a client's retry comes after it. If it fails, the key ends with its lease.
    const leave = deleteIfCreatedAt(key, createRevision);
    const hasLeft = !call.cancelled && (await succeeds(client.release(leave)));
    if (!hasLeft && call.cancelled) await succeeds(client.cleanUp(unlessFirst(prefix, createRevision, leave)));
    throw error;
  }
}

async function succeeds(request: Promise<unknown>): Promise<boolean> {
  try {
    await request;
    return true;
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    return false;
  }
}

/** The client of a cancelled call may have retried on another member. If the key is first, that retry may hold the lock. */
function unlessFirst(prefix: Uint8Array, createRevision: number, txn: TxnRequest): TxnRequest {
  const noneIsOlder = {
    ...createRevisionIs(prefix, createRevision - 1),
    rangeEnd: prefixEnd(prefix),
    result: CompareResult.Greater,
  };
  return { compare: [noneIsOlder], success: [], failure: [{ kind: "txn", txn }] };
}

async function waitForPredecessors(
  client: LocalClient,
  prefix: Uint8Array,
  createRevision: number,
  call: RecipeCall,
): Promise<void> {
  for (;;) {
    if (call.cancelled) throw new CallCancelledError();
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
    await client.waitForDelete({ key: kvs[0].key, rangeEnd: new Uint8Array(0) }, revision + 1, call);
  }
}
