/** Decodes a transaction in steps. With nesting, a valid one can hold hundreds of thousands of operations. */
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { EtcdError } from "../errors.ts";
import { entryTxnDepthMax, readCompare, readRequestOp, txnDepthMax, txnFields } from "./txn-request.ts";
import type { Compare, RequestOp, TxnRequest } from "./types.ts";
import { WireReader } from "./wire-reader.ts";

/** Applied while decoding, so that nothing is allocated after the first violation. */
export interface TxnChecks {
  /** `--max-txn-ops`. */
  readonly opsMax: number;
  compare(compare: Compare): void;
  /** Not called for a nested transaction, only for its contents. */
  operation(op: RequestOp): void;
}

const unchecked: TxnChecks = { opsMax: Infinity, compare: () => undefined, operation: () => undefined };
const compareTag = 0x0a;
const successTag = 0x12;
const failureTag = 0x1a;
const nestedTxnTag = 0x22;

/**
 * @param bytes - normalized (wide-request.ts) or from the Raft log. The result holds views of them.
 * @throws {WireError}; {EtcdError} `tooManyOps`, and what `checks` throws.
 */
export function decodeWideTxn(bytes: Uint8Array, meter: WorkMeter, checks = unchecked): Steps<TxnRequest> {
  const reader = checks === unchecked ? WireReader.lenient(bytes) : new WireReader(bytes);

  function* transaction(opsMax: number, levelsLeft: number): Steps<TxnRequest> {
    if (levelsLeft < 0) throw new EtcdError("tooManyOps");
    const opsLeft = opsMax - (yield* longestList(opsMax));
    const txn: TxnRequest = { compare: [], success: [], failure: [] };
    while (reader.hasMore) {
      if (meter.spend()) yield;
      const tag = reader.tag();
      if (tag !== compareTag && tag !== successTag && tag !== failureTag) {
        reader.unknown(tag, txnFields);
        continue;
      }
      const outer = reader.enter();
      if (tag === compareTag) txn.compare.push(compare());
      else (tag === successTag ? txn.success : txn.failure).push(yield* operation(opsLeft, levelsLeft));
      reader.leave(outer);
    }
    return txn;
  }

  function* longestList(opsMax: number): Steps<number> {
    const start = reader.at;
    const counts = [0, 0, 0, 0];
    while (reader.hasMore) {
      const tag = reader.tag();
      if (tag <= failureTag && ++counts[tag >>> 3] > opsMax) throw new EtcdError("tooManyOps");
      reader.skip(tag);
      if (meter.spend()) yield;
    }
    reader.at = start;
    return Math.max(...counts);
  }

  function compare(): Compare {
    const decoded = readCompare(reader);
    checks.compare(decoded);
    return decoded;
  }

  function* operation(opsMax: number, levelsLeft: number): Steps<RequestOp> {
    const start = reader.at;
    if (reader.hasMore && reader.tag() === nestedTxnTag && reader.length() === reader.end - reader.at) {
      return { kind: "txn", txn: yield* transaction(opsMax, levelsLeft - 1) };
    }
    reader.at = start;
    const op = readRequestOp(reader, levelsLeft);
    checks.operation(op);
    return op;
  }

  return transaction(checks.opsMax, checks === unchecked ? entryTxnDepthMax : txnDepthMax);
}
