/** Every release must read this repository. Never regenerate it: add a fixture for a new format instead. */
import { cpSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { runToCompletion } from "../../src/base/steps.ts";
import { get } from "../support/member.ts";
import { root } from "../support/process.ts";
import { keysOf, Scenario } from "./scenario.ts";

let scenario: Scenario;
let identity: string;
beforeEach(async () => {
  scenario = await Scenario.create();
  cpSync(join(root, "test", "fixtures", "backup-repository-v1"), scenario.target.url, { recursive: true });
  identity = `--identity-file=${join(scenario.target.url, "identity.txt")}`;
});
afterEach(() => scenario.close());

test("format 1 is listed, verified and restored", async () => {
  const { url } = scenario.target;
  expect(await scenario.succeed("backup", "list", `--dir=${url}`)).toMatch(
    /revision 1 at 2026-12-25T19:07:29.495Z to revision 6 at [^]*restored from 000001-2f01fe04 at revision 4\n/,
  );
  expect(await scenario.succeed("backup", "verify", url, identity)).toMatch(
    /3204630182 at revision 6[^]*1616142741 at revision 1000000005/,
  );
  expect(await scenario.restoredKeys(identity)).toEqual(["a", "c", "leased"]);
  const state = await scenario.inspect(["--to-time=2026-12-25T19:07:48.561Z"], (member) => [
    keysOf(member),
    get(member, "a"),
    runToCompletion(member.auth.userNames()),
    runToCompletion(member.auth.roleNames()),
  ]);
  expect(state).toEqual([["a", "leased"], "1", ["ann"], ["reader"]]);
});

test("a newer format is rejected, and older timelines stay readable", async () => {
  const path = join(scenario.target.url, "timelines", "000002-690525f9", "timeline.json");
  writeFileSync(path, readFileSync(path, "utf8").replace('"format": 1', '"format": 2'));
  expect(await scenario.failToRestore(identity)).toContain("has format 2, and this release reads 1: upgrade quorate");
  expect(await scenario.restoredKeys("--timeline=1")).toEqual(["b", "leased"]);
});
