import { expect, test } from "vitest";
import { afterStep, type ClusterHealth, type MemberHealth, planOf, type Step } from "./replacement.ts";

const replacement = { old: "m1", name: "new", peerUrls: ["http://new:2380"] };

/** Members m1, m2, and so on. m1 is the leader if it is up. */
function clusterOf(size: number, isOldUp: boolean): ClusterHealth {
  const members = Array.from({ length: size }, (_, at): MemberHealth => {
    const name = `m${at + 1}`;
    return { id: BigInt(at + 1), name, peerUrls: [`http://${name}:2380`], isLearner: false, isUp: at > 0 || isOldUp };
  });
  return { members, leaderId: isOldUp ? 1n : 2n };
}

function stepsFrom(cluster: ClusterHealth): readonly Step[] {
  const plan = planOf(cluster, replacement);
  if ("refused" in plan) throw new Error(plan.refused);
  return plan;
}

const cases = [1, 2, 3, 4, 5, 6].flatMap((size) =>
  [true, false].filter((isOldUp) => isOldUp || size > 2).map((isOldUp) => ({ size, isOldUp })),
);

test.each(cases)(
  "$size members, old member up: $isOldUp: a replacement interrupted after any step resumes with the same command",
  (testCase) => {
    const { size, isOldUp } = testCase;
    let cluster = clusterOf(size, isOldUp);
    const others = cluster.members.slice(1).map(({ name }) => name);
    for (const step of stepsFrom(cluster)) {
      const voters = cluster.members.filter(({ isLearner }) => !isLearner);
      const spare = voters.filter(({ isUp }) => isUp).length - (Math.floor(voters.length / 2) + 1);
      expect(spare).toBeGreaterThanOrEqual(0);
      cluster = afterStep(cluster, step, replacement);
      const end = stepsFrom(cluster).reduce((state, next) => afterStep(state, next, replacement), cluster);
      expect(end.members.map(({ name }) => name).sort()).toEqual([...others, "new"].sort());
      expect(end.members.every(({ isLearner, isUp }) => !isLearner && isUp)).toBe(true);
    }
  },
);

test("a member with a stalled disk must be stopped before its address is reused", () => {
  const { members, leaderId } = clusterOf(3, false);
  const cluster = { members: members.with(0, { ...members[0], isStalled: true }), leaderId };
  expect(planOf(cluster, { old: "m1", name: "m1", peerUrls: members[0].peerUrls })).toEqual({
    refused: expect.stringContaining("stop it first") as string,
  });
  expect(stepsFrom(cluster)[0]).toMatchObject({ kind: "remove", member: { name: "m1" } });
});
