/** Hand-written codec for TxnRequest, including nested transactions. See kv-requests.ts for views and the canonical form. */
import { emptyBytes } from "../../base/bytes.ts";
import { withItem } from "../../base/short-list.ts";
import { EtcdError } from "../errors.ts";
import {
  readDeleteRangeRequest,
  readPutRequest,
  readRangeRequest,
  sizeOfDeleteRangeRequest,
  sizeOfPutRequest,
  sizeOfRangeRequest,
  writeDeleteRangeRequest,
  writePutRequest,
  writeRangeRequest,
} from "./kv-requests.ts";
import type { Compare, CompareOperand, RequestOp, TxnRequest } from "./types.ts";
import { WireReader } from "./wire-reader.ts";
import {
  sizeOfBytesField,
  sizeOfLength,
  sizeOfNumberField,
  sizeOfVarint,
  sizeOfVarint64,
  writeBytes,
  writeBytesField,
  writeNumberField,
  writeVarint,
  writeVarint64,
} from "./wire-writer.ts";

/**
 * Deeper nesting is rejected before it can overflow the stack. Each level uses at least one of the operations that
 * `--max-txn-ops` (default 128) allows, so etcd also rejects it, with the same error.
 */
export const txnDepthMax = 512;
/** With a larger `--max-txn-ops`, an upstream member can propose a deeper one. The stack suffices for this depth. */
export const entryTxnDepthMax = 1_024;

export const txnFields = [undefined, "Compare", "Success", "Failure"];
const opFields = [undefined, "RequestRange", "RequestPut", "RequestDeleteRange", "RequestTxn"];
const compareFields: (string | undefined)[] = [
  undefined,
  "Result",
  "Target",
  "Key",
  "Version",
  "CreateRevision",
  "ModRevision",
  "Value",
  "Lease",
];
compareFields[64] = "RangeEnd";

const none: RequestOp = { kind: "none" };

/** @throws {WireError}; {EtcdError} `tooManyOps` if nested deeper than {@link txnDepthMax}. */
export function decodeTxnRequest(bytes: Uint8Array): TxnRequest {
  return readTxnRequest(new WireReader(bytes), txnDepthMax);
}

export function readTxnRequest(reader: WireReader, levelsLeft: number): TxnRequest {
  if (levelsLeft < 0) throw new EtcdError("tooManyOps");
  const request: TxnRequest = { compare: [], success: [], failure: [] };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x0a || tag === 0x12 || tag === 0x1a) {
      const outer = reader.enter();
      if (tag === 0x0a) request.compare = withItem(request.compare, readCompare(reader));
      else if (tag === 0x12) request.success = withItem(request.success, readRequestOp(reader, levelsLeft));
      else request.failure = withItem(request.failure, readRequestOp(reader, levelsLeft));
      reader.leave(outer);
    } else {
      reader.unknown(tag, txnFields);
    }
  }
  return request;
}

/** Reads a transaction as if it had only its first compare. */
export function readFirstCompare(reader: WireReader): TxnRequest {
  const request: TxnRequest = { compare: [], success: [], failure: [] };
  while (reader.hasMore && request.compare.length === 0) {
    const tag = reader.tag();
    if (tag === 0x0a) {
      const outer = reader.enter();
      request.compare = [readCompare(reader)];
      reader.leave(outer);
    } else {
      reader.skip(tag);
    }
  }
  return request;
}

export function readRequestOp(reader: WireReader, levelsLeft: number): RequestOp {
  let op = none;
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag !== 0x0a && tag !== 0x12 && tag !== 0x1a && tag !== 0x22) {
      reader.unknown(tag, opFields);
      continue;
    }
    const outer = reader.enter();
    if (tag === 0x0a) op = { kind: "range", range: readRangeRequest(reader) };
    else if (tag === 0x12) op = { kind: "put", put: readPutRequest(reader) };
    else if (tag === 0x1a) op = { kind: "deleteRange", deleteRange: readDeleteRangeRequest(reader) };
    else op = { kind: "txn", txn: readTxnRequest(reader, levelsLeft - 1) };
    reader.leave(outer);
  }
  return op;
}

export function readCompare(reader: WireReader): Compare {
  const compare: Compare = {
    result: 0,
    target: 0,
    key: emptyBytes,
    rangeEnd: emptyBytes,
    operand: 0,
    version: 0,
    createRevision: 0,
    modRevision: 0,
    value: emptyBytes,
    lease: 0n,
  };
  while (reader.hasMore) {
    const tag = reader.tag();
    switch (tag) {
      case 0x08:
        compare.result = reader.int32();
        break;
      case 0x10:
        compare.target = reader.int32();
        break;
      case 0x1a:
        compare.key = reader.view();
        break;
      case 0x20:
        setOperand(compare, 4);
        compare.version = reader.int64();
        break;
      case 0x28:
        setOperand(compare, 5);
        compare.createRevision = reader.int64();
        break;
      case 0x30:
        setOperand(compare, 6);
        compare.modRevision = reader.int64();
        break;
      case 0x3a:
        setOperand(compare, 7);
        compare.value = reader.view();
        break;
      case 0x40:
        setOperand(compare, 8);
        compare.lease = reader.bigInt64();
        break;
      case 0x202:
        compare.rangeEnd = reader.view();
        break;
      default:
        reader.unknown(tag, compareFields);
    }
  }
  return compare;
}

/** The last member of the oneof wins, so an earlier one is cleared. */
function setOperand(compare: Compare, operand: CompareOperand): void {
  if (compare.operand !== 0) {
    compare.version = compare.createRevision = compare.modRevision = 0;
    compare.value = emptyBytes;
    compare.lease = 0n;
  }
  compare.operand = operand;
}

export function sizeOfTxnRequest(request: TxnRequest): number {
  let size = 0;
  for (const compare of request.compare) size += sizeOfLength(sizeOfCompare(compare));
  for (const op of request.success) size += sizeOfLength(sizeOfRequestOp(op));
  for (const op of request.failure) size += sizeOfLength(sizeOfRequestOp(op));
  return size;
}

export function writeTxnRequest(request: TxnRequest, target: Uint8Array, offset: number): number {
  let at = offset;
  for (const compare of request.compare) {
    target[at] = 0x0a;
    at = writeCompare(compare, target, writeVarint(target, at + 1, sizeOfCompare(compare)));
  }
  for (const op of request.success) at = writeRequestOp(op, target, at, 0x12);
  for (const op of request.failure) at = writeRequestOp(op, target, at, 0x1a);
  return at;
}

export function encodeTxnRequest(request: TxnRequest): Uint8Array {
  const target = new Uint8Array(sizeOfTxnRequest(request));
  writeTxnRequest(request, target, 0);
  return target;
}

/** See `canonicalPutRequest`. */
export function canonicalTxnRequest(bytes: Uint8Array, decoded: TxnRequest): Uint8Array {
  if (bytes.length === sizeOfTxnRequest(decoded) && !hasNegativeEnum(decoded)) return bytes;
  // The entry must hold what was validated. The generated codec would keep every member of a oneof, not only the last.
  // Numbers beyond 2^53 are saturated, which does not change any comparison.
  return encodeTxnRequest(decoded);
}

/** A negative enum is the only value that can be encoded shorter than canonically, which could mask superfluous bytes. */
function hasNegativeEnum({ compare, success, failure }: TxnRequest): boolean {
  return compare.some(isNegative) || success.some(nestsNegativeEnum) || failure.some(nestsNegativeEnum);
}

function isNegative({ result, target }: Compare): boolean {
  return result < 0 || target < 0;
}

function nestsNegativeEnum(op: RequestOp): boolean {
  return op.kind === "txn" && hasNegativeEnum(op.txn);
}

function sizeOfRequestOp(op: RequestOp): number {
  return op.kind === "none" ? 0 : sizeOfLength(sizeOfInner(op));
}

function sizeOfInner(op: Exclude<RequestOp, { kind: "none" }>): number {
  switch (op.kind) {
    case "range":
      return sizeOfRangeRequest(op.range);
    case "put":
      return sizeOfPutRequest(op.put);
    case "deleteRange":
      return sizeOfDeleteRangeRequest(op.deleteRange);
    default:
      return sizeOfTxnRequest(op.txn);
  }
}

function writeRequestOp(op: RequestOp, target: Uint8Array, offset: number, tag: number): number {
  target[offset] = tag;
  let at = writeVarint(target, offset + 1, sizeOfRequestOp(op));
  if (op.kind === "none") return at;
  const inner = sizeOfInner(op);
  target[at] = op.kind === "range" ? 0x0a : op.kind === "put" ? 0x12 : op.kind === "deleteRange" ? 0x1a : 0x22;
  at = writeVarint(target, at + 1, inner);
  switch (op.kind) {
    case "range":
      return writeRangeRequest(op.range, target, at);
    case "put":
      return writePutRequest(op.put, target, at);
    case "deleteRange":
      return writeDeleteRangeRequest(op.deleteRange, target, at);
    default:
      return writeTxnRequest(op.txn, target, at);
  }
}

function sizeOfCompare(compare: Compare): number {
  const rangeEnd = compare.rangeEnd.length === 0 ? 0 : 1 + sizeOfLength(compare.rangeEnd.length);
  return (
    sizeOfNumberField(compare.result) +
    sizeOfNumberField(compare.target) +
    sizeOfBytesField(compare.key) +
    sizeOfOperand(compare) +
    rangeEnd
  );
}

/** A oneof member that is set is encoded even if it is zero. */
function sizeOfOperand(compare: Compare): number {
  switch (compare.operand) {
    case 4:
      return 1 + sizeOfVarint(compare.version);
    case 5:
      return 1 + sizeOfVarint(compare.createRevision);
    case 6:
      return 1 + sizeOfVarint(compare.modRevision);
    case 7:
      return sizeOfLength(compare.value.length);
    case 8:
      return 1 + sizeOfVarint64(compare.lease);
    default:
      return 0;
  }
}

function writeCompare(compare: Compare, target: Uint8Array, offset: number): number {
  let at = writeNumberField(target, offset, 0x08, compare.result);
  at = writeNumberField(target, at, 0x10, compare.target);
  at = writeBytesField(target, at, 0x1a, compare.key);
  at = writeOperand(compare, target, at);
  if (compare.rangeEnd.length === 0) return at;
  target[at] = 0x82;
  return writeBytes(target, at + 1, 0x04, compare.rangeEnd);
}

function writeOperand(compare: Compare, target: Uint8Array, offset: number): number {
  if (compare.operand === 0) return offset;
  if (compare.operand === 7) return writeBytes(target, offset, 0x3a, compare.value);
  target[offset] = compare.operand << 3;
  if (compare.operand === 8) return writeVarint64(target, offset + 1, compare.lease);
  const value =
    compare.operand === 4 ? compare.version : compare.operand === 5 ? compare.createRevision : compare.modRevision;
  return writeVarint(target, offset + 1, value);
}
