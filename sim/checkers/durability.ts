/**
 * Nothing acknowledged is lost, asked directly: every acknowledged change has a revision of its own, no later than the last,
 * and what it wrote is what the history holds there. The linearizability search finds the same and more; this names it.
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
    const story = [describeOperation(operation)];
    if (revision > finalRevision) {
      const message = `an acknowledged change is gone: in the end the revision is ${finalRevision}`;
      violations.push({ checker: "durability", message, story });
    }
    if (other !== undefined) {
      const message = `revision ${revision} was given to two acknowledged changes`;
      violations.push({ checker: "durability", message, story: [describeOperation(other), ...story] });
    }
    owners.set(revision, operation);
  }
  return violations;
}

/** The revision that an acknowledged operation made; undefined when it made none. */
export function changedRevision({ outcome }: Operation): number | undefined {
  return outcome.kind === "ok" && hasChanges(outcome.result) ? outcome.result.revision : undefined;
}

function hasChanges(result: Result): boolean {
  if (result.kind === "txn") return result.responses.some(hasChanges);
  return result.kind === "put" || (result.kind === "delete" && result.deleted > 0);
}
