/** Everything in surface/released/ still holds. See "The public surface" in docs/internals/releasing.md. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { chartValues, commandLines, metrics, rpcs } from "./surface/declared.ts";
import { Facts } from "./surface/facts.ts";
import { type Observation, observe } from "./surface/observed.ts";
import { jsonOutput, libraryTypes } from "./surface/typed.ts";

let observation: Promise<Observation> | undefined;
const observed = (): Promise<Observation> => (observation ??= observe());

const parts: Record<string, () => Facts | Promise<Facts>> = {
  "command-lines": commandLines,
  "json-output": jsonOutput,
  "library-types": libraryTypes,
  "chart-values": chartValues,
  rpcs,
  metrics: async () => metrics((await observed()).scraped),
  observed: async () => (await observed()).facts,
};

test.for(Object.keys(parts))("nothing in %s.txt was removed or changed", async (part) => {
  const path = join(import.meta.dirname, "surface", "released", `${part}.txt`);
  const current = await parts[part]();
  expect(Facts.parse(readFileSync(path, "utf8")).missingFrom(current)).toEqual([]);
  if (process.env["QUORATE_RECORD_SURFACE"] === "1") writeFileSync(path, current.toString());
});

test("an addition passes, and a change or a removal is reported", () => {
  const released = Facts.parse("get: key string; more boolean\ntop: exit 1\n");
  expect(released.missingFrom(Facts.parse(`${released.toString()}get: count number\nnew: exit 0\n`))).toEqual([]);
  expect(released.missingFrom(Facts.parse("get: name string; more boolean\n"))).toEqual([
    "get: key string -> name string",
    "top: exit 1 -> removed",
  ]);
});
