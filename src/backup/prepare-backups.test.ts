/** An unusable backup directory is detected before the member starts. */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { createNodePlatform } from "../platform/node/index.ts";
import { mute } from "../platform/quiet-logger.ts";
import { prepareBackups } from "./prepare-backups.ts";

let folder: string;
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-"));
  writeFileSync(join(folder, "file"), "");
});
afterEach(() => rmSync(folder, { recursive: true, force: true }));

const prepare = (directory: string) =>
  prepareBackups(
    {
      continuousBackup: undefined,
      memoryLimit: { bytes: undefined },
      backup: {
        schedule: { next: (after) => after + 1 },
        directory,
        retention: { count: 0, ageMs: 0 },
        recipientSources: [],
      },
    },
    createNodePlatform({ log: mute }),
  );

test.each(["file", "file/below", "file/below/deep"])("%s is rejected with the reason", async (name) => {
  const directory = join(folder, name);
  await expect(prepare(directory)).rejects.toThrow(
    `--quorate-backup-dir=${directory}: ${join(folder, "file")} is not a directory`,
  );
});

test.each([".", "missing", "missing/below"])("%s is accepted", async (name) => {
  expect(await prepare(join(folder, name))).toBeTypeOf("function");
});
