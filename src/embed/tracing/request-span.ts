/**
 * The child spans that describe a request, as in etcd 3.7: `range`, `put`, `txn` and so on, and `watch` and
 * `lease_renew` on streams. A request that was rejected before it was handled has none.
 *
 * @see etcd 3.7 server/etcdserver/v3_server.go
 */
import type { HandledCall } from "../../grpc/calls.ts";
import { isReadOnly } from "../../server/services/txn-check.ts";
import type {
  CompactionRequest,
  LeaseGrantRequest,
  LeaseRevokeRequest,
  WatchCreateRequest,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import type { PutSummary } from "../../wire/hot/request-text.ts";
import { decodeTxnRequest } from "../../wire/hot/txn-request.ts";
import type { DeleteRangeRequest, RangeRequest, RequestOp, TxnRequest } from "../../wire/hot/types.ts";
import type { Attributes } from "./span-encoder.ts";

export interface RequestSpan {
  readonly name: string;
  readonly attributes: Attributes;
  /** The request was a Raft proposal. */
  readonly isProposal: boolean;
}

const text = (bytes: Uint8Array): string => Buffer.from(bytes).toString();

const spanBuilders: Readonly<Record<string, (request: unknown) => RequestSpan>> = {
  "/etcdserverpb.KV/Range": (request) => {
    const range = request as RangeRequest;
    return readSpan("range", { ...rangeAttributes(range), keys_only: range.keysOnly });
  },
  "/etcdserverpb.KV/RangeStream": (request) => readSpan("range_streaming", rangeAttributes(request as RangeRequest)),
  "/etcdserverpb.KV/Put": (request) => writeSpan("put", { key: text((request as PutSummary).key) }),
  "/etcdserverpb.KV/DeleteRange": (request) => {
    const { key, rangeEnd } = request as DeleteRangeRequest;
    return writeSpan("delete_range", { range_begin: text(key), range_end: text(rangeEnd) });
  },
  "/etcdserverpb.KV/Txn": (request) => txnSpan(decodeTxnRequest(request as Uint8Array)),
  "/etcdserverpb.KV/Compact": (request) => {
    const { physical, revision } = request as CompactionRequest;
    return writeSpan("compact", { is_physical: physical, rev: revision });
  },
  "/etcdserverpb.Lease/LeaseGrant": (request) => {
    const { ID, TTL } = request as LeaseGrantRequest;
    return writeSpan("lease_grant", { id: ID, ttl: TTL });
  },
  "/etcdserverpb.Lease/LeaseRevoke": (request) => writeSpan("lease_revoke", { id: (request as LeaseRevokeRequest).ID }),
};

/** Builds the span from the request that the handler recorded; undefined if it recorded none. */
export function requestSpan({ method, request }: HandledCall): RequestSpan | undefined {
  return request === undefined ? undefined : spanBuilders[method.path]?.(request);
}

/** @param key - the watched key. */
export function watchSpan(key: Uint8Array, request: WatchCreateRequest): RequestSpan {
  const { rangeEnd, startRevision, progressNotify, prevKv, fragment } = request;
  // A single zero byte means "to the last key", which etcd represents as an empty range end.
  const isOpen = rangeEnd.length === 1 && rangeEnd[0] === 0;
  return readSpan("watch", {
    key: text(key),
    range_end: isOpen ? "" : text(rangeEnd),
    start_rev: startRevision,
    progress_notify: progressNotify,
    prev_kv: prevKv,
    fragment,
  });
}

export function renewalSpan(leaseId: bigint): RequestSpan {
  return readSpan("lease_renew", { id: leaseId });
}

function readSpan(name: string, attributes: Attributes): RequestSpan {
  return { name, attributes, isProposal: false };
}

function writeSpan(name: string, attributes: Attributes): RequestSpan {
  return { name, attributes, isProposal: true };
}

function rangeAttributes({ key, rangeEnd, revision, limit, countOnly }: RangeRequest): Attributes {
  return { range_begin: text(key), range_end: text(rangeEnd), rev: revision, limit, count_only: countOnly };
}

function txnSpan(txn: TxnRequest): RequestSpan {
  const { compare, success, failure } = txn;
  const isRead = isReadOnly(txn);
  const put = success.find((op) => op.kind === "put");
  const attributes = {
    compare_first_key: text(compare.find(({ key }) => key.length > 0)?.key ?? new Uint8Array(0)),
    success_first_key: success.map(keyOf).find((key) => key !== "") ?? "",
    success_first_type: success.length === 0 ? "" : opNames[success[0].kind],
    success_first_lease: put === undefined ? -1n : put.put.lease,
    compare_len: compare.length,
    success_len: success.length,
    failure_len: failure.length,
    read_only: isRead,
  };
  return { name: "txn", attributes, isProposal: !isRead };
}

const opNames: Readonly<Record<RequestOp["kind"], string>> = {
  put: "put",
  range: "range",
  deleteRange: "delete_range",
  txn: "txn",
  none: "",
};

function keyOf(op: RequestOp): string {
  if (op.kind === "put") return text(op.put.key);
  if (op.kind === "range") return text(op.range.key);
  return op.kind === "deleteRange" ? text(op.deleteRange.key) : "";
}
