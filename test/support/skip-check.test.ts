import { readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join, sep } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { allowedSkips } from "./allowed-skips.ts";
import { type RunResult, removeFolder, root, runSync, temporaryFolder } from "./process.ts";
import { reportersFor } from "./skip-check.ts";

const config = `
import { reportersFor } from ${JSON.stringify(join(import.meta.dirname, "skip-check.ts"))};
const files = ["sample.test.js"];
const allowed = [
  { reason: "a program is missing", applies: () => true, files, names: /^listed/ },
  { reason: "does not apply here", applies: () => false, files },
  { reason: "of another file", applies: () => true, files: ["other.test.js"] },
];
export default { cacheDir: "cache", test: reportersFor(process.env, allowed) };
`;

const sample = `
import { describe, test } from "vitest";
test("runs", () => {});
describe.skip("listed", () => test("case", () => {}));
test.skipIf(true)("by condition", () => {});
test.runIf(false).each([1])("in table %i", () => {});
describe.skip("suite", () => test("nested", () => {}));
test("at run time", (context) => context.skip());
test.todo("to do");
`;

let folder: string;
beforeAll(() => {
  folder = temporaryFolder();
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"), "junction");
  writeFileSync(join(folder, "vitest.config.mjs"), config);
  writeFileSync(join(folder, "sample.test.js"), sample);
});
afterAll(() => removeFolder(folder));

function runInCi(...args: string[]): RunResult {
  const vitest = join(root, "node_modules/vitest/vitest.mjs");
  return runSync(process.execPath, [vitest, "run", ...args], { cwd: folder, env: { CI: "true", NO_COLOR: "1" } });
}

test("every kind of unlisted skip fails the run", () => {
  const { code, stderr } = runInCi();
  const reported = Array.from(stderr.matchAll(/^FAIL sample\.test\.js > (.*): skipped without/gm), ([, name]) => name);
  expect(reported).toEqual(["by condition", "in table 1", "suite > nested", "at run time", "to do"]);
  expect(code).toBe(1);
});

test("a listed skip is printed with its reason, and a name filter is not a skip", () => {
  const { code, stdout, stderr } = runInCi("--testNamePattern=^(runs|listed > case)$");
  expect(stdout).toContain("skipped sample.test.js > listed > case: a program is missing\n");
  expect(code, stderr).toBe(0);
});

test("outside CI, skips are not checked", () => {
  expect(reportersFor({}, [])).toEqual({});
});

test("every unit or integration file that can skip is listed, so that it passes on a machine with only npm", () => {
  const otherSuites =
    /^test\/(console|control-plane|differential|helm|installation|interop|kubernetes|s3|upgrade)\/|\.long\.test\.ts$/;
  const listed = new Set(allowedSkips.flatMap(({ files }) => files));
  const all = ["src", "test", "sim", "bench"].flatMap((top) =>
    readdirSync(join(root, top), { recursive: true, encoding: "utf8" }).map(
      (name) => `${top}/${name.replaceAll(sep, "/")}`,
    ),
  );
  const canSkip = all
    .filter((file) => file.endsWith(".test.ts") && !otherSuites.test(file))
    .filter((file) => /\b(skipIf|runIf|skip)\(/.test(readFileSync(join(root, file), "utf8")));
  expect(canSkip.filter((file) => !listed.has(file))).toEqual(["test/support/skip-check.test.ts"]);
  expect([...listed].filter((file) => !all.includes(file))).toEqual([]);
});
