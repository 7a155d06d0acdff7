/**
 * Checks reads that may be stale but must match a state that existed: reads at a given revision, and serializable
 * reads, whose header gives the member's revision. A read may fail as compacted only if such a compaction was
 * requested.
 */
import { describeOperation, describePair } from "../history/describe.ts";
import type { Operation, Pair, RangeRequest, RangeResult, Violation } from "../history/history.ts";
import { covers } from "../history/history.ts";
import type { Linearization } from "./linearizability.ts";
import { snapshotReadsOf } from "./snapshot-reads.ts";

export function checkStaleReads(
  operations: readonly Operation[],
  { effects, finalRevision }: Pick<Linearization, "effects" | "finalRevision">,
  compactedAt = 0,
): Violation[] {
  const reads = operations
    .flatMap(snapshotReadsOf)
    .filter(({ request }) => request.isSerializable === true || (request.revision ?? 0) > 0);
  reads.sort((a, b) => a.at - b.at);
  const violations = falselyCompacted(operations, compactedAt);
  // The reads are sorted by revision, so one pass over the revisions suffices.
  const pairs = new Map<string, Omit<Pair, "lease">>();
  let revision = Math.max(1, compactedAt);
  for (const { operation, request, result, at } of reads) {
    if (at > finalRevision) {
      violations.push(violationOf(operation, `revision ${at} never existed`, []));
      continue;
    }
    for (; revision < at; revision++) {
      for (const event of effects.get(revision + 1) ?? []) {
        const { key, type, value = "", modRevision, createRevision = modRevision, version = 1 } = event;
        if (type === "delete") pairs.delete(key);
        else pairs.set(key, { key, value, modRevision, createRevision, version });
      }
    }
    const expected = [...pairs.values()].filter(({ key }) => covers(request, key)).sort(byKey);
    if (!agrees(request, result, expected)) {
      const expectedText = expected.map((pair) => describePair({ ...pair, lease: "0" })).join(", ");
      violations.push(
        violationOf(operation, `the read does not match the store at revision ${at}`, [`expected {${expectedText}}`]),
      );
    }
  }
  return violations;
}

/** Reads that failed as compacted although no such compaction was requested. */
function falselyCompacted(operations: readonly Operation[], compactedAt: number): Violation[] {
  const compactions = operations.flatMap(({ request, outcome, call }) =>
    request.kind === "compact" && outcome.kind !== "failed" ? [{ revision: request.revision, call }] : [],
  );
  return operations.flatMap((operation) => {
    const { request, outcome, return: end } = operation;
    if (request.kind !== "range" || outcome.kind !== "failed" || outcome.reason !== "compacted") return [];
    const at = request.revision ?? 0;
    const isCompacted = compactions.some(({ revision, call }) => revision > at && call < (end ?? Infinity));
    return isCompacted || at < compactedAt
      ? []
      : [violationOf(operation, `revision ${at} is rejected as compacted, but no compaction reached it`, [])];
  });
}

function violationOf(operation: Operation, message: string, more: readonly string[]): Violation {
  return { checker: "stale reads", message, details: [describeOperation(operation), ...more] };
}

function agrees(
  { limit = 0 }: RangeRequest,
  { pairs, count }: RangeResult,
  expected: readonly Omit<Pair, "lease">[],
): boolean {
  const shown = limit > 0 ? expected.slice(0, limit) : expected;
  if (count !== expected.length || pairs.length !== shown.length) return false;
  return pairs.every(
    ({ key, value, modRevision, createRevision, version }, index) =>
      key === shown[index].key &&
      value === shown[index].value &&
      modRevision === shown[index].modRevision &&
      createRevision === shown[index].createRevision &&
      version === shown[index].version,
  );
}

function byKey(a: { readonly key: string }, b: { readonly key: string }): number {
  return a.key < b.key ? -1 : a.key > b.key ? 1 : 0;
}
