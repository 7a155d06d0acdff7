/** Builds KV requests from the arguments of the public API. Each request is encoded immediately, so it owns its bytes. */
import { emptyBytes } from "../../base/bytes.ts";
import {
  encodeDeleteRangeRequest,
  sizeOfPutRequest,
  sizeOfRangeRequest,
  writePutRequest,
  writeRangeRequest,
} from "../../wire/hot/kv-requests.ts";
import { sizeOfTxnRequest, writeTxnRequest } from "../../wire/hot/txn-request.ts";
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from "../../wire/hot/types.ts";
import { methods } from "../methods.ts";
import { bytesOf, checkFields, integerOf, keyOf, type KeyRange, leaseIdOf, rangeOf } from "./arguments.ts";
import type { Rpc } from "./request.ts";
import { decodeDelete, decodePut, decodeRange, decodeTxn, type Decoding, type RangeResult } from "./responses.ts";
import type { Comparison, Data, Lease, Operation, Transaction, TransactionResult } from "./types.ts";

const compareResults = new Map<unknown, number>([
  ["=", CompareResult.Equal],
  ["!=", CompareResult.NotEqual],
  ["<", CompareResult.Less],
  [">", CompareResult.Greater],
]);
const compareTargets = ["value", "version", "createRevision", "modRevision", "lease"];
const comparisonFields = ["key", "is", ...compareTargets];

type RangeFields = Partial<Pick<RangeRequest, "limit" | "revision" | "serializable" | "keysOnly" | "countOnly">>;

export function rangeRequest({ key, rangeEnd }: KeyRange, fields: RangeFields = {}): RangeRequest {
  return {
    key,
    rangeEnd,
    limit: fields.limit ?? 0,
    revision: fields.revision ?? 0,
    sortOrder: 0,
    sortTarget: 0,
    serializable: fields.serializable ?? false,
    keysOnly: fields.keysOnly ?? false,
    countOnly: fields.countOnly ?? false,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };
}

export function rangeRpc<T>(request: RangeRequest, decoding: Decoding<T>): Rpc<RangeResult<T>> {
  const body = Buffer.allocUnsafe(sizeOfRangeRequest(request));
  writeRangeRequest(request, body, 0);
  const mode = request.serializable ? "serializable" : "leader";
  return { path: methods.range.path, body, isRepeatable: true, mode, decode: (bytes) => decodeRange(bytes, decoding) };
}

export function putRequest(key: Data, value: Data, lease: Lease | bigint = 0n): PutRequest {
  return {
    key: keyOf(key),
    value: bytesOf(value, "value"),
    lease: leaseIdOf(lease),
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  };
}

export function putRpc(request: PutRequest): Rpc<{ revision: number }> {
  const body = Buffer.allocUnsafe(sizeOfPutRequest(request));
  writePutRequest(request, body, 0);
  return { path: methods.put.path, body, isRepeatable: false, mode: "leader", decode: decodePut };
}

export function deleteRpc(range: KeyRange): Rpc<{ revision: number; deleted: number }> {
  const body = encodeDeleteRangeRequest({ ...range, prevKv: false });
  return { path: methods.deleteRange.path, body, isRepeatable: false, mode: "leader", decode: decodeDelete };
}

export function txnRequest(transaction: Transaction): TxnRequest {
  checkFields(transaction, "transaction", ["compare", "success", "failure"]);
  return {
    compare: mapArray(transaction.compare, "compare", compareOf),
    success: mapArray(transaction.success, "success", operationOf),
    failure: mapArray(transaction.failure, "failure", operationOf),
  };
}

export function txnRpc<T>(request: TxnRequest, decoding: Decoding<T>): Rpc<TransactionResult<T>> {
  const body = Buffer.allocUnsafe(sizeOfTxnRequest(request));
  writeTxnRequest(request, body, 0);
  const isRepeatable = request.success.every(isRead) && request.failure.every(isRead);
  return { path: methods.txn.path, body, isRepeatable, mode: "leader", decode: (bytes) => decodeTxn(bytes, decoding) };
}

function isRead({ kind }: RequestOp): boolean {
  return kind === "range";
}

function mapArray<From, To>(items: readonly From[] | undefined, what: string, convert: (item: From) => To): To[] {
  if (items === undefined) return [];
  if (!Array.isArray(items)) throw new TypeError(`${what} must be an array`);
  const converted: To[] = [];
  for (const item of items as readonly From[]) converted.push(convert(item));
  return converted;
}

function compareOf(comparison: Comparison): Compare {
  checkFields(comparison, "comparison", comparisonFields);
  if (compareTargets.filter((name) => name in comparison).length !== 1) {
    throw new TypeError(`a comparison needs exactly one of ${compareTargets.join(", ")}`);
  }
  const result = compareResults.get(comparison.is ?? "=");
  if (result === undefined) throw new TypeError('is must be "=", "!=", "<" or ">"');
  const compare: Compare = {
    result,
    target: 0,
    key: keyOf(comparison.key),
    rangeEnd: emptyBytes,
    operand: 0,
    version: 0,
    createRevision: 0,
    modRevision: 0,
    value: emptyBytes,
    lease: 0n,
  };
  return Object.assign(compare, targetOf(comparison));
}

function targetOf(comparison: Comparison): Partial<Compare> {
  if ("value" in comparison) {
    return { target: CompareTarget.Value, operand: 7, value: bytesOf(comparison.value, "value") };
  }
  if ("version" in comparison) {
    return { target: CompareTarget.Version, operand: 4, version: integerOf(comparison.version, "version", 0) };
  }
  if ("createRevision" in comparison) {
    const createRevision = integerOf(comparison.createRevision, "createRevision", 0);
    return { target: CompareTarget.Create, operand: 5, createRevision };
  }
  if ("modRevision" in comparison) {
    return { target: CompareTarget.Mod, operand: 6, modRevision: integerOf(comparison.modRevision, "modRevision", 0) };
  }
  return { target: CompareTarget.Lease, operand: 8, lease: leaseIdOf(comparison.lease) };
}

function operationOf(operation: Operation): RequestOp {
  checkFields(operation, "operation", ["put", "value", "lease", "get", "delete"]);
  if ("put" in operation) {
    checkFields(operation, "put operation", ["put", "value", "lease"]);
    return { kind: "put", put: putRequest(operation.put, operation.value, operation.lease) };
  }
  if ("get" in operation) {
    checkFields(operation, "get operation", ["get"]);
    return { kind: "range", range: rangeRequest(rangeOf(operation.get)) };
  }
  if (!("delete" in operation)) throw new TypeError("an operation needs one of put, get, delete");
  checkFields(operation, "delete operation", ["delete"]);
  return { kind: "deleteRange", deleteRange: { ...rangeOf(operation.delete), prevKv: false } };
}
