/**
 * etcd's warnings about entries that were slow to apply or failed. They include the request, with values replaced by
 * their sizes, and the size of the response. Source: etcd server/etcdserver/txn/util.go,
 * api/etcdserverpb/raft_internal_stringer.go.
 */
import { hex16 } from "../../base/hex.ts";
import { formatDuration } from "../../base/duration.ts";
import type { Logger } from "../../platform/logger.ts";
import type { EtcdError } from "../../wire/errors.ts";
import { sizeOfDeleteRangeResponse, sizeOfPutResponse } from "../../wire/hot/kv-responses.ts";
import { sizeOfTxnResponse } from "../../wire/hot/txn-response.ts";
import type { TxnRequest } from "../../wire/hot/types.ts";
import { deleteRangeText, putText, txnText } from "../../wire/hot/request-text.ts";
import type { EntryRequest } from "./entry-request.ts";
import type { ApplyResult } from "../contract/apply-result.ts";

/** Formatting a larger transaction would itself block the event loop. */
const loggedOpsMax = 1024;

export interface SlowApply {
  readonly tookMs: number;
  /** `--warning-apply-duration`. */
  readonly expectedMs: number;
  readonly request: EntryRequest;
  readonly result: ApplyResult | undefined;
  readonly error: EtcdError | undefined;
}

export function warnOfSlowApply(log: Logger, { tookMs, expectedMs, ...applied }: SlowApply): void {
  log.warn("apply request took too long", {
    took: formatDuration(tookMs),
    "expected-duration": formatDuration(expectedMs),
    prefix: "",
    ...outcome(applied),
  });
}

export function warnOfFailedApply(log: Logger, { tookMs, ...applied }: Omit<SlowApply, "expectedMs">): void {
  log.warn("failed to apply request", { took: formatDuration(tookMs), ...outcome(applied) });
}

function outcome({ request, result, error }: Pick<SlowApply, "request" | "result" | "error">): Record<string, string> {
  return {
    request: entryText(request),
    response: result === undefined || isTooWide(request) ? "" : sizeText(result),
    ...(error === undefined ? {} : { error: error.message }),
  };
}

function isTooWide(request: EntryRequest): boolean {
  return request.kind === "txn" && opsLeftAfter(request.txn, loggedOpsMax) < 0;
}

/** Subtracts the transaction's operations from `allowed`. Stops counting once the result is negative. */
function opsLeftAfter({ compare, success, failure }: TxnRequest, allowed: number): number {
  let left = allowed - compare.length - success.length - failure.length;
  for (const ops of [success, failure]) {
    for (const op of ops) if (left >= 0 && op.kind === "txn") left = opsLeftAfter(op.txn, left);
  }
  return left;
}

function entryText(request: EntryRequest): string {
  return request.kind === "v2Request" ? "" : `header:<${headerText(request)}> ${bodyText(request)}`;
}

function headerText(request: Exclude<EntryRequest, { kind: "v2Request" }>): string {
  const username = request.username === "" ? "" : `username:"${request.username}" `;
  const revision = request.authRevision === 0n ? "" : `auth_revision:${request.authRevision} `;
  return `ID:${request.id} ${username}${revision}`;
}

function bodyText(request: EntryRequest): string {
  switch (request.kind) {
    case "put":
      return `put:<${putText({ ...request.put, valueBytes: request.put.value.length })}>`;
    case "deleteRange":
      return `delete_range:<${deleteRangeText(request.deleteRange)}>`;
    case "txn":
      return `txn:<${isTooWide(request) ? `more than ${loggedOpsMax} operations` : txnText(request.txn)}>`;
    case "compaction":
      return `compaction:<revision:${request.compaction.revision} >`;
    case "leaseGrant":
      return `lease_grant:<ttl:${request.leaseGrant.TTL}-second id:${hex16(request.leaseGrant.ID)}>`;
    case "leaseRevoke":
      return `lease_revoke:<id:${hex16(request.leaseRevoke.ID)}>`;
    default:
      // Small requests, some with secrets: log only the name.
      return `${request.kind.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`)}:<>`;
  }
}

/** Size of the response to a write, whose header holds only a revision at this point. */
function sizeText(result: ApplyResult): string {
  switch (result.kind) {
    case "put":
      return `size:${sizeOfPutResponse(result.response, revisionHeader(result.revision))}`;
    case "deleteRange":
      return `size:${sizeOfDeleteRangeResponse(result.response, revisionHeader(result.revision))}`;
    case "txn":
      return `size:${sizeOfTxnResponse(result.response, revisionHeader(result.revision))}`;
    default:
      return "";
  }
}

/** A placeholder with the length of a header that has only this revision: field tag, length, revision tag, revision. */
function revisionHeader(revision: number): Uint8Array {
  let varintBytes = 1;
  for (let rest = revision; rest >= 0x80; rest = Math.floor(rest / 0x80)) varintBytes++;
  return new Uint8Array(3 + varintBytes);
}
