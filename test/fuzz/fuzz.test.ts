/** Replays the saved regression inputs, and runs each fuzz target briefly from a fixed seed. */
import { existsSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { failureOf, fuzz, FuzzFailure } from "./fuzz.ts";
import type { FuzzTarget } from "./target.ts";
import { fuzzTargets } from "./targets.ts";

const regressions = join(import.meta.dirname, "../fixtures/fuzz");

test.each(fuzzTargets)("$name: the saved regression inputs pass", async (target) => {
  const folder = join(regressions, target.name);
  for (const name of existsSync(folder) ? readdirSync(folder) : []) {
    const outcome = await failureOf(target, readFileSync(join(folder, name)));
    expect([undefined, "rejected"], `${target.name}/${name}`).toContain(outcome);
  }
});

test.each(fuzzTargets.filter(({ name }) => name !== "http2"))(
  "$name: accepts its corpus and some mutations of it",
  async (target) => {
    const corpus = await target.corpus();
    for (const input of corpus) expect(await failureOf(target, input)).toBeUndefined();
    const count = target.bytesMax === undefined ? 1_000 : 60;
    const { inputs, accepted } = await fuzz(target, { seed: 1, shouldStop: (done) => done >= count });
    expect(inputs).toBe(count);
    expect(accepted).toBeGreaterThan(corpus.length);
  },
);

test("a failure is found, minimized, and reported with its seed", async () => {
  const target: FuzzTarget = {
    name: "planted",
    corpus: () => [Buffer.from("a long input with a flaw: <!> somewhere in it, and more behind")],
    run(input) {
      if (Buffer.from(input).includes("<") && Buffer.from(input).includes("?")) throw new TypeError("planted");
      if (input.length % 2 === 0) throw new SyntaxError("rejected");
    },
    isExpectedError: (error) => error instanceof SyntaxError,
  };
  const run = fuzz(target, { seed: 7, shouldStop: (inputs) => inputs >= 200_000 });
  const failure = await run.then(
    () => undefined,
    (error: unknown) => error,
  );
  expect(failure).toBeInstanceOf(FuzzFailure);
  const { input, message } = failure as FuzzFailure;
  expect(input.length).toBe(2);
  expect(message).toMatch(/^planted, seed \d+: TypeError: planted/);
});
