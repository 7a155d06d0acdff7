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
  type LocalClient,
} from "./local-client.ts";
import { Wait } from "./wait.ts";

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
 * Waits until the waiter is first. If the wait fails, is cancelled or nears its deadline, the waiter leaves the queue, because it
 * would otherwise acquire without its client knowing. If it has become first by then, it has acquired after all.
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
  const wait = new Wait(call, client.clock);
  try {
    await waitForPredecessors(client, prefix, createRevision, wait);
    const read = await client.range(rangeOf(key));
    return read.kvs[0]?.createRevision === createRevision ? read.revision : undefined;
  } catch (error) {
    // Awaited, so that a client's retry comes after it. If it fails, the key ends with its lease.
    const outcome = await client.cleanUp(leaveUnlessFirst(prefix, key, createRevision)).catch((failure: unknown) => {
      if (!(failure instanceof EtcdError)) throw failure;
    });
    if (outcome?.succeeded && pairsOf(outcome.responses[0])[0]?.createRevision === createRevision)
      return outcome.revision;
    throw error;
  } finally {
    wait.close();
  }
}

/** The client may have retried on another member before this is applied. If the key is first, that retry may hold the lock. */
function leaveUnlessFirst(prefix: Uint8Array, key: Uint8Array, createRevision: number): TxnRequest {
  const noneIsOlder = {
    ...createRevisionIs(prefix, createRevision - 1),
    rangeEnd: prefixEnd(prefix),
    result: CompareResult.Greater,
  };
  const leave = deleteIfCreatedAt(key, createRevision);
  return { compare: [noneIsOlder], success: [get(rangeOf(key))], failure: [{ kind: "txn", txn: leave }] };
}

async function waitForPredecessors(
  client: LocalClient,
  prefix: Uint8Array,
  createRevision: number,
  wait: Wait,
): Promise<void> {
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
