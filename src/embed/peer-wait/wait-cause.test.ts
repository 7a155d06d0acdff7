import { expect, test } from "vitest";
import { joinWait, type PeerObservation, quorumWait } from "./wait-cause.ts";

function peers(states: string): PeerObservation[] {
  return states.split(" ").map((state) => ({ state: state as PeerObservation["state"], detail: "" }));
}

test.each([
  ["stopped stopped", "stopped peers", "stopped peers"],
  ["stopped unreachable", "stopped peers", "stopped peers"],
  ["stopped joining", "stopped peers", "stopped peers"],
  ["unreachable", "pending", "stopped peers"],
  ["unreachable unreachable", "pending", "stopped peers"],
  ["accepting stopped", "pending", "pending"],
  ["rejecting stopped", "rejected", "rejected"],
  ["accepting stopped stopped stopped", "stopped peers", "stopped peers"],
  ["accepting stopped unreachable unreachable", "stopped peers", "stopped peers"],
  ["stopped unreachable unreachable unreachable", "pending", "stopped peers"],
  ["accepting accepting stopped stopped", "pending", "pending"],
  ["rejecting stopped stopped stopped", "rejected", "rejected"],
])("peers %s: the cause is %s after a restart, and %s in a new cluster", (states, restarted, inNewCluster) => {
  expect(quorumWait(peers(states), { isVoter: true, isNewCluster: false }).cause).toBe(restarted);
  expect(quorumWait(peers(states), { isVoter: true, isNewCluster: true }).cause).toBe(inNewCluster);
});

test("a learner does not count towards the quorum", () => {
  const learner = { isVoter: false, isNewCluster: false };
  expect(quorumWait(peers("accepting stopped"), learner).cause).toBe("stopped peers");
});

test.each([
  ["joining stopped", false, "stopped peers"],
  ["accepting unreachable", false, "stopped peers"],
  ["joining joining", false, "pending"],
  ["rejecting stopped", false, "rejected"],
  ["accepting accepting accepting stopped", true, "pending"],
])("auto-join with peers %s and quorum %s: the cause is %s", (states, hasQuorum, cause) => {
  expect(joinWait(peers(states), hasQuorum).cause).toBe(cause);
});
