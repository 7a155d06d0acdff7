/** A backup directory whose newest backup was compressed, encrypted or renamed after it was saved. */
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync, gzipSync, zstdCompressSync } from "node:zlib";
import { armor, Encrypter, generateIdentity, identityToRecipient } from "age-encryption";
import { afterEach, beforeAll, beforeEach, expect, test, vi } from "vitest";
import { backupName, type BackupMetadata, parseBackupName } from "../../src/backup/catalog.ts";
import { publishInDirectory } from "../../src/backup/publish-snapshot.ts";
import { DirectoryStore } from "../../src/backup/store/directory-store.ts";
import { program } from "../../src/cli/quorate/program.ts";
import { listSpans } from "../../src/tools/history/spans.ts";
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
  [".db.zst", zstdCompressSync(data)],
  [".db.gz.age", await encrypted(gzipSync(data))],
  [".db.age", await encrypted(data)],
  [".db.age", Buffer.from(armor.encode(await encrypted(data)).replaceAll("\n", "\r\n"))],
  [".db.bak", data],
])("the newest backup is listed, verified, restored and recovered as %s", async (extensions, content) => {
  writeFileSync(await save(1), "an older backup, which fails if it is used");
  const name = convert(await save(2), extensions, content);
  const key = `--identity-file=${folder}/key`;
  expect((await run("backup", "list", "--dir", directory)).text).toMatch(
    new RegExp(`^${name} +${state.hashRevision} .* good$`, "m"),
  );
  expect(await verify(key, "--newest")).toEqual({ exit: 0, text: expect.stringMatching(`${name}: .* as recorded`) });
  expect((await run("backup", "verify", join(directory, name), key)).text).toContain("as recorded");
  expect(await restore(key)).toEqual({ exit: 0, text: expect.not.stringContaining("corrupt") });
  expect(await recover(key)).toMatchObject({ exit: 0 });
  expect(newestBackup(platform.disk, directory)?.path).toBe(join(directory, name));
});

test.each([
  [".db.age", await encrypted(data), "give --identity-file"],
  [".db.gz.age", await encrypted(gzipSync(data)), "give --identity-file"],
  [".db.xz", Buffer.from("fd377a585a00", "hex"), "xz -dc"],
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

test("a plain copy is preferred to an encrypted one, and a marker is no backup", async () => {
  const path = await save(1);
  writeFileSync(`${path}.age`, await encrypted(data));
  writeFileSync(`${path.replace("0101T", "0102T")}.uploaded`, "");
  writeFileSync(`${path.replace("0101T", "0103T")}.done`, "2020-01-03\n");
  expect((await run("backup", "list", "--dir", directory)).text).not.toMatch(/uploaded|done/);
  for (const command of [restore, verify, recover]) expect(await command()).toMatchObject({ exit: 0 });
});

test("backups that are encrypted later keep their numbers, and count once toward the retention", async () => {
  const content = await encrypted(data);
  for (let day = 1; day <= 11; day++) convert(await save(day, day < 11 ? 0 : 3), ".db.age", content);
  const days = (): string[] => readdirSync(directory).map((name) => name.replace(/.*202001(..)T[^.]*/, "$1"));
  expect(days()).toEqual(["09", "10", "11"].flatMap((day) => [`${day}.db.age`, `${day}.db.json`]));
  const path = await save(12, 3);
  expect(JSON.parse(readFileSync(`${path}.json`, "utf8"))).toMatchObject({ sequence: 11 });
  writeFileSync(`${path}.age`, content);
  writeFileSync(`${path.replace("0112T", "0111T")}.age`, content.subarray(0, 1000));
  await save(13, 3);
  expect(days().filter((name) => name.endsWith(".json"))).toEqual([10, 11, 12, 13].map((day) => `${day}.db.json`));
});

test("an empty file does not hide the encrypted backup", async () => {
  const path = await save(1);
  writeFileSync(`${path}.age`, await encrypted(data));
  writeFileSync(path, "");
  for (const command of [restore, recover])
    expect(await command(`--identity-file=${folder}/key`)).toMatchObject({ exit: 0 });
});

/** Each backup is `day:revision:sequence`, with `:u` if it is unconfirmed. @returns the names. */
async function writeBackups(backups: string): Promise<string[]> {
  const original = await save(1);
  const facts: BackupMetadata = JSON.parse(readFileSync(`${original}.json`, "utf8"));
  for (const path of [original, `${original}.json`]) rmSync(path);
  return backups.split(" ").map((backup) => {
    const [day, revision, sequence] = backup.split(":").map(Number);
    const createdAt = new Date(Date.UTC(2020, 0, day)).toISOString();
    const name = backupName("ab", createdAt, revision, false);
    const record = { ...facts, createdAt, revision, sequence, unconfirmed: backup.endsWith(":u") || undefined };
    writeFileSync(join(directory, name), data);
    writeFileSync(join(directory, `${name}.json`), JSON.stringify(record));
    return name;
  });
}

const series = (count: number, backup: (at: number) => string): string =>
  Array.from({ length: count }, (_, at) => backup(at)).join(" ");

test.each([
  ["nothing unusual", series(30, (at) => `${at + 1}:${at + 2}:${at}`), 31, undefined],
  ["a stale member", `1:2:0 2:5:1 ${series(30, (at) => `${at + 3}:2:${at + 2}:u`)}`, 5, undefined],
  ["a restore and a stale member", "1:9:1 2:3:2 3:6:3 4:4:4:u 5:4:5:u 6:4:6:u", 6, "-r9.db"],
  ["the loss of the quorum", "1:2:0 2:5:1:u", 5, "no quorum confirmed"],
  ["a fast clock and a restore", "1:2:0 9:8:1 2:3:2", 3, "-r8.db"],
  ["the same, or a restart", "9:8:1 2:3:2", 8, "-r3.db"],
  ["a long time with a fast clock", `${series(20, (at) => `${at + 9}:${at + 8}:${at + 1}`)} 2:3:21`, 3, "-r27.db"],
  ["a restore and a slow clock", "10:2:1 11:7:2 12:8:3 2:3:4", 3, "-r8.db"],
])("the latest state is planned from few records after %s", async (_name, backups, revision, warning) => {
  await writeBackups(backups);
  const get = vi.spyOn(DirectoryStore.prototype, "get");
  const { text } = await restore("--dry-run");
  expect(get.mock.calls.length).toBeLessThanOrEqual(6);
  get.mockRestore();
  expect(text).toContain(`Revision:   ${revision};`);
  const warnings = text.split("\n").filter((line) => line.startsWith("Warning"));
  expect(warnings.join()).toEqual(warning === undefined ? "" : expect.stringContaining(warning));
  expect(newestBackup(platform.disk, directory)?.warning === undefined).toBe(warning === undefined);
});

test.each([
  ["1:3:0 12:4:1 4:6:2", /Warning: .*-r4.db/],
  ["1:3:0 4:6:1 2:7:2", /Warning: .*-r6.db/],
  ["1:3:0 2:4:1 4:6:2", /changed.\n$/],
])("--to-time names the snapshots with an uncertain time among %s", async (backups, expected) => {
  await writeBackups(backups);
  expect((await restore("--dry-run", "--to-time=2020-01-03T00:00:00Z")).text).toMatch(expected);
});

/** Each backup is `day:revision:sequence`, in the order of the history. */
test.each([
  ["a restart", "1:2:0 2:3:1 3:4:2 4:5:3 5:6:3 6:7:1", false],
  ["a restart after retention", "1:2:2 2:3:3 3:4:1", false],
  ["a restart without a number", "1:2:50 2:3:0 3:4:1 4:5:2", false],
  ["a restart in an idle cluster", "1:2:50 2:2:1 3:3:2", false],
  ["two directories that were merged", "1:2:50 2:3:51 3:4:5 4:5:6", false],
  ["two restarts", "1:2:9 2:3:1 3:4:2 4:5:1", false],
  ["a clock that was ahead", "9:2:1 2:3:2 3:4:3", false],
  ["a stale member", "1:2:0 3:2:2:u 4:2:3:u 2:5:1", false],
  ["a clock that was ahead for number 1, and a restore", "1:2:0 9:8:1 2:3:2", true],
  ["a restore", "1:8:1 2:9:2 3:4:3", true],
  ["a restore and a clock that was ahead", "8:8:2 9:9:3 3:4:4", true],
])("the order of creation is found after %s", async (_name, backups, isWarned) => {
  const names = await writeBackups(backups);
  const { own } = await listSpans({ store: new DirectoryStore(platform, directory), identities: [] }, () => true);
  expect(own.map(({ to }) => to)).toEqual(names.map((name) => parseBackupName(name)?.revision));
  expect(newestBackup(platform.disk, directory)?.path).toBe(join(directory, names.at(-1)!));
  expect((await recover()).text.includes("has a higher revision")).toBe(isWarned);
});
