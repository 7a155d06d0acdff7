/** Classifies a write by its claim to the space reserve. */
import type { Store } from "../../mvcc/store.ts";
import type { PutRequest, TxnRequest } from "../../wire/hot/types.ts";
import { isCoordinationKey } from "../contract/coordination-key.ts";
import type { WriteClass } from "../contract/space.ts";
import { reserveShares } from "./headroom.ts";
import { objectStateOf } from "./kubernetes-value.ts";

/** Classifying a put reads the key's value, so a transaction with more puts than this counts as ordinary. */
const CLASSIFIED_PUTS_MAX = 16;
/** A value may grow by this much and still count as not growing. */
const GROWTH_BYTES_MAX = 256;
/** A terminating object also gains conditions and managed fields, as a namespace does. */
const TERMINATING_GROWTH_BYTES_MAX = 4_096;
/** Key and value of a lock or an election candidate. */
const LOCK_BYTES_MAX = 1_024;

/** @param presentBytes - the size of the key's current value; undefined if the key does not exist. */
export function classifyPut(put: PutRequest, presentBytes: number | undefined): WriteClass {
  const { key, value, lease } = put;
  const bytes = key.length + value.length;
  const state = objectStateOf(value);
  const isCoordination = isCoordinationKey(key, value.length);
  // Kubernetes Events are small and have a lease too, but they are ordinary data.
  const mayBeLock = state === undefined && bytes <= LOCK_BYTES_MAX;
  if (presentBytes === undefined) return isCoordination || (mayBeLock && lease !== 0n) ? "acquisition" : "ordinary";
  // The stored value is written again, which the request's cost does not show.
  if (put.ignoreValue && presentBytes > LOCK_BYTES_MAX) return "ordinary";
  const growth = value.length - presentBytes;
  if (growth <= GROWTH_BYTES_MAX && (isCoordination || mayBeLock)) return isCoordination ? "election" : "renewal";
  if (isCoordination) return "acquisition";
  const mayTerminate = state === "terminating" || state === "opaque";
  if (mayTerminate && growth <= GROWTH_BYTES_MAX) return "deletion";
  if (mayTerminate && growth <= TERMINATING_GROWTH_BYTES_MAX) return state === "opaque" ? "acquisition" : "deletion";
  if (growth > GROWTH_BYTES_MAX) return "ordinary";
  // In an unknown format, adding a deletion mark or removing a finalizer shows only as a change of size.
  return state === undefined && growth !== 0 ? "deletion" : "update";
}

export function lowestClassOf(puts: Iterable<PutRequest>, store: Pick<Store, "valueBytesOf">): WriteClass {
  let lowest: WriteClass = "election";
  let count = 0;
  for (const put of puts) {
    if (++count > CLASSIFIED_PUTS_MAX) return "ordinary";
    const writeClass = classifyPut(put, store.valueBytesOf(put.key));
    if (reserveShares[writeClass] < reserveShares[lowest]) lowest = writeClass;
  }
  return lowest;
}

/** The puts of both branches, at any depth. */
export function* putsOf({ success, failure }: TxnRequest): Generator<PutRequest> {
  for (const operation of [...success, ...failure]) {
    if (operation.kind === "put") yield operation.put;
    else if (operation.kind === "txn") yield* putsOf(operation.txn);
  }
}
