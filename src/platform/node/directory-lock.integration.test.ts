import { mkdirSync, readdirSync, statSync, symlinkSync, writeFileSync } from "node:fs";
import { Server } from "node:net";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import type { DirectoryLock } from "../disk.ts";
import { tryLockDirectory } from "./directory-lock.ts";
import { createStderrLogger } from "./stderr-logger.ts";

const log = createStderrLogger("fatal");
const held: (DirectoryLock | undefined)[] = [];
let folder: string;

beforeEach(() => {
  folder = temporaryDirectory();
});
afterEach(() => {
  for (const lock of held.splice(0)) lock?.release();
  vi.unstubAllEnvs();
  removeDirectory(folder);
});

async function tryLock(path: string, system?: string): Promise<DirectoryLock | undefined> {
  const lock = await tryLockDirectory(path, {}, log, system);
  held.push(lock);
  return lock;
}

describe.each([
  { name: "on this system", system: undefined, hasFlock: true },
  { name: "without the flock program", system: undefined, hasFlock: false },
  { name: "with socket files only, as on macOS", system: "Darwin", hasFlock: false },
])("$name", ({ system, hasFlock }) => {
  beforeEach(() => {
    if (!hasFlock) vi.stubEnv("PATH", folder);
  });

  test("every path to a directory shares one lock, and a release leaves no file", async () => {
    const long = join(folder, "ü".repeat(100), "data");
    const sibling = `${long}2`;
    for (const path of [long, sibling]) mkdirSync(path, { recursive: true });
    symlinkSync(long, join(folder, "link"));
    const first = await tryLock(long, system);
    expect(first).toBeDefined();
    expect(await tryLock(long, system)).toBeUndefined();
    expect(await tryLock(join(folder, "link"), system)).toBeUndefined();
    expect(await tryLock(sibling, system)).toBeDefined();
    first?.release();
    expect(readdirSync(long)).toEqual([]);
    expect(await tryLock(join(folder, "link"), system)).toBeDefined();
  });

  test("at most one of many simultaneous contenders wins", async () => {
    for (let round = 0; round < 10; round++) {
      const locks = await Promise.all(Array.from({ length: 6 }, () => tryLock(folder, system)));
      expect(locks.filter((lock) => lock !== undefined).length).toBeLessThanOrEqual(1);
      for (const lock of locks) lock?.release();
    }
    expect(await tryLock(folder, system)).toBeDefined();
  });
});

test.runIf(process.platform === "linux").each([
  ["is not executable", "", 0o644, "EACCES"],
  ["has a missing interpreter", "#!/nonexistent\n", 0o755, "ENOENT"],
  ["reports an error", "#!/bin/sh\necho no locks available >&2; exit 1\n", 0o755, "no locks available"],
  ["is killed", "#!/bin/sh\nkill -9 $$\n", 0o755, "SIGKILL"],
])("a flock program that %s is an error, and the lock stays free", async (_name, script, mode, reason) => {
  writeFileSync(join(folder, "flock"), script, { mode });
  vi.stubEnv("PATH", folder);
  await expect(tryLock(folder)).rejects.toMatchObject({
    code: "ENOLCK",
    message: expect.stringContaining(reason) as string,
  });
  vi.unstubAllEnvs();
  expect(await tryLock(folder)).toBeDefined();
});

test.runIf(process.platform === "linux")("the inode number stays in use until its kernel name is free", async () => {
  const lock = await tryLock(folder);
  const { dev, ino } = statSync(folder);
  const isOpen = (): boolean =>
    readdirSync("/proc/self/fd")
      .map((descriptor) => statSync(`/proc/self/fd/${descriptor}`, { throwIfNoEntry: false }))
      .some((status) => status?.dev === dev && status.ino === ino);
  let wasOpen = false;
  const close = vi.spyOn(Server.prototype, "close").mockImplementationOnce(function (this: Server) {
    wasOpen = isOpen();
    return this.close();
  });
  onTestFinished(() => close.mockRestore());
  lock?.release();
  expect([wasOpen, isOpen()]).toEqual([true, false]);
});
