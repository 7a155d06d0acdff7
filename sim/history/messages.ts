/** Converts between a history's requests and results and etcd's API messages. */
import { messageOf } from "../../src/base/errors.ts";
import { Code, reasons } from "../../src/wire/errors.ts";
import { ClientError } from "../../src/client/client-error.ts";
import { Event_EventType, type KeyValue } from "../../src/wire/gen/mvccpb/kv.ts";
import * as rpc from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type {
  Compare,
  FailureReason,
  KvRequest,
  KvResult,
  Outcome,
  Pair,
  PutRequest,
  RangeRequest,
  TxnRequest,
  WatchEvent,
  WatchMessage,
} from "./history.ts";
import { abbreviate, expand } from "./padding.ts";

/** Bytes of a key or value; each character is a byte. */
export function toBytes(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, "latin1"));
}

export function toText(bytes: Uint8Array): string {
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength).toString("latin1");
}

export function toRangeMessage(request: RangeRequest): rpc.RangeRequest {
  return rpc.RangeRequest.fromPartial({
    key: toBytes(request.key),
    rangeEnd: toBytes(request.end ?? ""),
    revision: BigInt(request.revision ?? 0),
    limit: BigInt(request.limit ?? 0),
    serializable: request.isSerializable === true,
  });
}

/** Puts request the previous pair, which constrains the order of operations. */
export function toPutMessage({ key, value, lease, ignoresValue }: PutRequest): rpc.PutRequest {
  return rpc.PutRequest.fromPartial({
    key: toBytes(key),
    value: expand(value) ?? toBytes(value),
    lease: BigInt(lease ?? 0),
    prevKv: true,
    ignoreValue: ignoresValue === true,
  });
}

export function toTxnMessage(request: TxnRequest): rpc.TxnRequest {
  return rpc.TxnRequest.fromPartial({
    compare: request.compare.map(toCompareMessage),
    success: request.success.map(toOperation),
    failure: request.failure.map(toOperation),
  });
}

function toOperation(request: KvRequest): rpc.RequestOp {
  switch (request.kind) {
    case "range":
      return { requestRange: toRangeMessage(request) };
    case "put":
      return { requestPut: toPutMessage(request) };
    case "delete": {
      const fields = { key: toBytes(request.key), rangeEnd: toBytes(request.end ?? "") };
      return { requestDeleteRange: rpc.DeleteRangeRequest.fromPartial(fields) };
    }
    case "txn":
      return { requestTxn: toTxnMessage(request) };
  }
}

const comparisons = { "=": "EQUAL", "!=": "NOT_EQUAL", "<": "LESS", ">": "GREATER" } as const;
const targets = { value: "VALUE", modRevision: "MOD", createRevision: "CREATE", version: "VERSION" } as const;

function toCompareMessage({ key, target, is, to }: Compare): rpc.Compare {
  return rpc.Compare.fromPartial({
    key: toBytes(key),
    result: rpc.Compare_CompareResult[comparisons[is]],
    target: rpc.Compare_CompareTarget[targets[target]],
    ...(target === "value" ? { value: toBytes(String(to)) } : { [target]: BigInt(to) }),
  });
}

const revisionOf = (header: rpc.ResponseHeader | undefined): number => Number(header?.revision ?? 0n);

/** The nested responses of a transaction have no term. */
function fromHeader(header: rpc.ResponseHeader | undefined): Pick<KvResult, "revision" | "term"> {
  return { revision: revisionOf(header), ...(header?.raftTerm ? { term: Number(header.raftTerm) } : {}) };
}

export function fromRange({ header, kvs, count }: rpc.RangeResponse): KvResult {
  return { kind: "range", ...fromHeader(header), pairs: kvs.map(toPair), count: Number(count) };
}

export function fromPut({ header, prevKv }: rpc.PutResponse): KvResult {
  return { kind: "put", ...fromHeader(header), previous: prevKv === undefined ? null : toPair(prevKv) };
}

export function fromDelete({ header, deleted }: rpc.DeleteRangeResponse): KvResult {
  return { kind: "delete", ...fromHeader(header), deleted: Number(deleted) };
}

export function fromTxn({ header, succeeded, responses }: rpc.TxnResponse): KvResult {
  return { kind: "txn", ...fromHeader(header), succeeded, responses: responses.map(fromOperation) };
}

function fromOperation({ responseRange, responsePut, responseDeleteRange, responseTxn }: rpc.ResponseOp): KvResult {
  if (responseRange !== undefined) return fromRange(responseRange);
  if (responsePut !== undefined) return fromPut(responsePut);
  if (responseDeleteRange !== undefined) return fromDelete(responseDeleteRange);
  if (responseTxn !== undefined) return fromTxn(responseTxn);
  throw new Error("a nested response of a transaction is empty");
}

export function toPair({ key, value, createRevision, modRevision, version, lease }: KeyValue): Pair {
  return {
    key: toText(key),
    value: abbreviate(value) ?? toText(value),
    createRevision: Number(createRevision),
    modRevision: Number(modRevision),
    version: Number(version),
    lease: String(lease),
  };
}

export function toWatchMessage(response: rpc.WatchResponse, at: number): WatchMessage {
  const revision = revisionOf(response.header);
  if (response.canceled) return { kind: "cancelled", at, compactRevision: Number(response.compactRevision) };
  if (response.created) return { kind: "created", at, revision };
  if (response.events.length === 0) return { kind: "progress", at, revision };
  const events = response.events.map(({ type, kv, prevKv }): WatchEvent => {
    if (kv === undefined) throw new Error("an event has no pair");
    const { key, value, modRevision, createRevision, version } = toPair(kv);
    const previous = prevKv === undefined ? {} : { previous: pick(toPair(prevKv)) };
    if (type === Event_EventType.DELETE) return { type: "delete", key, modRevision, ...previous };
    return { type: "put", key, value, modRevision, createRevision, version, ...previous };
  });
  return { kind: "events", at, revision, events, ...(response.fragment ? { isFragment: true } : {}) };
}

function pick({ value, modRevision }: Pair): { value: string; modRevision: number } {
  return { value, modRevision };
}

/** Errors that depend on the replicated state, so that a model can check them. */
const checkedErrors: ReadonlyMap<string, FailureReason> = new Map([
  [reasons.compacted.message, "compacted"],
  [reasons.futureRevision.message, "futureRevision"],
  [reasons.leaseNotFound.message, "leaseNotFound"],
  [reasons.leaseExists.message, "leaseExists"],
  [reasons.keyNotFound.message, "keyNotFound"],
]);

/** Errors that guarantee no effect: the request is rejected before it is proposed, or identically by all members. */
const definiteErrors: ReadonlySet<string> = new Set([
  reasons.noSpace.message,
  reasons.tooManyRequests.message,
  reasons.notSupportedForLearner.message,
  reasons.corrupt.message,
  reasons.tooManyOps.message,
  reasons.duplicateKey.message,
]);

/** The outcome of a request that was sent at most once. When in doubt, it is unknown. */
export function outcomeOfError(error: unknown): Outcome {
  const message = messageOf(error);
  if (!(error instanceof ClientError)) return { kind: "unknown", message };
  const { description, code } = error;
  const reason = checkedErrors.get(description);
  if (reason !== undefined) return { kind: "failed", reason, message };
  // The client never had a connection, so it sent nothing.
  const neverSent = code === Code.DeadlineExceeded && description.startsWith("latest balancer error");
  if (neverSent || definiteErrors.has(description)) return { kind: "failed", reason: "other", message };
  return { kind: "unknown", message };
}
