import {
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { type FileHandle, open } from "node:fs/promises";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { testPlatform } from "../../../test/support/member.ts";
import { removeFolder, temporaryFolder } from "../../../test/support/process.ts";
import { defaultValues } from "../settings/flags.ts";
import { AuditFile, type AuditFileOptions } from "./audit-file.ts";
import { openAuditLog, parseAuditRotation } from "./open-audit-log.ts";

let folder: string;
let lines: string[];
beforeEach(() => {
  folder = temporaryFolder();
  lines = [];
});
afterEach(() => {
  vi.restoreAllMocks();
  removeFolder(folder);
});

function openFile(path: string, changes: Partial<AuditFileOptions> = {}): Promise<AuditFile> {
  const { clock, log } = testPlatform(lines);
  return AuditFile.open({ path, clock, log, rotation: { ...parseAuditRotation(""), maxBytes: 10 }, ...changes });
}

async function append(file: AuditFile, text: string): Promise<void> {
  for (let rest = Buffer.from(text); rest.length > 0;) rest = rest.subarray(await file.write(rest));
}

test("rotates between lines, and fsyncs a compressed file and its directory while the original exists", async () => {
  const probe = await open(folder, "r");
  const listings: string[] = [];
  vi.spyOn(Object.getPrototypeOf(probe) as FileHandle, "sync").mockImplementation(async () => {
    listings.push(
      readdirSync(folder)
        .sort()
        .join(" ")
        .replaceAll(/-[\d.T-]+\d/g, "-T"),
    );
  });
  await probe.close();
  const path = join(folder, "a.log");
  const file = await openFile(path, { rotation: { ...parseAuditRotation('{"compress":true}'), maxBytes: 10 } });
  await append(file, "one\ntwo\nthree\n");
  await file.close();
  expect(listings).toEqual(["a-T.log a-T.log.gz.part a.log", "a-T.log a-T.log.gz a.log"]);
  const [rotated, ...others] = readdirSync(folder).sort();
  expect(others).toEqual(["a.log"]);
  expect(gunzipSync(readFileSync(join(folder, rotated))).toString()).toBe("one\ntwo\n");
  expect(readFileSync(path, "utf8")).toBe("three\n");
  expect([path, join(folder, rotated)].map((each) => statSync(each).mode & 0o777)).toEqual([0o600, 0o600]);
});

test("the first fsync of a file includes its directory", async () => {
  const probe = await open(folder, "r");
  const sync = vi.spyOn(Object.getPrototypeOf(probe) as FileHandle, "sync");
  await probe.close();
  const file = await openFile(join(folder, "a.log"));
  const counts: number[] = [];
  for (const line of ["one\n", "two\n", "three\n"]) {
    await append(file, line);
    await file.sync();
    counts.push(sync.mock.calls.length);
  }
  await file.close();
  expect(counts).toEqual([1, 1, 2]);
});

test("rotates the target of a symbolic link", async () => {
  const link = join(folder, "link.log");
  mkdirSync(join(folder, "volume"));
  symlinkSync(join("volume", "a.log"), link);
  const file = await openFile(link);
  await append(file, "one\ntwo\nthree\n");
  await file.close();
  expect(readdirSync(folder).sort()).toEqual(["link.log", "volume"]);
  expect(readdirSync(join(folder, "volume"))).toHaveLength(2);
  expect(readFileSync(link, "utf8")).toBe("three\n");
});

test("keeps writing if the file cannot be renamed", async () => {
  // The name of the rotated file would be too long.
  const path = join(folder, "a".repeat(250));
  const file = await openFile(path);
  for (const line of ["first\n", "second\n", "third\n"]) await append(file, line);
  await file.close();
  expect(readFileSync(path, "utf8")).toBe("first\nsecond\nthird\n");
  expect(lines.filter((line) => line.includes("failed to rotate"))).toHaveLength(1);
});

test("ends a partial line, and creates a removed file or directory again", async () => {
  const path = join(folder, "logs", "a.log");
  mkdirSync(join(folder, "logs"));
  writeFileSync(path, "{");
  const file = await openFile(path);
  await append(file, "a\n");
  expect(readFileSync(path, "utf8")).toBe("{\na\n");
  for (const removed of [path, join(folder, "logs")]) {
    rmSync(removed, { recursive: true });
    await append(file, "b\n");
    expect(readFileSync(path, "utf8")).toBe("b\n");
  }
  await file.close();
});

test("opens on a full volume, and leaves no partial line when the volume fills", async () => {
  const path = join(folder, "a.log");
  let freeBytes = 0;
  const openOnSmallVolume: typeof open = async (...args) => {
    if (freeBytes === 0) throw Object.assign(new Error("no space left on device"), { code: "ENOSPC" });
    const handle = await open(...args);
    const write = handle.write.bind(handle) as (bytes: Uint8Array) => Promise<unknown>;
    return Object.assign(handle, {
      write: (bytes: Uint8Array) => write(bytes.subarray(0, freeBytes - statSync(path).size)),
    });
  };
  const file = await openFile(path, { open: openOnSmallVolume });
  await expect(append(file, "one\n")).rejects.toThrow("no space");
  freeBytes = 6;
  await expect(append(file, "one\ntwo\n")).rejects.toThrow("no space");
  freeBytes = 100;
  await append(file, "two\n");
  await file.close();
  expect(readFileSync(path, "utf8")).toBe("one\ntwo\n");
});

test.each([true, false])("a write into a file that was just archived is repeated (new file: %s)", async (creates) => {
  const path = join(folder, "a.log");
  let archive: string | undefined;
  const openAndRotate: typeof open = async (...args) => {
    const handle = await open(...args);
    const write = handle.write.bind(handle) as (bytes: Uint8Array) => Promise<unknown>;
    return Object.assign(handle, {
      write(bytes: Uint8Array) {
        if (archive === undefined && statSync(path).size > 0) {
          renameSync(path, `${path}.1`);
          if (creates) writeFileSync(path, "");
          archive = readFileSync(`${path}.1`, "utf8");
        }
        return write(bytes);
      },
    });
  };
  const file = await openFile(path, { open: openAndRotate });
  for (const line of ["a\n", "b\n", "c\n"]) await append(file, line);
  await file.close();
  expect([archive, readFileSync(path, "utf8"), file.warning]).toEqual(["a\n", "b\nc\n", undefined]);
});

test("lines are written once on a file system whose inode numbers change", async () => {
  const path = join(folder, "a.log");
  const openWithOtherInode: typeof open = async (...args) =>
    Object.assign(await open(...args), {
      stat: async () => Object.assign(statSync(path, { bigint: true }), { ino: 0n }),
    });
  const file = await openFile(path, { open: openWithOtherInode });
  for (const line of ["a\n", "b\n"]) expect(await file.write(Buffer.from(line))).toBe(2);
  await file.close();
  expect(readFileSync(path, "utf8")).toBe("a\nb\n");
});

test("warns about copytruncate, and not about its own rotation", async () => {
  const path = join(folder, "a.log");
  const file = await openFile(path);
  await append(file, "one\ntwo\nthree\n");
  expect(file.warning).toBeUndefined();
  writeFileSync(path, "");
  await append(file, "four\n");
  await file.close();
  expect(readFileSync(path, "utf8")).toBe("four\n");
  expect(file.warning).toContain("copytruncate");
  expect(lines.filter((line) => line.includes("copytruncate"))).toHaveLength(1);
});

test("invalid flags are errors that create nothing", async () => {
  const start = (changes: object): Promise<unknown> => openAuditLog({ ...defaultValues(), ...changes }, testPlatform());
  const path = join(folder, "a.log");
  await expect(start({ "quorate-audit-log": join(folder, "typo", "a.log") })).rejects.toThrow("no such file");
  await expect(start({ "quorate-audit-log": folder })).rejects.toThrow("not a regular file");
  await expect(start({ "quorate-audit-strict": true })).rejects.toThrow("requires --quorate-audit-log");
  await expect(start({ "quorate-audit-log": path, "log-outputs": [path] })).rejects.toThrow("--log-outputs");
  await expect(start({ "quorate-audit-log": path, "quorate-audit-rules": `${path}.yaml` })).rejects.toThrow(
    "no such file",
  );
  await expect(start({ "quorate-audit-log": path, "quorate-audit-rotation": '{"size":1}' })).rejects.toThrow(
    "unknown field",
  );
  expect(readdirSync(folder)).toEqual([]);
});

test("partial rotation options keep the default limit of files", () => {
  const limits = ["", '{"maxsize":5}', '{"maxbackups":null}', '{"MaxBackups":0}'].map(
    (json) => parseAuditRotation(json).maxBackups,
  );
  expect(limits).toEqual([10, 10, 10, 0]);
});
