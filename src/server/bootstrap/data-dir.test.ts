import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { testPlatform } from "../../../test/support/member.ts";
import { memberConfig } from "../contract/config.ts";
import { openDataDir } from "./data-dir.ts";

test("temporary files that cannot be removed are logged and do not prevent startup", async () => {
  const dataDir = temporaryDirectory();
  onTestFinished(() => removeDirectory(dataDir));
  const snapDir = join(dataDir, "member", "snap");
  // unlink fails on a directory, even for root.
  for (const name of ["tmp012345", "db.tmp.0"]) mkdirSync(join(snapDir, name), { recursive: true });
  writeFileSync(join(snapDir, "tmp999999"), "half of a database");
  const lines: string[] = [];
  const { disk, log } = testPlatform(lines);
  await openDataDir(disk, log, memberConfig({ dataDir }));
  expect(readdirSync(snapDir).sort()).toEqual(["db.tmp.0", "tmp012345"]);
  expect(lines.filter((line) => line.includes("failed to remove a file"))).toHaveLength(2);
});
