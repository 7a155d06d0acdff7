/** What the Lock and Election services need from the Raft log to delete a key that may hold a lock; see decision 0020. */
import { emptyBytes, equalBytes, prefixEnd } from "../../base/bytes.ts";
import { wholeRange } from "../../mvcc/range.ts";
import type { WaiterOutcome, WaiterRequest } from "../../peer/waiter-handler.ts";
import { EtcdError, type ReasonName } from "../../wire/errors.ts";
import { type Compare, CompareResult, CompareTarget, type RequestOp, type TxnRequest } from "../../wire/hot/types.ts";
import type { ApplyResult } from "./apply-result.ts";

/** The joins that a member keeps for one key until they are withdrawn. With more, the key may stay. */
export const withdrawnJoinsMax = 1_024;

export interface WaiterKeys {
  /** Called before the applied index includes the entry. @param txn - borrowed. @param result - undefined after an error. */
  onTxnApplied: ((requestId: bigint, txn: TxnRequest, result: ApplyResult | undefined) => void) | undefined;
  /** Called when a snapshot has replaced entries, whose transactions are not reported. */
  onEntriesSkipped: (() => void) | undefined;
  /** Whether this member is the leader, or has just heard from it. */
  readonly isInContact: boolean;
  /** Has the leader delete the key, unless its log has a join for the key that {@link onTxnApplied} has not reported yet. */
  deleteUnlessJoined(deletion: Omit<WaiterRequest, "index">): Promise<WaiterOutcome>;
}

const transientReasons = new Set<ReasonName>([
  "contextCanceled",
  "contextDeadlineExceeded",
  "leaderChanged",
  "noLeader",
  "notLeader",
  "stopped",
  "tooManyRequests",
]);

/** Whether a repetition would fail too, as with an expired token. The key then stays. @throws any error but an {@link EtcdError}. */
export function isFinal(error: unknown): boolean {
  if (!(error instanceof EtcdError)) throw error;
  return !transientReasons.has(error.reason) && !error.reason.startsWith("timeout");
}

export function createRevisionIs(key: Uint8Array, createRevision: number): Compare {
  return {
    result: CompareResult.Equal,
    target: CompareTarget.Create,
    key,
    rangeEnd: emptyBytes,
    operand: 5,
    version: 0,
    createRevision,
    modRevision: 0,
    value: emptyBytes,
    lease: 0n,
  };
}

/** A transaction that deletes the key, unless it has since been deleted and created again. */
export function deleteIfCreatedAt(key: Uint8Array, createRevision: number): TxnRequest {
  const remove: RequestOp = { kind: "deleteRange", deleteRange: { key, rangeEnd: emptyBytes, prevKv: false } };
  return { compare: [createRevisionIs(key, createRevision)], success: [remove], failure: [] };
}

/** A transaction that deletes the key if an older waiter exists, and otherwise reads it. The key is `NAME/LEASE`. */
export function deleteUnlessFirst(key: Uint8Array, createRevision: number): TxnRequest {
  const prefix = key.subarray(0, key.lastIndexOf("/".charCodeAt(0)) + 1);
  const noneIsOlder = {
    ...createRevisionIs(prefix, createRevision - 1),
    rangeEnd: prefixEnd(prefix),
    result: CompareResult.Greater,
  };
  return {
    compare: [noneIsOlder],
    success: [{ kind: "range", range: wholeRange({ key, rangeEnd: emptyBytes }) }],
    failure: [{ kind: "txn", txn: deleteIfCreatedAt(key, createRevision) }],
  };
}

/**
 * A transaction that tells all members that the calls of these joins have failed. It changes nothing, because no create revision is
 * negative. Its deletion makes it an ordinary write, which needs the permission to delete the key.
 */
export function withdrawal(key: Uint8Array, requestIds: readonly bigint[]): TxnRequest {
  const value = Buffer.alloc(8 * requestIds.length);
  for (const [at, id] of requestIds.entries()) value.writeBigUInt64BE(id, 8 * at);
  const never = { ...createRevisionIs(key, 0), result: CompareResult.Less };
  const joins: Compare = { ...createRevisionIs(key, 0), target: CompareTarget.Value, operand: 7, value };
  return { ...deleteIfCreatedAt(key, 0), compare: [never, joins] };
}

/** @returns undefined unless the transaction is a {@link withdrawal}. */
export function withdrawnJoins({ compare, success }: TxnRequest): bigint[] | undefined {
  if (compare.length !== 2 || compare[0].result !== CompareResult.Less || compare[0].createRevision !== 0)
    return undefined;
  const [{ key }, { value }] = compare;
  const remove = success.at(0);
  if (
    remove?.kind !== "deleteRange" ||
    !equalBytes(remove.deleteRange.key, key) ||
    value.length > 8 * withdrawnJoinsMax
  )
    return undefined;
  const bytes = Buffer.from(value.buffer, value.byteOffset, value.length);
  return Array.from({ length: value.length >> 3 }, (_, at) => bytes.readBigUInt64BE(8 * at));
}
