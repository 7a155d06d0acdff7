/**
 * Wraps each top-level range of a transaction that specifies a revision in a nested transaction, and unwraps the
 * responses.
 *
 *     success: [Range at 5, Put]   ──►   success: [Txn{success: [Range at 5]}, Put]
 *
 * Such a range fails the transaction if its revision is compacted or in the future. Up to etcd 3.6 only the proposer
 * checks a top-level range, so the proposer would write nothing while its peers write. Every version checks a nested
 * range on every member. The writes stay at the top level, because etcd before 3.5.33 does not count nested puts under
 * the NOSPACE alarm.
 */
import { assert } from "../../base/assert.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { MessageBuilder } from "../message-builder.ts";
import type { RequestOp, ResponseOp, TxnRequest, TxnResponse } from "./types.ts";
import { WireReader } from "./wire-reader.ts";

const successField = 2;
const failureField = 3;
/** `RequestOp.request_txn`. */
const txnField = 4;

export interface NestedRanges {
  /** The transaction to propose; owned. */
  readonly bytes: Uint8Array;
  /** The positions of the wrapped ranges in each branch. */
  readonly success: readonly number[];
  readonly failure: readonly number[];
}

export function hasRevisionRange({ success, failure }: TxnRequest): boolean {
  return success.some(isRangeAtRevision) || failure.some(isRangeAtRevision);
}

/** @param bytes - the canonical encoding of `request`. */
export function* nestRanges(bytes: Uint8Array, request: TxnRequest, meter: WorkMeter): Steps<NestedRanges> {
  const reader = new WireReader(bytes);
  const output = new MessageBuilder();
  const success = { ops: request.success, next: 0, wrapped: [] as number[] };
  const failure = { ops: request.failure, next: 0, wrapped: [] as number[] };
  while (reader.hasMore) {
    const field = reader.tag() >>> 3;
    let value = reader.view();
    const branch = field === successField ? success : field === failureField ? failure : undefined;
    if (branch !== undefined && isRangeAtRevision(branch.ops[branch.next++])) {
      branch.wrapped.push(branch.next - 1);
      value = messageOf(txnField, messageOf(successField, value));
    }
    output.bytesField(field, value);
    if (meter.spendBytes(value.length)) yield;
  }
  return { bytes: output.bytes, success: success.wrapped, failure: failure.wrapped };
}

/** The response that the client's own transaction would have had. */
export function unnestRanges({ succeeded, responses }: TxnResponse, nested: NestedRanges): TxnResponse {
  const unwrapped: ResponseOp[] = [...responses];
  for (const position of succeeded ? nested.success : nested.failure) {
    const wrapper = responses[position];
    assert(wrapper.kind === "txn", "a wrapped range has the response of a transaction");
    [unwrapped[position]] = wrapper.txn.responses;
  }
  return { succeeded, responses: unwrapped };
}

function isRangeAtRevision(op: RequestOp): boolean {
  return op.kind === "range" && op.range.revision !== 0;
}

function messageOf(field: number, value: Uint8Array): Uint8Array {
  const message = new MessageBuilder();
  message.bytesField(field, value);
  return message.bytes;
}
