/** Compares the members as `quorate doctor` does, before `quorate disarm CORRUPT` changes anything. */
import { checkConsistency, checkHistories, mayDisarmCorrupt } from "../../../tools/diagnosis/checks/consistency.ts";
import { printableError } from "../../../tools/diagnosis/text.ts";
import type { Context } from "../../etcdctl/connect.ts";
import { openInspector } from "../inspector.ts";

/**
 * Never rejects.
 *
 * @param ids - the members that the alarms name.
 * @returns why the alarms should stay raised, as the end of a sentence; undefined if the members are equal.
 */
export async function findObstacle(context: Context, ids: readonly string[]): Promise<string | undefined> {
  const inspector = openInspector(context);
  try {
    const observation = await inspector.observe();
    // Cached hashes predate the repair.
    const consistency = await inspector.compare(observation, { scansUpstream: true });
    if (mayDisarmCorrupt(ids, observation, { consistency })) return undefined;
    const differences = [checkHistories, checkConsistency]
      .flatMap((check) => check(observation, { consistency }))
      .filter(({ severity }) => severity === "critical");
    if (differences.length > 0)
      return ["the members still differ:", ...differences.flatMap(({ evidence }) => evidence)].join("\n  ");
    const advice = observation.members.some(({ isProxy }) => isProxy === true)
      ? "A gRPC proxy hides them. Pass a member's client URL."
      : "Each voter must have a quorum, and respond at its own client URL.";
    return `not all members were compared. ${consistency.limitation ?? advice}`;
  } catch (error) {
    return `the members were not compared: ${printableError(error)}`;
  } finally {
    inspector.close();
  }
}
