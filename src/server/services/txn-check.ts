/**
 * etcd's validation of key-value requests.
 *
 * @see etcd server/etcdserver/api/v3rpc/key.go. A key that is put twice, or deleted and put, in one list is rejected.
 */
import { runToCompletion, type Steps, WorkMeter } from "../../base/steps.ts";
import { EtcdError } from "../../wire/errors.ts";
import {
  SortOrder,
  SortTarget,
  type Compare,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from "../../wire/hot/types.ts";
import { decodeWideTxn } from "../../wire/hot/wide-txn.ts";
import { checkOverlaps } from "./txn-overlap.ts";

/** @throws {EtcdError} */
export function checkRange(request: RangeRequest): void {
  if (request.key.length === 0) throw new EtcdError("emptyKey");
  const { sortOrder, sortTarget } = request;
  if (sortOrder < SortOrder.None || sortOrder > SortOrder.Descend) throw new EtcdError("invalidSortOption");
  if (sortTarget < SortTarget.Key || sortTarget > SortTarget.Value) throw new EtcdError("invalidSortOption");
}

/** @throws {EtcdError} */
export function checkPut(request: PutRequest): void {
  if (request.key.length === 0) throw new EtcdError("emptyKey");
  if (request.ignoreValue && request.value.length > 0) throw new EtcdError("valueProvided");
  if (request.ignoreLease && request.lease !== 0n) throw new EtcdError("leaseProvided");
}

/** @throws {EtcdError} */
export function checkDeleteRange(request: DeleteRangeRequest): void {
  if (request.key.length === 0) throw new EtcdError("emptyKey");
}

/**
 * @param opsMax - `--max-txn-ops`, minus the operations of the enclosing transactions.
 * @throws {EtcdError}
 */
export function checkTxn(request: TxnRequest, opsMax: number): void {
  checkShape(request, opsMax);
  if (canOverlap(request.success)) runToCompletion(checkOverlaps(request.success, new WorkMeter()));
  if (canOverlap(request.failure)) runToCompletion(checkOverlaps(request.failure, new WorkMeter()));
}

/**
 * Decodes a wide transaction and applies the checks of {@link checkTxn} while decoding.
 *
 * @param bytes - normalized, so that the fields and the errors come in etcd's order.
 */
export function* decodeCheckedTxn(bytes: Uint8Array, opsMax: number, meter: WorkMeter): Steps<TxnRequest> {
  const operation = (op: RequestOp): void => checkOp(op, 0);
  const request = yield* decodeWideTxn(bytes, meter, { opsMax, compare: checkCompare, operation });
  yield* checkOverlaps(request.success, meter);
  yield* checkOverlaps(request.failure, meter);
  return request;
}

function checkCompare({ key }: Compare): void {
  if (key.length === 0) throw new EtcdError("emptyKey");
}

/** One plain operation, the usual case, has nothing to overlap with. */
function canOverlap(ops: readonly RequestOp[]): boolean {
  return ops.length > 1 || ops[0]?.kind === "txn";
}

function checkShape(request: TxnRequest, opsMax: number): void {
  const { compare, success, failure } = request;
  const ops = Math.max(compare.length, success.length, failure.length);
  if (ops > opsMax) throw new EtcdError("tooManyOps");
  for (const item of compare) checkCompare(item);
  for (const op of success) checkOp(op, opsMax - ops);
  for (const op of failure) checkOp(op, opsMax - ops);
}

function checkOp(op: RequestOp, opsLeft: number): void {
  switch (op.kind) {
    case "range":
      return checkRange(op.range);
    case "put":
      return checkPut(op.put);
    case "deleteRange":
      return checkDeleteRange(op.deleteRange);
    case "txn":
      return checkShape(op.txn, opsLeft);
    default:
      throw new EtcdError("keyNotFound");
  }
}

/** Whether it has only top-level ranges, so that it needs no proposal. */
export function isReadOnly({ success, failure }: TxnRequest): boolean {
  return success.every((op) => op.kind === "range") && failure.every((op) => op.kind === "range");
}

/** Whether every range is serializable, so that this member can serve it alone. Compares without any range are linearizable. */
export function isSerializable({ compare, success, failure }: TxnRequest): boolean {
  if (success.length + failure.length === 0) return compare.length === 0;
  const serializable = (op: RequestOp): boolean => op.kind === "range" && op.range.serializable;
  return success.every(serializable) && failure.every(serializable);
}

/** Whether the transaction has a top-level range. */
export function hasRange({ success, failure }: TxnRequest): boolean {
  const isRange = (op: RequestOp): boolean => op.kind === "range";
  return success.some(isRange) || failure.some(isRange);
}
