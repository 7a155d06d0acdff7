/**
 * Checks that the puts of one pipeline take effect in the order in which they were sent. Linearizability allows any order,
 * because they are concurrent. A put may be lost, and one with an unknown outcome counts if it took effect.
 */
import { describeOperation } from "../history/describe.ts";
import type { Operation, Violation } from "../history/history.ts";
import type { Linearization } from "./linearizability.ts";

/** Whether a put was seen to overtake another where it also would in etcd. The arguments are their values. */
export type HasOvertaken = (later: string, earlier: string) => boolean;

/** @param operations - those of one pipeline are in the order in which they were sent. */
export function checkWriteOrder(
  operations: readonly Operation[],
  { order }: Pick<Linearization, "order">,
  hasOvertaken: HasOvertaken = () => false,
): Violation[] {
  const revisions = new Map(order.map(({ operation, revision }) => [operation, revision]));
  const pipelines = new Map<
    string,
    { readonly operation: Operation; readonly value: string; readonly revision: number }[]
  >();
  const violations: Violation[] = [];
  for (const operation of operations) {
    if (operation.request.kind !== "put") continue;
    const revision = revisions.get(operation);
    if (operation.pipeline === undefined || revision === undefined || operation.outcome.kind === "failed") continue;
    const name = `${operation.client} ${operation.pipeline}`;
    const { value } = operation.request;
    const puts = pipelines.get(name) ?? [];
    const earlier = puts.findLast((put) => put.revision >= revision && !hasOvertaken(value, put.value));
    pipelines.set(name, [...puts, { operation, value, revision }]);
    if (earlier === undefined) continue;
    violations.push({
      checker: "write order",
      message: `a put at revision ${earlier.revision} overwrote one that was sent after it on the same connection`,
      details: [earlier.operation, operation].map(describeOperation),
    });
  }
  return violations;
}
