/** The cases that the tests name, and those that are known to violate a guarantee. */
import { expect, test } from "vitest";
import { mutations } from "./mutations.ts";
import { drawPlan, smallestBudgetMiB } from "./plan.ts";
import { type Case, runCase } from "./run.ts";

/**
 * Complete for seeds 1 to 120 at the smallest budget. A case must violate exactly these guarantees, so it also fails once it is fixed.
 * docs/operations/memory.md states the effects.
 */
export const expectedFailures: readonly (Case & { readonly violations: readonly string[] })[] = [
  // The renewal follows its client's puts, which wait until slow clients have sent theirs. It takes 11.5 s.
  { seed: 39, violations: ["progress: a proxied client's renewal took over 9978 ms"] },
  // Only evictions end an overload that the proxy spreads over 50 connections. It takes 13 s.
  { seed: 442, violations: ["progress: a proxied client's renewal took over 5000 ms"] },
  // The put waits for the turns of 93 and of 1,600 connections of a proxy.
  { seed: 118, violations: ["progress: the bystander's large put waited while the budget had room"] },
  { seed: 82, violations: ["progress: the bystander's medium put waited while the budget had room"] },
  // A direct client has the address of a deadlocked one, so its puts are admitted without room.
  { seed: 424, hasOneHost: true, violations: ["eviction: a slow client's medium put failed"] },
];

/** Each must pass with all rules. */
export const mutatedCases: readonly Case[] = [...new Map(mutations.map((each) => [nameOf(each), each])).values()];

/** The budget at a limit of 4 GiB. These plans are affordable because their clients transfer little. */
export const largeCases: readonly Case[] = [1, 4, 7, 75, 3].map((seed) => ({ seed, budgetMiB: 1024 }));

export function testCases(cases: readonly Case[]): void {
  test.each(cases.map((each) => [nameOf(each), each] as const))(
    "%s violates only what is listed",
    async (name, each) => {
      const { violations = [] } = expectedFailures.find((failure) => nameOf(failure) === name) ?? {};
      const plan = drawPlan(each.seed, each.budgetMiB ?? smallestBudgetMiB);
      expect(await runCase(each), JSON.stringify(plan)).toEqual(violations);
    },
  );
}

function nameOf({ seed, budgetMiB = smallestBudgetMiB, hasOneHost = false }: Case): string {
  return `seed ${seed} at ${budgetMiB} MiB${hasOneHost ? " from one host" : ""}`;
}
