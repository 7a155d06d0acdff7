/** Compares the members as `quorate doctor` does, for the warning of `quorate disarm CORRUPT`. */
import { checkConsistency, checkHistories } from "../../../tools/diagnosis/checks/consistency.ts";
import { printableError } from "../../../tools/diagnosis/text.ts";
import type { Context } from "../../etcdctl/connect.ts";
import { openInspector } from "../inspector.ts";

/** @returns lines for the user; none if the members are equal. Never rejects. */
export async function remainingDifferences(context: Context): Promise<string[]> {
  const inspector = openInspector(context);
  try {
    const observation = await inspector.observe();
    // Cached hashes predate the repair.
    const consistency = await inspector.compare(observation, { scansUpstream: true });
    const findings = [checkHistories, checkConsistency].flatMap((check) => check(observation, { consistency }));
    if (findings.length > 0) {
      return [
        "Warning: the members still differ, so clients can read wrong data. Run quorate doctor for the repair.",
        ...findings.flatMap(({ evidence }) => evidence.map((line) => `  ${line}`)),
      ];
    }
    if (consistency.limitation !== undefined) return [`Warning: ${consistency.limitation}`];
    const isCompared = observation.isComplete && consistency.newest !== undefined;
    return isCompared ? [] : ["Warning: the members were not compared. Run quorate doctor with a member's client URL."];
  } catch (error) {
    return [`Warning: the members were not compared: ${printableError(error)}`];
  } finally {
    inspector.close();
  }
}
