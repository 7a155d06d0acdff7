/**
 * Checks that no acknowledged write is lost: each has a unique revision, which is at most the final revision. The
 * linearizability search finds these violations too, but this checker gives a clearer message.
 */
import { describeOperation } from "../history/describe.ts";
import type { Operation, Result, Violation } from "../history/history.ts";

export function checkDurability(operations: readonly Operation[], finalRevision: number): Violation[] {
  const violations: Violation[] = [];
  const owners = new Map<number, Operation>();
  for (const operation of operations) {
    const revision = changedRevision(operation);
    if (revision === undefined) continue;
    const other = owners.get(revision);
    const details = [describeOperation(operation)];
    if (revision > finalRevision) {
      const message = `an acknowledged write is lost: the final revision is ${finalRevision}`;
      violations.push({ checker: "durability", message, details });
    }
    if (other !== undefined) {
      const message = `revision ${revision} was assigned to two acknowledged writes`;
      violations.push({ checker: "durability", message, details: [describeOperation(other), ...details] });
    }
    owners.set(revision, operation);
  }
  return violations;
}

/** The revision that an acknowledged operation created; undefined if it changed nothing. */
export function changedRevision({ outcome }: Operation): number | undefined {
  return outcome.kind === "ok" && hasChanges(outcome.result) ? outcome.result.revision : undefined;
}

function hasChanges(result: Result): boolean {
  if (result.kind === "txn") return result.responses.some(hasChanges);
  return result.kind === "put" || (result.kind === "delete" && result.deleted > 0);
}
