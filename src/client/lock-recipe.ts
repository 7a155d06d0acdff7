/**
 * The lock recipe of clientv3's `concurrency` package, which elections also use. Each contender creates the key
 * `NAME/LEASE-ID` with its lease. The key with the lowest creation revision holds the lock, and every other contender waits for
 * its predecessor, so that a release wakes only one waiter.
 *
 * This module builds the requests and reads the responses. The two clients (`api/lock.ts`, `tools/concurrency.ts`) send them
 * with their own retries and errors.
 */
import { emptyBytes, prefixEnd } from "../base/bytes.ts";
import {
  type Compare,
  Compare_CompareResult,
  Compare_CompareTarget,
  PutRequest,
  RangeRequest,
  RangeRequest_SortOrder,
  RangeRequest_SortTarget,
  type RangeResponse,
  type RequestOp,
  type TxnRequest,
  type TxnResponse,
} from "../wire/gen/etcdserverpb/rpc.ts";

/** The key range of all contenders for one lock. */
export interface LockQueue {
  /** The prefix, `NAME/`. */
  readonly key: Uint8Array;
  readonly rangeEnd: Uint8Array;
}

export interface QueuePosition {
  /** The newest key that is older than the contender's; undefined if the contender is first. */
  readonly predecessor: Uint8Array | undefined;
  /** The store revision at which the queue was read. */
  readonly revision: bigint;
}

export function lockQueue(name: Uint8Array): LockQueue {
  const key = Buffer.concat([name, Buffer.from("/")]);
  return { key, rangeEnd: prefixEnd(key) };
}

export function contenderKey(queue: LockQueue, leaseId: bigint): Uint8Array {
  return Buffer.concat([queue.key, Buffer.from(leaseId.toString(16))]);
}

/**
 * Creates a contender's key. Idempotent: a repeated attempt reads the key instead.
 *
 * @param query - also runs in either case; its response is the second one.
 */
export function enqueueTxn(
  { key, value, lease }: Pick<PutRequest, "key" | "value" | "lease">,
  query?: RangeRequest,
): TxnRequest {
  const queries: RequestOp[] = query === undefined ? [] : [{ requestRange: query }];
  return {
    compare: [createdAt(key, 0n)],
    success: [{ requestPut: { ...PutRequest.create(), key, value, lease } }, ...queries],
    failure: [{ requestRange: { ...RangeRequest.create(), key } }, ...queries],
  };
}

/** The creation revision of the contender's key, whether this {@link enqueueTxn} or an earlier one created it. */
export function enqueuedRevision({ succeeded, header, responses }: TxnResponse): bigint {
  return (succeeded ? header?.revision : responses[0]?.responseRange?.kvs[0]?.createRevision) ?? 0n;
}

/** Runs `operation` only if the contender's key has not been deleted since it was created at `createRevision`. */
export function ifStillQueued(key: Uint8Array, createRevision: bigint, operation: RequestOp): TxnRequest {
  return { compare: [createdAt(key, createRevision)], success: [operation], failure: [] };
}

/** Reads the key that holds the lock. */
export function holderQuery(queue: LockQueue): RangeRequest {
  return firstByCreation(queue, RangeRequest_SortOrder.ASCEND);
}

/** Reads the newest key that was created before `createRevision`. */
export function predecessorQuery(queue: LockQueue, createRevision: bigint): RangeRequest {
  return { ...firstByCreation(queue, RangeRequest_SortOrder.DESCEND), maxCreateRevision: createRevision - 1n };
}

/** Reads the response to a {@link predecessorQuery}. */
export function queuePosition({ kvs, header }: Pick<RangeResponse, "kvs" | "header">): QueuePosition {
  return { predecessor: kvs[0]?.key, revision: header?.revision ?? 0n };
}

/**
 * Waits until the contender has no predecessor. The position is read again after each wait, because the predecessor may have
 * left the queue without holding the lock.
 *
 * @param waitFor - must resolve once `predecessor`, which existed at `revision`, is deleted. It may resolve earlier.
 */
export async function waitUntilFirst(
  readPosition: () => Promise<QueuePosition>,
  waitFor: (predecessor: Uint8Array, revision: bigint) => Promise<unknown>,
): Promise<QueuePosition> {
  for (;;) {
    const position = await readPosition();
    if (position.predecessor === undefined) return position;
    await waitFor(position.predecessor, position.revision);
  }
}

function firstByCreation({ key, rangeEnd }: LockQueue, sortOrder: RangeRequest_SortOrder): RangeRequest {
  return { ...RangeRequest.create(), key, rangeEnd, sortTarget: RangeRequest_SortTarget.CREATE, sortOrder, limit: 1n };
}

/** A key that does not exist has the creation revision 0. */
function createdAt(key: Uint8Array, createRevision: bigint): Compare {
  const [result, target] = [Compare_CompareResult.EQUAL, Compare_CompareTarget.CREATE] as const;
  return { result, target, key, createRevision, rangeEnd: emptyBytes };
}
