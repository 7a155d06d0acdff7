// npm run check: formatter, linter with type-aware rules, types, layers, documentation, map of the tests, unused code, package shape.
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { build, install, root } from "./setup.ts";

install();
build();
const bin = (name: string) => join(root, "node_modules", ".bin", name);
const checks: [name: string, command: string, args: string[]][] = [
  ["format", bin("oxfmt"), ["--check"]],
  ["lint", bin("oxlint"), ["--type-aware", "--deny-warnings"]],
  ["types", bin("tsc"), ["--noEmit"]],
  ["types of the console's page", bin("tsc"), ["--noEmit", "--project", "src/tools/console/page"]],
  ["layers", process.execPath, [join(root, "scripts", "check-layers.ts")]],
  ["documentation", process.execPath, ["scripts/docs/main.ts", "--check"]],
  ["map of the tests", bin("vitest"), ["run", "--project=integration", "test/ci/map.test.ts"]],
  ["unused code", bin("knip"), []],
  ["package", bin("publint"), ["--strict"]],
];
let failed = 0;
for (const [name, command, args] of checks) {
  console.log(`== ${name}`);
  const result = spawnSync(command, args, { cwd: root, stdio: "inherit" });
  if (result.status !== 0) failed++;
}
console.log(`${checks.length - failed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
