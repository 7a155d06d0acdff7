/**
 * The permissions that each request requires. The same checks run before a request is proposed, when its entry is
 * applied, and when it is served without a proposal. Order matters: the first rejection is returned. Source: etcd
 * server/etcdserver/apply/apply_auth.go.
 */
import { unreachable } from "../base/assert.ts";
import { emptyBytes } from "../base/bytes.ts";
import type { Steps } from "../base/steps.ts";
import type { DeleteRangeRequest, PutRequest, RequestOp, TxnRequest } from "../wire/hot/types.ts";
import type { Authorizer } from "./authorizer.ts";
import type { Caller } from "./caller.ts";
import { isInverted } from "./key-intervals.ts";

/** Lists the keys attached to a lease. An unknown lease has no keys. */
export interface LeasedKeys {
  keysOf(leaseId: bigint): Iterable<Uint8Array>;
}

type KeyRange = Pick<DeleteRangeRequest, "key" | "rangeEnd">;

/** @throws {EtcdError} as `Authorizer.requireRead`. */
export function* requirePut(
  authorizer: Authorizer,
  leases: LeasedKeys,
  caller: Caller,
  request: PutRequest,
): Steps<void> {
  authorizer.requireWrite(caller, request.key, emptyBytes);
  // A client that attaches a key to a lease could delete the lease's other keys by letting it expire.
  if (request.lease !== 0n) yield* requireLeaseWrite(authorizer, leases, caller, request.lease);
  if (request.prevKv) authorizer.requireRead(caller, request.key, emptyBytes);
}

export function* requireRange(authorizer: Authorizer, caller: Caller, { key, rangeEnd }: KeyRange): Steps<void> {
  if (isInverted(key, rangeEnd)) yield* authorizer.prepareInvertedRanges(caller);
  authorizer.requireRead(caller, key, rangeEnd);
}

export function* requireDeleteRange(authorizer: Authorizer, caller: Caller, request: DeleteRangeRequest): Steps<void> {
  if (isInverted(request.key, request.rangeEnd)) yield* authorizer.prepareInvertedRanges(caller);
  authorizer.requireWrite(caller, request.key, request.rangeEnd);
  if (request.prevKv) authorizer.requireRead(caller, request.key, request.rangeEnd);
}

/** Checks all compares and both branches recursively, because the choice of branch itself reveals information. */
export function* requireTxn(
  authorizer: Authorizer,
  leases: LeasedKeys,
  caller: Caller,
  request: TxnRequest,
): Steps<void> {
  for (const compare of request.compare) {
    yield* requireRange(authorizer, caller, compare);
    if (authorizer.meter.spend()) yield;
  }
  for (const op of request.success) yield* requireOp(authorizer, leases, caller, op);
  for (const op of request.failure) yield* requireOp(authorizer, leases, caller, op);
}

/** The top-level ranges of a transaction, which only the proposer checks up to etcd 3.6. */
export function* requireTopRanges(authorizer: Authorizer, caller: Caller, request: TxnRequest): Steps<void> {
  for (const ops of [request.success, request.failure]) {
    for (const op of ops) {
      if (op.kind === "range") yield* requireRange(authorizer, caller, op.range);
      if (authorizer.meter.spend()) yield;
    }
  }
}

/** Requires write permission on every key of a lease, in order to revoke it, renew it or attach a key. */
export function* requireLeaseWrite(
  authorizer: Authorizer,
  leases: LeasedKeys,
  caller: Caller,
  leaseId: bigint,
): Steps<void> {
  if (authorizer.isAdmin(caller)) return;
  for (const key of leases.keysOf(leaseId)) {
    authorizer.requireWrite(caller, key, emptyBytes);
    if (authorizer.meter.spend()) yield;
  }
}

/** Requires read permission on every key of a lease, in order to list the keys. */
export function* requireLeaseRead(
  authorizer: Authorizer,
  leases: LeasedKeys,
  caller: Caller,
  leaseId: bigint,
): Steps<void> {
  if (authorizer.isAdmin(caller)) return;
  for (const key of leases.keysOf(leaseId)) {
    authorizer.requireRead(caller, key, emptyBytes);
    if (authorizer.meter.spend()) yield;
  }
}

function* requireOp(authorizer: Authorizer, leases: LeasedKeys, caller: Caller, op: RequestOp): Steps<void> {
  if (authorizer.meter.spend()) yield;
  switch (op.kind) {
    case "range":
      return yield* requireRange(authorizer, caller, op.range);
    case "put":
      return yield* requirePut(authorizer, leases, caller, op.put);
    case "deleteRange":
      return yield* requireDeleteRange(authorizer, caller, op.deleteRange);
    case "txn":
      return yield* requireTxn(authorizer, leases, caller, op.txn);
    case "none":
      return;
    default:
      return unreachable(op);
  }
}
