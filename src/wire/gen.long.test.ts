import { spawnSync } from "node:child_process";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { expect, test } from "vitest";

const root = fileURLToPath(new URL("../..", import.meta.url));
const generator = join(root, "scripts/generate.ts");

function filesOf(folder: string): Map<string, string> {
  const names = readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => name.endsWith(".ts"));
  return new Map(names.sort().map((name) => [name, readFileSync(join(folder, name), "utf8")]));
}

test("the committed codecs match the output of the generator", (context) => {
  const fresh = mkdtempSync(join(tmpdir(), "quorate-gen-"));
  try {
    const run = spawnSync(process.execPath, [generator, fresh], { encoding: "utf8" });
    if (run.status !== 0 && /ENOENT|not found|Cannot find|EACCES|unsupported/i.test(run.stderr)) {
      context.skip(`buf or ts-proto cannot run here: ${run.stderr.slice(0, 300)}`);
    }
    expect(run.stderr).toBe("");
    expect(filesOf(join(fresh, "src/wire/gen"))).toEqual(filesOf(join(root, "src/wire/gen")));
    const descriptors = "test/fixtures/descriptors.json";
    expect(readFileSync(join(fresh, descriptors))).toEqual(readFileSync(join(root, descriptors)));
  } finally {
    rmSync(fresh, { recursive: true, force: true });
  }
});
