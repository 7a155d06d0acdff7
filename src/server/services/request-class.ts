/** Classifies the key-value requests of a tenant that has used its turn. */
import { asBuffer } from "../../base/bytes.ts";
import { decodePutRequest, decodeRangeRequest } from "../../wire/hot/kv-requests.ts";
import { decodeTxnRequest } from "../../wire/hot/txn-request.ts";
import type { PutRequest } from "../../wire/hot/types.ts";
import { isWideTxn } from "../../wire/wide-request.ts";
import { decodeRequest } from "../../wire/wire-error.ts";
import { isCoordinationKey } from "../contract/coordination-key.ts";
import { isReadOnly } from "./txn-check.ts";

/** Health checks and Kubernetes' coordination are urgent, and never wait. */
export type RequestClass = "read" | "write" | "urgent read" | "urgent write";

/** @throws {EtcdError} if the request is malformed. */
export type Classifier = (bytes: Uint8Array) => RequestClass;

/** What `etcdctl endpoint health` and the API server read. */
const healthKey = /(?:^|\/)health$/;
const healthKeyBytesMax = 256;

export function classifyRange(bytes: Uint8Array): RequestClass {
  const { key, rangeEnd } = decodeRequest(decodeRangeRequest, bytes);
  if (rangeEnd.length > 0) return "read";
  const isHealthCheck = key.length <= healthKeyBytesMax && healthKey.test(asBuffer(key).toString("latin1"));
  return isHealthCheck || isCoordinationKey(key, 0) ? "urgent read" : "read";
}

export function classifyPut(bytes: Uint8Array): RequestClass {
  return classOfPut(decodeRequest(decodePutRequest, bytes));
}

export function classifyTxn(bytes: Uint8Array): RequestClass {
  // Too expensive to decode here.
  if (isWideTxn(bytes)) return "write";
  const txn = decodeRequest(decodeTxnRequest, bytes);
  if (isReadOnly(txn)) return "read";
  const { compare, success, failure } = txn;
  const reads = [...compare, ...failure.map((op) => (op.kind === "range" ? op.range : undefined))];
  const isGuardedPut = success.length === 1 && reads.length <= 2 && reads.every((read) => read?.rangeEnd.length === 0);
  return isGuardedPut && success[0].kind === "put" ? classOfPut(success[0].put) : "write";
}

function classOfPut({ key, value }: PutRequest): RequestClass {
  return isCoordinationKey(key, value.length) ? "urgent write" : "write";
}
