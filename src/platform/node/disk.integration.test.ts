import { spawn } from "node:child_process";
import { existsSync, mkdtempSync, promises, readFileSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { DiskError, type DiskFile } from "../disk.ts";
import { diskError } from "./disk-calls.ts";
import { NodeDisk } from "./disk.ts";
import { createStderrLogger, formatTimestamp } from "./stderr-logger.ts";

let directory: string;
const lines: string[] = [];
const disk = new NodeDisk(createStderrLogger("debug", (line) => lines.push(line)));

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), "quorate-disk-"));
  lines.length = 0;
});
afterEach(() => rmSync(directory, { recursive: true, force: true }));

const text = (value: string): Uint8Array => new TextEncoder().encode(value);

test("positional writes of one or several buffers are read back, and a read is short only at the end of the file", async () => {
  const file = disk.open(join(directory, "f"), "createNew", 0o600);
  await file.writeMany([text("abc"), text(""), text("defg")], 0);
  await file.write(text("XY"), 2);
  file.writeSync(text("!"), 7);
  await file.datasync();
  const target = new Uint8Array(20);
  expect(file.readSync(target, 1)).toBe(7);
  expect(new TextDecoder().decode(target.subarray(0, 7))).toBe("bXYefg!");
  expect(await file.read(target, 6)).toBe(2);
  expect(await file.read(target, 100)).toBe(0);
  file.truncate(3);
  expect(file.size()).toBe(3);
  file.close();
  file.close();
  expect(disk.stat(join(directory, "f"))).toMatchObject({ size: 3, isDirectory: false, permissions: 0o600 });
});

test.each(["a/b/", "a/b/.", "a/./b", "a//b", "missing/../a/b"])("makeDirectory creates %s", (path) => {
  disk.makeDirectory(`${directory}/${path}`);
  expect(disk.stat(join(directory, "a", "b"))).toMatchObject({ isDirectory: true, permissions: 0o700 });
});

test("makeDirectory does not treat a dangling symlink as an existing directory", () => {
  symlinkSync("nothing", join(directory, "link"));
  expect(() => disk.makeDirectory(join(directory, "link"))).toThrow("file already exists");
});

/** Repeats a write until the fsync thread, which starts lazily, performs it. */
async function writeDurably(file: DiskFile, source: Uint8Array, position: number, zeros: number): Promise<void> {
  const inPool = vi.spyOn(file, "datasync");
  do {
    inPool.mockClear();
    const { writeMs, syncMs } = await file.writeDurably({ source, position, zeros });
    expect(writeMs).toBeGreaterThan(0);
    expect(syncMs).toBeGreaterThan(0);
  } while (inPool.mock.calls.length > 0);
}

test("a late wake-up does not repeat a completed write", async () => {
  const file = disk.open(join(directory, "f"), "createNew");
  file.writeSync(text("head, body"), 0);
  const notify = vi.spyOn(Atomics, "notify");
  await writeDurably(file, text("BODY"), 6, 0);
  const wakeUp = notify.mock.calls[0];
  notify.mockRestore();
  Atomics.notify(...wakeUp);
  await writeDurably(file, text("."), 10, 0);
  await writeDurably(file, text("."), 11, 0);
  const target = new Uint8Array(12);
  file.readSync(target, 0);
  expect(new TextDecoder().decode(target)).toBe("head, BODY..");
  file.close();
});

test("a durable write is read back, including its trailing zeros", async () => {
  const file = disk.open(join(directory, "f"), "createNew");
  file.writeSync(text("aaaaaaaaaa"), 0);
  await writeDurably(file, text("bcd"), 2, 4);
  const target = new Uint8Array(20);
  expect(file.readSync(target, 0)).toBe(10);
  expect(new TextDecoder().decode(target.subarray(0, 10))).toBe("aabcd\0\0\0\0a");
  const large = new Uint8Array(1 << 20).fill(7);
  await writeDurably(file, large, 5, 512 << 10);
  expect(file.size()).toBe(5 + (1 << 20) + (512 << 10));
  await file.writeDurably({ source: new Uint8Array(2 << 20), position: 1, zeros: 3 });
  expect(file.size()).toBe(4 + (2 << 20));
  file.close();
});

test.runIf(existsSync("/proc/self/io"))("an append into the zeros dirties only the pages near it", async () => {
  const writtenBytes = (): number => Number(/^write_bytes: (\d+)/m.exec(readFileSync("/proc/self/io", "utf8"))?.[1]);
  const file = disk.open(join(directory, "f"), "createNew");
  await writeDurably(file, text("starts the thread"), 0, 0);
  await writeDurably(file, text("head"), 0, 512 << 10);
  const before = writtenBytes();
  for (let at = 0; at < 32; at++) await writeDurably(file, text("record"), at << 14, 0);
  // Some systems have pages of 64 KiB. Zeros from a single write give 170 KiB on a file system with large folios.
  expect((writtenBytes() - before) / 32).toBeLessThan(80 << 10);
  file.close();
});

test("a write goes to the thread pool while the fsync thread is busy", async () => {
  const file = disk.open(join(directory, "f"), "createNew");
  await writeDurably(file, text("first"), 0, 0);
  const second = file.writeDurably({ source: text("second"), position: 5, zeros: 0 });
  await file.writeDurably({ source: text("third"), position: 11, zeros: 0 });
  await second;
  expect(readFileSync(file.path, "utf8")).toBe("firstsecondthird");
  file.close();
});

test("all disks of a process share one thread", async () => {
  const file = disk.open(join(directory, "f"), "createNew");
  await writeDurably(file, text("first"), 0, 0);
  const other = new NodeDisk(createStderrLogger("error")).open(join(directory, "g"), "createNew");
  const inPool = vi.spyOn(other, "datasync");
  await other.writeDurably({ source: text("second"), position: 0, zeros: 0 });
  expect(inPool).not.toHaveBeenCalled();
  expect(other.size()).toBe(6);
  other.close();
  file.close();
});

test("a write that fails in the fsync thread reports the system's error", async () => {
  const path = join(directory, "f");
  disk.open(path, "createNew").close();
  const file = disk.open(path, "read");
  await expect(writeDurably(file, text("x"), 0, 0)).rejects.toThrow(
    expect.objectContaining({ name: "DiskError", code: "EBADF", path, message: `write ${path}: bad file descriptor` }),
  );
  file.close();
});

test.each([
  ["frsize", { bsize: 2560, frsize: 10 }],
  ["bsize if the runtime lacks frsize", { bsize: 10, frsize: undefined }],
  ["bsize if frsize is zero", { bsize: 10, frsize: 0 }],
])("free space excludes the blocks reserved for root, and is in units of %s", async (_, sizes) => {
  const real = await promises.statfs(directory);
  const statfs = vi
    .spyOn(promises, "statfs")
    .mockResolvedValue(Object.assign(real, sizes, { blocks: 9, bfree: 5, bavail: 2 }));
  const volume = await disk.volume(directory).finally(() => statfs.mockRestore());
  expect(volume).toEqual({ freeBytes: 20, totalBytes: 90 });
});

test("errors carry the system's code and the path", () => {
  const path = join(directory, "missing");
  expect(() => disk.open(path, "read")).toThrow(DiskError);
  expect(() => disk.open(path, "read")).toThrow(expect.objectContaining({ code: "ENOENT", path }));
  disk.open(path, "createNew").close();
  expect(() => disk.open(path, "createNew")).toThrow(expect.objectContaining({ code: "EEXIST" }));
});

test("a lock excludes other descriptors and processes until its file is closed", async () => {
  const path = join(directory, "f");
  const first = disk.open(path, "create");
  const second = disk.open(path, "create");
  expect(await first.tryLock()).toBe(true);
  expect(await second.tryLock()).toBe(false);
  expect(await exitCode("flock", ["-xn", path, "true"])).toBe(1);
  first.close();
  expect(await exitCode("flock", ["-xn", path, "true"])).toBe(0);
  expect(await second.tryLock()).toBe(true);
  second.close();
});

test("log lines have etcd's fields and time layout", () => {
  const log = createStderrLogger("info", (line) => lines.push(line)).withCaller("a/b.ts");
  log.debug("hidden");
  log.info("shown", { lease: 5n, error: new Error("why") });
  expect(lines).toHaveLength(1);
  expect(JSON.parse(lines[0])).toMatchObject({
    level: "info",
    caller: "a/b.ts",
    msg: "shown",
    lease: "5",
    error: "why",
  });
  expect(JSON.parse(lines[0]).ts).toMatch(/^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(\.\d{1,6})?(Z|[+-]\d{4})$/);
  expect(formatTimestamp(1000.5)).toMatch(/:01\.0005/);
  expect(formatTimestamp(2000)).not.toContain(".");
});

function exitCode(program: string, args: string[]): Promise<number | null> {
  return new Promise((resolve, reject) => {
    spawn(program, args, { stdio: "ignore" }).once("exit", resolve).once("error", reject);
  });
}

test.each([-13, 13])("a failed removal with error number %i is worded as in Go", (errno) => {
  const cause = Object.assign(new Error("EACCES, Permission denied: '/d'"), { code: "EACCES", errno, syscall: "rm" });
  expect(diskError("/d", cause)).toMatchObject({ code: "EACCES", message: "rm /d: permission denied" });
});
