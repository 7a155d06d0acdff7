import { randomBytes } from "node:crypto";
import * as fs from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test } from "vitest";
import { mute } from "../quiet-logger.ts";
import { flushStepBytes, freeStepBytes, paceDisk } from "./disk-pacing.ts";
import { NodeDisk } from "./disk.ts";

const disk = new NodeDisk(mute);

/** @returns a directory whose subdirectory `own` is private. */
function pacedDirectory(): string {
  const directory = fs.mkdtempSync(join(tmpdir(), "quorate-pacing-"));
  fs.mkdirSync(join(directory, "own", "inner"), { recursive: true });
  onTestFinished(paceDisk(join(directory, "own")));
  onTestFinished(() => fs.rmSync(directory, { recursive: true }));
  return directory;
}

test("a write that is split into steps stores the same bytes", async () => {
  const path = join(pacedDirectory(), "file");
  const sources = [1, flushStepBytes - 1, 0, 2 * flushStepBytes + 5, 7].map((size) => randomBytes(size));
  const file = await disk.openAsync(path, "createNew");
  await file.writeMany(sources, 3);
  await file.closeAsync();
  expect(fs.readFileSync(path).equals(Buffer.concat([Buffer.alloc(3), ...sources]))).toBe(true);
});

test("only a private file without another name is truncated when it is deleted", async () => {
  const directory = pacedDirectory();
  const at = (name: string): string => join(directory, name);
  const size = 3 * freeStepBytes;
  const descriptors = ["own/single", "own/inner/nested", "own/linked", "target", "shared"].map((name) => {
    const descriptor = fs.openSync(at(name), "w");
    onTestFinished(() => fs.closeSync(descriptor));
    fs.ftruncateSync(descriptor, size);
    return descriptor;
  });
  fs.linkSync(at("own/linked"), at("link"));
  fs.symlinkSync(at("target"), at("own/symlink"));
  for (const name of ["own/single", "shared"]) await disk.removeAsync(at(name));
  await expect(disk.removeAsync(at("own/single"))).rejects.toMatchObject({ code: "ENOENT" });
  await disk.removeAsync(at("own"), { recursive: true });
  expect(fs.readdirSync(directory)).toEqual(["link", "target"]);
  expect(descriptors.map((each) => fs.fstatSync(each).size)).toEqual([freeStepBytes, freeStepBytes, size, size, size]);
});
