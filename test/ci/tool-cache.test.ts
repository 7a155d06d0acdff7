import { readdirSync, readFileSync, realpathSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { cachedTool } from "../../scripts/tool-cache.mjs";
import { removeFolder, temporaryFolder } from "../support/process.ts";

let cache: string;
beforeEach(() => {
  cache = temporaryFolder();
  vi.stubEnv("QUORATE_TOOL_CACHE", cache);
});
afterEach(() => {
  vi.unstubAllEnvs();
  removeFolder(cache);
});

const writes = (content: string) => (folder: string) => writeFileSync(join(folder, "program"), content);
const programIn = (folder: string): string => readFileSync(join(folder, "program"), "utf8");

test("installs once per recipe, in a folder that other users can read", () => {
  const folders = [1, 2, 1].map((version, call) => cachedTool("tool", [version], writes(`call ${call}`)));
  expect(folders.map(programIn)).toEqual(["call 0", "call 1", "call 0"]);
  expect(statSync(folders[0]).mode & 0o777).toBe(0o755);
});

test("keeps nothing of a failed installation", () => {
  const fails = (folder: string): void => {
    writes("partial")(folder);
    throw new Error("no network");
  };
  expect(() => cachedTool("tool", [], fails)).toThrow("no network");
  expect(readdirSync(cache)).toEqual([]);
});

test("ignores an unfinished installation, and keeps the first that finishes", () => {
  const installed = cachedTool("tool", [], (folder) => {
    writes("slow")(folder);
    expect(programIn(cachedTool("tool", [], writes("fast")))).toBe("fast");
  });
  expect(programIn(installed)).toBe("fast");
  expect(readdirSync(cache)).toHaveLength(2);
});

test("installs again after the installation was deleted", () => {
  removeFolder(realpathSync(cachedTool("tool", [], writes("first"))));
  expect(programIn(cachedTool("tool", [], writes("second")))).toBe("second");
});
