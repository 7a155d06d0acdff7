/** The ranges of an operation that show the store as it was at one revision. */
import type { Operation, RangeRequest, RangeResult, Request, Result } from "../history/history.ts";

export interface SnapshotRead {
  readonly operation: Operation;
  readonly request: RangeRequest;
  readonly result: RangeResult;
  /** The revision that was read. */
  readonly at: number;
}

/** A range inside a transaction counts only if it names a revision; otherwise it may see a part of the transaction. */
export function snapshotReadsOf(operation: Operation): SnapshotRead[] {
  const collect = (request: Request, result: Result): SnapshotRead[] => {
    if (request.kind === "txn" && result.kind === "txn") {
      const branch = result.succeeded ? request.success : request.failure;
      return branch.slice(0, result.responses.length).flatMap((inner, at) => collect(inner, result.responses[at]));
    }
    if (request.kind !== "range" || result.kind !== "range") return [];
    if (request.revision) return [{ operation, request, result, at: request.revision }];
    return request === operation.request ? [{ operation, request, result, at: result.revision }] : [];
  };
  return operation.outcome.kind === "ok" ? collect(operation.request, operation.outcome.result) : [];
}
