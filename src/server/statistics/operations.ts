/** The operation names used in the statistics. Range is split by type of request, because their costs differ widely. */
import type { MethodStats } from "../../grpc/calls.ts";
import type { RangeRequest } from "../../wire/hot/types.ts";
import { isRevisionProbe } from "./key-prefixes.ts";
import { type Label, labelOf } from "./label.ts";

export interface Operation {
  readonly label: Label;
  readonly kind: "read" | "write" | "other";
  /** False for a method that waits by design: its duration is not latency. */
  readonly isTimed: boolean;
}

const writes = new Set(["Put", "DeleteRange", "Txn", "Compact", "LeaseGrant", "LeaseRevoke"]);
const reads = new Set(["Range", "RangeStream"]);
const waiting = new Set(["Watch", "LeaseKeepAlive", "Snapshot", "Lock", "Campaign", "Observe"]);

function read(name: string): Operation {
  return { label: labelOf(name), kind: "read", isTimed: true };
}

const list = read("Range (list)");
const count = read("Range (count)");
const revisionProbe = read("Range (revision probe)");
export const readOnlyTxn: Operation = read("Txn (read-only)");

export function operationOf({ method }: MethodStats): Operation {
  return { label: labelOf(method), kind: operationKind(method), isTimed: !waiting.has(method) };
}

export function operationKind(method: string): Operation["kind"] {
  return writes.has(method) ? "write" : reads.has(method) ? "read" : "other";
}

/** Undefined for an ordinary read of one key. */
export function rangeOperation({ key, rangeEnd, countOnly }: RangeRequest, prefix: Label): Operation | undefined {
  if (rangeEnd.length > 0) return countOnly ? count : list;
  return isRevisionProbe(key, prefix) ? revisionProbe : undefined;
}
