/** A backup directory whose newest backup was compressed, encrypted or renamed after it was saved. */
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync, gzipSync } from "node:zlib";
import { Encrypter, generateIdentity, identityToRecipient } from "age-encryption";
import { afterEach, beforeAll, beforeEach, expect, test } from "vitest";
import { backupName, type BackupMetadata } from "../../src/backup/catalog.ts";
import { publishInDirectory } from "../../src/backup/publish-snapshot.ts";
import { program } from "../../src/cli/quorate/program.ts";
import { newestBackup } from "../../src/tools/recovery/open-sources.ts";
import { runInProcess } from "../support/command-line.ts";
import { testPlatform } from "../support/member.ts";
import { removeFolder, root, temporaryFolder } from "../support/process.ts";
import { zipOf } from "../support/zip.ts";

const fixture = join(root, "test/fixtures/snapshots/with-members/snapshot.db.gz");
const data = gunzipSync(readFileSync(fixture));
const platform = testPlatform();
const identity = await generateIdentity();
let state: { hash: number; hashRevision: number; compactRevision: number };
let folder: string;
let directory: string;

async function run(...args: string[]): Promise<{ exit: number; text: string }> {
  const { exit, stdout, stderr } = await runInProcess(program, args);
  return { exit, text: `${stdout.toString()}${stderr.toString()}` };
}

beforeAll(async () => {
  const scratch = temporaryFolder();
  state = JSON.parse((await run("backup", "verify", fixture, `--scratch-dir=${scratch}`, "-w", "json")).text);
  removeFolder(scratch);
});
beforeEach(() => {
  folder = temporaryFolder();
  directory = join(folder, "backups");
  mkdirSync(directory);
  writeFileSync(join(folder, "key"), identity);
});
afterEach(() => removeFolder(folder));

/** @returns the path of the backup. */
async function save(day: number, keep = 0): Promise<string> {
  const createdAt = new Date(Date.UTC(2020, 0, day)).toISOString();
  const { hash, hashRevision: revision, compactRevision } = state;
  const digest = { size: data.length, sha256: createHash("sha256").update(data).digest("hex") };
  const rest = { recipients: [], verifiedAt: createdAt, endpoint: "" };
  const facts: BackupMetadata = { clusterId: "ab", createdAt, revision, hash, compactRevision, ...digest, ...rest };
  const name = backupName("ab", createdAt, revision, false);
  const path = join(folder, "part");
  writeFileSync(path, data);
  await publishInDirectory(platform, { directory, path }, { name, facts, retention: { count: keep, ageMs: 0 } });
  return join(directory, name);
}

function convert(path: string, extensions: string, content: Uint8Array): string {
  const converted = path.replace(/\.db$/, extensions);
  rmSync(path);
  writeFileSync(converted, content);
  return converted.slice(directory.length + 1);
}

async function encrypted(content: Uint8Array): Promise<Uint8Array> {
  const encrypter = new Encrypter();
  encrypter.addRecipient(await identityToRecipient(identity));
  return encrypter.encrypt(content);
}

const restore = (...more: string[]) => run("restore", "--from", directory, `--data-dir=${folder}/out`, ...more);
const verify = (...more: string[]) => run("backup", "verify", directory, ...more);
const recover = (...more: string[]) => run("recover", "--describe", "--from", directory, `--to=${folder}/r`, ...more);

test.each([
  [".db.gz", gzipSync(data)],
  [".zip", zipOf([{ name: "a.db", data }])],
  [".db.gz.age", await encrypted(gzipSync(data))],
  [".db.bak", data],
])("the newest backup is listed, verified, restored and recovered as %s", async (extensions, content) => {
  writeFileSync(await save(1), "an older backup, which fails if it is used");
  const name = convert(await save(2), extensions, content);
  const key = `--identity-file=${folder}/key`;
  expect((await run("backup", "list", "--dir", directory)).text).toContain(`${name}, ${state.hashRevision}, `);
  expect(await verify(key, "--newest")).toEqual({ exit: 0, text: expect.stringMatching(`${name}: .* as recorded`) });
  expect(await restore(key)).toEqual({ exit: 0, text: expect.not.stringContaining("corrupt") });
  expect(await recover(key)).toMatchObject({ exit: 0 });
  expect(newestBackup(platform.disk, directory)?.path).toBe(join(directory, name));
});

test.each([
  [".db.age", await encrypted(data), "give --identity-file"],
  [".db.gz.age", await encrypted(gzipSync(data)), "give --identity-file"],
  [".db.zst", Buffer.from("28b52ffd00", "hex"), "zstd -dc"],
  [".db.gz", gzipSync(data).subarray(0, -100), "truncated gzip file"],
])("an unreadable %s stops every command, although an older backup is intact", async (extensions, content, cause) => {
  await save(1);
  const name = convert(await save(2), extensions, content);
  for (const command of [restore, verify, recover])
    expect(await command()).toEqual({ exit: 1, text: expect.stringMatching(`${name} .*${cause}`) });
});

test("an unknown format is not skipped, while checksums and copies of an original are", async () => {
  const first = await save(1);
  writeFileSync(`${first}.gz`, "gzip is still writing");
  const second = await save(2);
  renameSync(second, `${second}.sha256`);
  expect(await verify()).toMatchObject({ exit: 0 });
  writeFileSync(`${second}.gpg`, "encrypted");
  expect((await restore("--dry-run")).text).toContain(".gpg may have to be unpacked first");
  expect(await restore()).toEqual({
    exit: 1,
    text: expect.stringContaining(".gpg is corrupt, or in an unknown format"),
  });
});

test("retention neither counts nor removes converted backups, and later backups are ordered after them", async () => {
  const converted = [await save(1), await save(2)].map((path) => convert(path, ".db.gz", gzipSync(data)));
  const third = await save(3, 2);
  expect(newestBackup(platform.disk, directory)?.path).toBe(third);
  converted.push(convert(await save(4, 2), ".db.zst", Buffer.from("unreadable")));
  await save(5, 2);
  expect(readdirSync(directory)).toHaveLength(10);
  await save(6, 2);
  const names = readdirSync(directory);
  expect(names).toHaveLength(10);
  expect(names).toEqual(expect.arrayContaining(converted));
});
