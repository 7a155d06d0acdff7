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
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from "../../wire/hot/types.ts";
import { methods } from "../methods.ts";
import { bytesOf, checkFields, flagOf, integerOf, leaseIdOf } from "./arguments.ts";
import type { Keyspace } from "./keyspace.ts";
import { rangeRequest } from "./range-request.ts";
import type { Rpc } from "./request.ts";
import { decodeDelete, decodePut, decodeRange, decodeTxn, type RangeResult } from "./responses.ts";
import type {
  Comparison,
  Data,
  DeleteResult,
  Operation,
  PutOptions,
  PutResult,
  Transaction,
  TransactionResult,
} from "./types.ts";

const compareResults = new Map<unknown, number>([
  ["=", CompareResult.Equal],
  ["!=", CompareResult.NotEqual],
  ["<", CompareResult.Less],
  [">", CompareResult.Greater],
]);
const compareTargets = ["value", "version", "createRevision", "modRevision", "lease"];
const comparisonFields = ["key", "is", ...compareTargets];

/** Registered, because `quorate/testing` has its own copy of this module. */
const storedKey = Symbol.for("quorate.storedKey");

/** Makes a comparison refer to `key`, which includes its prefix, in every namespace. */
export function withStoredKey(comparison: Comparison, key: Uint8Array): Comparison {
  return Object.defineProperty(comparison, storedKey, { value: key });
}

export function rangeRpc<T>(request: RangeRequest, keyspace: Keyspace<T>): Rpc<RangeResult<T>> {
  const body = Buffer.allocUnsafe(sizeOfRangeRequest(request));
  writeRangeRequest(request, body, 0);
  const mode = request.serializable ? "serializable" : "leader";
  return { path: methods.range.path, body, isRepeatable: true, mode, decode: (bytes) => decodeRange(bytes, keyspace) };
}

export function putRequest(
  key: Uint8Array,
  value: Data,
  { lease = 0n, previous }: Pick<PutOptions, "lease" | "previous">,
): PutRequest {
  return {
    key,
    value: bytesOf(value, "value"),
    lease: leaseIdOf(lease),
    prevKv: flagOf(previous, "previous"),
    ignoreValue: false,
    ignoreLease: false,
  };
}

export function putRpc<T>(request: PutRequest, keyspace: Keyspace<T>): Rpc<PutResult<T>> {
  const body = Buffer.allocUnsafe(sizeOfPutRequest(request));
  writePutRequest(request, body, 0);
  return {
    path: methods.put.path,
    body,
    isRepeatable: false,
    mode: "leader",
    decode: (bytes) => decodePut(bytes, keyspace),
  };
}

export function deleteRpc<T>(request: DeleteRangeRequest, keyspace: Keyspace<T>): Rpc<DeleteResult<T>> {
  const decode = (bytes: Uint8Array): DeleteResult<T> => {
    const { revision, deleted, previous } = decodeDelete(bytes, keyspace);
    return request.prevKv ? { revision, deleted, previous } : { revision, deleted };
  };
  const body = encodeDeleteRangeRequest(request);
  return { path: methods.deleteRange.path, body, isRepeatable: false, mode: "leader", decode };
}

export function txnRequest(transaction: Transaction, keyspace: Keyspace<unknown>): TxnRequest {
  checkFields(transaction, "transaction", ["compare", "success", "failure"]);
  const operation = (given: Operation): RequestOp => operationOf(given, keyspace);
  return {
    compare: mapArray(transaction.compare, "compare", (comparison) => compareOf(comparison, keyspace)),
    success: mapArray(transaction.success, "success", operation),
    failure: mapArray(transaction.failure, "failure", operation),
  };
}

export function txnRpc<T>(request: TxnRequest, keyspace: Keyspace<T>): Rpc<TransactionResult<T>> {
  const { compare, success, failure } = request;
  if (compare.length > 0 && success.length === 0 && failure.length === 0) {
    // etcd evaluates a transaction without operations on the member's local state, which may be stale.
    const read: RequestOp = { kind: "range", range: rangeRequest(compare[0], { countOnly: true }) };
    const rpc = txnRpc({ compare, success: [read], failure }, keyspace);
    return { ...rpc, decode: (bytes) => ({ ...decodeTxn(bytes, keyspace), results: [] }) };
  }
  const body = Buffer.allocUnsafe(sizeOfTxnRequest(request));
  writeTxnRequest(request, body, 0);
  const isRepeatable = success.every(isRead) && failure.every(isRead);
  return { path: methods.txn.path, body, isRepeatable, mode: "leader", decode: (bytes) => decodeTxn(bytes, keyspace) };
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

function compareOf(comparison: Comparison, keyspace: Keyspace<unknown>): Compare {
  checkFields(comparison, "comparison", comparisonFields);
  if (compareTargets.filter((name) => name in comparison).length !== 1) {
    throw new TypeError(`a comparison needs exactly one of ${compareTargets.join(", ")}`);
  }
  const result = compareResults.get(comparison.is ?? "=");
  if (result === undefined) throw new TypeError('is must be "=", "!=", "<" or ">"');
  const compare: Compare = {
    result,
    target: 0,
    key: (Reflect.get(comparison, storedKey) as Uint8Array | undefined) ?? keyspace.encodeKey(comparison.key),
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

function operationOf(operation: Operation, keyspace: Keyspace<unknown>): RequestOp {
  checkFields(operation, "operation", ["put", "value", "lease", "previous", "get", "delete"]);
  if ("put" in operation) {
    checkFields(operation, "put operation", ["put", "value", "lease", "previous"]);
    return { kind: "put", put: putRequest(keyspace.encodeKey(operation.put), operation.value, operation) };
  }
  if ("get" in operation) {
    checkFields(operation, "get operation", ["get"]);
    return { kind: "range", range: rangeRequest(keyspace.encodeRange(operation.get)) };
  }
  if (!("delete" in operation)) throw new TypeError("an operation needs one of put, get, delete");
  checkFields(operation, "delete operation", ["delete", "previous"]);
  const prevKv = flagOf(operation.previous, "previous");
  return { kind: "deleteRange", deleteRange: { ...keyspace.encodeRange(operation.delete), prevKv } };
}
