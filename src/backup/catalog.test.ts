import { mkdirSync, mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { createNodePlatform, createStderrLogger } from "../platform/node/index.ts";
import { backupName, type BackupMetadata, listBackups, removeStaleTempFiles, writeMetadata } from "./catalog.ts";

const platform = createNodePlatform({ log: createStderrLogger("fatal") });
const { disk } = platform;
const now = Date.parse("2026-11-25T12:00:00Z");
let directory: string;
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "quorate-"));
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

async function addBackup(clusterId: string, hour: number): Promise<string> {
  const createdAt = `2026-11-25T${String(hour).padStart(2, "0")}:00:00.123456Z`;
  const name = backupName(clusterId, createdAt, 100 + hour, hour % 2 === 0);
  writeFileSync(join(directory, name), "data");
  const facts: BackupMetadata = {
    clusterId,
    createdAt,
    revision: 100 + hour,
    hash: 1,
    compactRevision: -1,
    size: 4,
    sha256: "",
    recipients: [],
    verifiedAt: createdAt,
    endpoint: "127.0.0.1:2379",
  };
  await writeMetadata(disk, join(directory, `${name}.json`), facts);
  return name;
}

test("backups are listed oldest first with their metadata, and other files are ignored", async () => {
  const second = await addBackup("ab", 2);
  const first = await addBackup("ab", 1);
  writeFileSync(join(directory, "etcd-snapshot.db"), "somebody's");
  writeFileSync(join(directory, `${first}.json`), "{ half of a");
  expect(listBackups(disk, directory).map(({ name, facts }) => [name, facts?.revision])).toEqual([
    [first, undefined],
    [second, 102],
  ]);
  expect(first).toBe("etcd-ab-20261125T010000Z-r101.db");
  expect(listBackups(disk, join(directory, "missing"))).toEqual([]);
});

test("temporary files older than a day are removed, while newer ones and backups are kept", async () => {
  const name = await addBackup("ab", 1);
  for (const left of [".saving-1.part", ".saving-ab.part.scratch", ".verifying-7.drill", name]) {
    const path = join(directory, left);
    if (left.endsWith("part") || left === name) writeFileSync(path, "half of a secret");
    else mkdirSync(join(path, "member"), { recursive: true });
    utimesSync(path, now / 1000 - 90_000, now / 1000 - 90_000);
  }
  writeFileSync(join(directory, ".saving-2.part"), "");
  utimesSync(join(directory, ".saving-2.part"), now / 1000, now / 1000);
  await removeStaleTempFiles(platform, directory, now);
  expect(readdirSync(directory).sort()).toEqual([".saving-2.part", name, `${name}.json`]);
});
