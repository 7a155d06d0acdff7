/**
 * Checks that the puts of one pipeline take effect in the order in which they were sent. Linearizability allows any order,
 * because they are concurrent. A put may be lost, and one with an unknown outcome counts if it took effect.
 */
import { describeOperation } from "../history/describe.ts";
import type { Operation, Violation } from "../history/history.ts";
import type { Linearization } from "./linearizability.ts";

/** @param operations - those of one pipeline are in the order in which they were sent. */
export function checkWriteOrder(
  operations: readonly Operation[],
  { order }: Pick<Linearization, "order">,
): Violation[] {
  const revisions = new Map(order.map(({ operation, revision }) => [operation, revision]));
  const newest = new Map<string, { readonly operation: Operation; readonly revision: number }>();
  const violations: Violation[] = [];
  for (const operation of operations) {
    const revision = revisions.get(operation);
    if (operation.pipeline === undefined || revision === undefined || operation.outcome.kind === "failed") continue;
    const name = `${operation.client} ${operation.pipeline}`;
    const earlier = newest.get(name);
    newest.set(name, { operation, revision });
    if (earlier === undefined || earlier.revision < revision) continue;
    violations.push({
      checker: "write order",
      message: `a put at revision ${earlier.revision} overwrote one that was sent after it on the same connection`,
      details: [earlier.operation, operation].map(describeOperation),
    });
  }
  return violations;
}
