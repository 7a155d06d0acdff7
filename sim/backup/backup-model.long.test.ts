/** `QUORATE_SEED=100 QUORATE_RUNS=200 npm run test:long -- backup-model` runs other and more histories. */
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { BackupModel } from "./backup-model.ts";

const firstSeed = Number(process.env["QUORATE_SEED"] ?? 1);
const seeds = Array.from({ length: Number(process.env["QUORATE_RUNS"] ?? 8) }, (_, at) => firstSeed + at);
const steps = 50;
const totals = new Map<string, number>();

// Virtual time does not wait for WebCrypto, which works in real threads.
const x25519 = join(dirname(createRequire(import.meta.url).resolve("age-encryption")), "x25519.js");
const { forceWebCryptoOff } = (await import(x25519)) as { forceWebCryptoOff: (isOff: boolean) => void };
beforeAll(() => forceWebCryptoOff(true));
afterAll(() => forceWebCryptoOff(false));

test.each(seeds)("backups keep their promises in the history of seed %i", { timeout: 300_000 }, async (seed) => {
  const model = new BackupModel(seed);
  await model.run(steps);
  for (const [name, count] of model.counts) totals.set(name, (totals.get(name) ?? 0) + count);
  expect(model.counts.get("healthy")).toBeGreaterThan(0);
});

test("the histories reach every outcome", () => {
  const outcomes = ["time", "time with a warning", "latest", "refused", "undeleted", "expired bases"];
  const missing = [...outcomes, "continued after a restore", "other cluster reported"].filter(
    (name) => !totals.get(name),
  );
  expect(missing).toEqual([]);
});
