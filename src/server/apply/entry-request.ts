/**
 * The request in a log entry: InternalRaftRequest, or a bare v2 request, which members before 3.6 wrote for membership
 * and version updates. They can be distinguished because the v2 form does not parse as the other.
 */
import { InvariantError } from "../../base/assert.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { EtcdError } from "../../wire/errors.ts";
import { Request as OldRequest } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import { decodeRaftRequest, type RaftRequest, type TxnReader } from "../../wire/hot/raft-request.ts";
import { entryTxnDepthMax } from "../../wire/hot/txn-request.ts";
import { decodeWideTxn } from "../../wire/hot/wide-txn.ts";
import { StartError } from "../contract/start-error.ts";

export type EntryRequest =
  | RaftRequest
  | { readonly id: bigint; readonly kind: "v2Request"; readonly v2Request: OldRequest };

/** @throws {InvariantError} when the bytes are neither: the WAL's checksums passed, so a program wrote invalid data. */
export function decodeEntryRequest(bytes: Uint8Array, readTxn?: TxnReader): EntryRequest {
  let request: RaftRequest;
  try {
    request = decodeRaftRequest(bytes, readTxn);
  } catch (cause) {
    if (cause instanceof EtcdError) throw tooDeep();
    return decodeV2(bytes, cause);
  }
  if (request.kind === "v2") return { id: request.v2.ID, kind: "v2Request", v2Request: request.v2 };
  return request;
}

/** Only a longer entry can hold a transaction that needs {@link decodeLongEntryRequest}. */
export const shortEntryBytesMax = 16 * 1024;

/** As {@link decodeEntryRequest}, but decodes a transaction in steps. */
export function* decodeLongEntryRequest(bytes: Uint8Array, meter: WorkMeter): Steps<EntryRequest> {
  let txnBytes = bytes;
  const request = decodeEntryRequest(bytes, (reader) => {
    txnBytes = bytes.subarray(reader.at, reader.end);
    return { compare: [], success: [], failure: [] };
  });
  try {
    return request.kind === "txn" ? { ...request, txn: yield* decodeWideTxn(txnBytes, meter) } : request;
  } catch (error) {
    throw error instanceof EtcdError ? tooDeep() : error;
  }
}

/** Skipping the entry would make this member diverge, so it stops. */
function tooDeep(): StartError {
  return new StartError(
    `an upstream member has committed a transaction with more than ${entryTxnDepthMax} levels of nesting, which quorate cannot ` +
      "apply; lower --max-txn-ops on the upstream members, then replace this member once they have taken a snapshot",
  );
}

function decodeV2(bytes: Uint8Array, cause: unknown): EntryRequest {
  try {
    const v2Request = OldRequest.decode(bytes);
    // Almost any message decodes as a v2 request, but without a method.
    if (v2Request.Method !== "") return { id: v2Request.ID, kind: "v2Request", v2Request };
  } catch {
    // Report the InternalRaftRequest decoding error instead.
  }
  throw new InvariantError("an entry in the log is not a request of any known form", { cause });
}
