/** The commit that `build` of scripts/setup.ts records, in a tree whose build script writes no bundle. */
import { renameSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { runSync } from "../support/process.ts";
import { Repository } from "./repository.ts";

const buildScript = `
import { writeFileSync } from "node:fs";
import { commitPath, recordCommit, sourcesDigest } from "./setup.ts";
writeFileSync(commitPath, "unknown");
recordCommit();
writeFileSync("dist/.built", sourcesDigest());
console.log("built");`;

test("the record follows HEAD without a rebuild, and never names a commit with other sources", () => {
  using repository = new Repository(["scripts/setup.ts", "scripts/sbom", ".gitignore"]);
  repository.write("scripts/build.ts", buildScript);
  repository.write("dist/tools/commit.txt", "");
  repository.write("src/main.ts", "one");
  const build = (folder = "."): [isRebuilt: boolean, commit: string] => {
    const args = ["--eval", 'import("./scripts/setup.ts").then(({ build }) => build())'];
    const { code, stdout, stderr } = runSync(process.execPath, args, { cwd: join(repository.folder, folder) });
    expect(code, stderr).toBe(0);
    return [stdout === "built\n", repository.read(`${folder}/dist/tools/commit.txt`).trim()];
  };
  const first = repository.commit();
  expect(build()).toEqual([true, first]);

  const second = repository.commit();
  repository.write("src/main.test.ts", "not a source");
  expect(build()).toEqual([false, second]);

  repository.write("src/untracked.ts", "two");
  expect(build()).toEqual([true, `${second}-dirty`]);
  const third = repository.commit();
  expect(build()).toEqual([false, third]);

  // A copy without .git, inside another repository.
  repository.write("copy/.keep", "");
  for (const name of ["src", "scripts", "dist"])
    renameSync(join(repository.folder, name), join(repository.folder, "copy", name));
  repository.commit();
  expect(build("copy")).toEqual([false, third]);
  repository.write("copy/src/main.ts", "three");
  expect(build("copy")).toEqual([true, "unknown"]);
});
