/** Runs `build` of scripts/setup.ts in a tree whose build script only records the sources. */
import { copyFileSync, mkdirSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { removeFolder, root, runSync, temporaryFolder } from "../support/process.ts";

const buildScript = `
import { writeFileSync } from "node:fs";
import { sourcesDigest } from "./setup.ts";
writeFileSync("dist/.built", sourcesDigest());
console.log("built");`;

test("builds again after a source changed or was deleted, whatever its modification time", () => {
  const cwd = temporaryFolder();
  onTestFinished(() => removeFolder(cwd));
  for (const folder of ["src", "dist", "scripts/sbom"]) mkdirSync(join(cwd, folder), { recursive: true });
  copyFileSync(join(root, "scripts/setup.ts"), join(cwd, "scripts/setup.ts"));
  writeFileSync(join(cwd, "scripts/build.ts"), buildScript);
  const args = ["--eval", 'import("./scripts/setup.ts").then(({ build }) => build())'];
  const source = join(cwd, "src/main.ts");

  for (const text of ["one", "two"]) {
    writeFileSync(source, text);
    utimesSync(source, 0, 0);
    expect(runSync(process.execPath, args, { cwd }).stdout).toBe("built\n");
    expect(runSync(process.execPath, args, { cwd })).toMatchObject({ code: 0, stdout: "" });
  }
  rmSync(source);
  expect(runSync(process.execPath, args, { cwd }).stdout).toBe("built\n");
});
