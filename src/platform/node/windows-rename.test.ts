import { existsSync, type PathLike, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { rename } from "node:fs/promises";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { renameOverOpenFile } from "./windows-rename.ts";

/** Simulates Windows when every existing target is open. */
function windowsRename(from: PathLike, to: PathLike): Promise<void> {
  return existsSync(to) ? Promise.reject(Object.assign(new Error("EPERM"), { code: "EPERM" })) : rename(from, to);
}

test("an open file is replaced, or restored when the replacement fails", async () => {
  const folder = temporaryDirectory();
  onTestFinished(() => removeDirectory(folder));
  const [from, to] = [join(folder, "copy"), join(folder, "db")];
  writeFileSync(to, "old");
  await expect(renameOverOpenFile(from, to, windowsRename)).rejects.toThrow("ENOENT");
  expect(readFileSync(to, "utf8")).toBe("old");
  writeFileSync(from, "new");
  await renameOverOpenFile(from, to, windowsRename);
  expect(readFileSync(to, "utf8")).toBe("new");
  expect(readdirSync(folder)).toEqual(["db"]);
});
