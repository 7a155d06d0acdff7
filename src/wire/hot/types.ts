/**
 * The messages of the hot path, as used by the store, the apply loop and the watch hub.
 *
 * They follow etcd's rpc.proto field by field, with these conventions:
 * - Absent and zero are the same. Absent bytes are the shared `emptyBytes`; an absent `rangeEnd` is empty.
 * - An int64 counter (revision, limit, version) is a `number`. A client may send any value up to 2^63 - 1; it is
 *   saturated at ±(2^53 - 1), which no counter reaches, so comparisons keep their meaning.
 * - Identifiers (lease, watch, member, cluster, request) are `bigint`.
 * - Enums are plain numbers: a client may send undefined values, and etcd does not validate them while decoding.
 * - Decoded bytes are views of the input and are valid as long as the input is.
 */
import type { Steps } from "../../base/steps.ts";
import type { Wait } from "../../base/waits.ts";

export const SortOrder = { None: 0, Ascend: 1, Descend: 2 } as const;
export const SortTarget = { Key: 0, Version: 1, Create: 2, Mod: 3, Value: 4 } as const;

export interface RangeRequest {
  key: Uint8Array;
  /** Empty: just `key`. One zero byte: every key from `key` on. */
  rangeEnd: Uint8Array;
  /** Maximum number of keys to return; 0 or less means no limit. */
  limit: number;
  /** Revision to read at; 0 or less means current. */
  revision: number;
  /** One of {@link SortOrder}, or an unknown number, which validation rejects. */
  sortOrder: number;
  /** One of {@link SortTarget}, or an unknown number, which validation rejects. */
  sortTarget: number;
  serializable: boolean;
  keysOnly: boolean;
  countOnly: boolean;
  minModRevision: number;
  maxModRevision: number;
  minCreateRevision: number;
  maxCreateRevision: number;
}

export interface PutRequest {
  key: Uint8Array;
  value: Uint8Array;
  /** 0n: no lease. */
  lease: bigint;
  prevKv: boolean;
  ignoreValue: boolean;
  ignoreLease: boolean;
}

export interface DeleteRangeRequest {
  key: Uint8Array;
  rangeEnd: Uint8Array;
  prevKv: boolean;
}

export const CompareResult = { Equal: 0, Greater: 1, Less: 2, NotEqual: 3 } as const;
export const CompareTarget = { Version: 0, Create: 1, Mod: 2, Value: 3, Lease: 4 } as const;

/** Field number of the `target_union` member that is set; 0 if none is. */
export type CompareOperand = 0 | 4 | 5 | 6 | 7 | 8;

/**
 * One condition of a transaction. Only the field selected by `operand` is set. The other operands are zero or empty,
 * which is also the value that etcd compares with if `target` and `operand` do not match.
 */
export interface Compare {
  /** One of {@link CompareResult}. With an unknown number, the comparison is always true. */
  result: number;
  /** One of {@link CompareTarget}. With an unknown number, both sides compare as equal. */
  target: number;
  key: Uint8Array;
  rangeEnd: Uint8Array;
  operand: CompareOperand;
  version: number;
  createRevision: number;
  modRevision: number;
  value: Uint8Array;
  lease: bigint;
}

export type RequestOp =
  | { readonly kind: "range"; readonly range: RangeRequest }
  | { readonly kind: "put"; readonly put: PutRequest }
  | { readonly kind: "deleteRange"; readonly deleteRange: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly txn: TxnRequest }
  | { readonly kind: "none" };

export interface TxnRequest {
  compare: Compare[];
  success: RequestOp[];
  failure: RequestOp[];
}

/** One stored pair, as `mvccpb.KeyValue`. A tombstone's value holds only the key. */
export interface KeyValue {
  key: Uint8Array;
  createRevision: number;
  modRevision: number;
  version: number;
  value: Uint8Array;
  /** 0n: no lease. */
  lease: bigint;
}

/** `kvs` are encoded {@link KeyValue}s as stored, borrowed until the response is written. */
export interface RangeResponse {
  kvs: readonly Uint8Array[];
  more: boolean;
  count: number;
  deferred?: DeferredPairs | undefined;
}

/**
 * Stands in for the pairs of a response if they are too large to keep in memory, or if reading them would delay
 * applying an entry. Only response-parts.ts encodes them.
 */
export interface DeferredPairs {
  /** Encoded size, including tags and lengths. */
  readonly bytes: number;
  /** The number of pairs. */
  readonly length: number;
  /** The memory that {@link encode} uses. */
  readonly bufferBytes: number;
  /** The pairs as fields with `tag`. Each chunk is valid until the next is requested. */
  encode(tag: number): Iterable<Uint8Array | Wait>;
  /** Reads all pairs into memory. */
  read(): Steps<Uint8Array[]>;
}

export interface PutResponse {
  prevKv: Uint8Array | undefined;
  deferred?: DeferredPairs | undefined;
}

export interface DeleteRangeResponse {
  deleted: number;
  prevKvs: readonly Uint8Array[];
  deferred?: DeferredPairs | undefined;
}

/** The header of an inner response has only `revision`; the header of a nested transaction is empty. */
export type ResponseOp =
  | { readonly kind: "range"; readonly revision: number; readonly range: RangeResponse }
  | { readonly kind: "put"; readonly revision: number; readonly put: PutResponse }
  | { readonly kind: "deleteRange"; readonly revision: number; readonly deleteRange: DeleteRangeResponse }
  | { readonly kind: "txn"; readonly txn: TxnResponse };

export interface TxnResponse {
  succeeded: boolean;
  responses: readonly ResponseOp[];
}

export const EventType = { Put: 0, Delete: 1 } as const;
export type EventType = (typeof EventType)[keyof typeof EventType];

/** `events` are complete fields from `encodeEvent` (watch.ts), shared by all watchers that receive the event. */
export interface WatchResponse {
  /** -1n in the response to a progress request or to a rejected create request. */
  watchId: bigint;
  created: boolean;
  canceled: boolean;
  /** Set if the watch was cancelled because its start revision is compacted; otherwise 0. */
  compactRevision: number;
  cancelReason: string;
  fragment: boolean;
  events: readonly Uint8Array[];
}
