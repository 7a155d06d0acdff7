/** The cases that the tests name, and what they expect of a case. */
import { expect, test } from "vitest";
import { expectedFailureOf, expectedFailures, unexpectedIn } from "./expected-failures.ts";
import { mutations } from "./mutations.ts";
import { smallestBudgetMiB } from "./plan.ts";
import { type Case, runCase } from "./run.ts";

export const failingCases: readonly Case[] = expectedFailures.flatMap(({ examples }) => examples);

/** Each must pass with all rules. */
export const mutatedCases: readonly Case[] = [...new Map(mutations.map((each) => [nameOf(each), each])).values()];

/** The budget at a limit of 4 GiB. These plans are affordable because their clients transfer little. */
export const largeCases: readonly Case[] = [1, 4, 7, 75, 3].map((seed) => ({ seed, budgetMiB: 1024 }));

/** An example must show its expected failure, and another named case must violate nothing. */
export function testNamedCases(cases: readonly Case[]): void {
  test.each(withNames(cases))("%s violates only what is listed", async (name, each) => {
    const listed = expectedFailures.filter(({ examples }) => examples.map(nameOf).includes(name));
    const history = await runCase(each);
    const found = history.violations.map(
      (violation) => expectedFailureOf(violation, history)?.reason ?? violation.text,
    );
    expect([...new Set(found)], JSON.stringify(history.plan)).toEqual(listed.map(({ reason }) => reason));
  });
}

export function testDrawnCases(cases: readonly Case[]): void {
  test.each(withNames(cases))("%s shows only expected failures", async (_, each) => {
    const history = await runCase(each);
    expect(unexpectedIn(history), JSON.stringify(history.plan)).toEqual([]);
  });
}

function withNames(cases: readonly Case[]): (readonly [string, Case])[] {
  return cases.map((each) => [nameOf(each), each]);
}

function nameOf({ seed, budgetMiB = smallestBudgetMiB, hasOneHost = false }: Case): string {
  return `seed ${seed} at ${budgetMiB} MiB${hasOneHost ? " from one host" : ""}`;
}
