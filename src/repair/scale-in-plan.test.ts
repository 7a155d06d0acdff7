import { expect, test } from "vitest";
import { quorumSize } from "../base/quorum.ts";
import { type MemberHealth, nameOf } from "./replacement.ts";
import { planScaleIn } from "./scale-in-plan.ts";

function pod(ordinal: number, change: Partial<MemberHealth> = {}): MemberHealth {
  const name = `my-db-${ordinal}`;
  const peerUrls = [`https://${name}.peers:2380`];
  return { id: BigInt(ordinal + 1), name, peerUrls, isLearner: false, isUp: true, ...change };
}

function planned(members: readonly MemberHealth[], replicas: number, leader = 0): string | string[] {
  const plan = planScaleIn({ members, leaderId: BigInt(leader + 1) }, replicas);
  if ("refused" in plan) return plan.refused;
  return plan.steps.map((step) => (step.kind === "remove" ? nameOf(step.member) : `lead: ${nameOf(step.to)}`));
}

const down = { isUp: false };

test("moves leadership, then removes missing members, then the highest ordinals", () => {
  const members = [pod(10), pod(2), pod(3, down), pod(0), pod(1)];
  expect(planned(members, 2, 10)).toEqual(["lead: my-db-0", "my-db-3", "my-db-10", "my-db-2"]);
});

test("finds the ordinal of a learner that never started in its peer URL", () => {
  const orphan = pod(1, { name: "", isLearner: true, isUp: false });
  expect(planned([pod(0), orphan], 1)).toEqual([nameOf(orphan)]);
});

test("has nothing to do for a cluster of that size or less, healthy or not", () => {
  expect(planned([pod(0), pod(1), pod(2, down)], 3)).toEqual([]);
  expect(planned([pod(0)], 3)).toEqual([]);
});

test.each([
  [[pod(0), pod(1, down), pod(2), pod(3)], "my-db-1 does not respond"],
  [[pod(0), pod(1, { isLearner: true }), pod(2), pod(3)], "my-db-1 is still a learner"],
  [[pod(0), pod(2), pod(3)], "my-db-1 is not a member"],
  [[pod(0), pod(1), pod(2, down), pod(3, down)], "no quorum"],
  [[pod(0), pod(1), pod(2, { name: "infra2" })], "infra2 is not named like"],
  [[pod(0), pod(1), pod(2, { name: "other-2" })], "different StatefulSets"],
])("refuses case %#", (members, reason) => {
  expect(planned(members, 2)).toContain(reason);
});

test("no accepted plan for five members passes through a state without quorum", () => {
  let accepted = 0;
  for (let states = 0; states < 4 ** 5; states++) {
    for (let replicas = 1; replicas < 5; replicas++) {
      let members = [0, 1, 2, 3, 4].map((ordinal) => {
        const state = states >> (2 * ordinal);
        return pod(ordinal, { isUp: (state & 1) === 0, isLearner: (state & 2) !== 0 });
      });
      const plan = planScaleIn({ members, leaderId: 1n }, replicas);
      if ("refused" in plan) continue;
      accepted++;
      for (const step of plan.steps) {
        if (step.kind === "remove") members = members.filter((member) => member !== step.member);
        const voters = members.filter(({ isLearner }) => !isLearner);
        expect(voters.filter(({ isUp }) => isUp).length).toBeGreaterThanOrEqual(quorumSize(voters.length));
      }
      expect(members).toEqual(Array.from({ length: replicas }, (_, ordinal) => pod(ordinal)));
    }
  }
  expect(accepted).toBeGreaterThan(100);
});
