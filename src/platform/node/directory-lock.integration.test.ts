import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { closeSync, linkSync, mkdirSync, openSync, readdirSync, statSync, symlinkSync } from "node:fs";
import { createServer, Server } from "node:net";
import { join } from "node:path";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { inUse, lockScript } from "../../tools/recovery/remote-lock.ts";
import type { DirectoryLock } from "../disk.ts";
import { tryLockDirectory } from "./directory-lock.ts";
import { tryFlock } from "./flock.ts";

const isLinux = process.platform === "linux";
const held: (DirectoryLock | undefined)[] = [];
let folder: string;

beforeEach(() => {
  folder = temporaryDirectory();
});
afterEach(() => {
  for (const lock of held.splice(0)) lock?.release();
  removeDirectory(folder);
});

async function tryLock(path: string): Promise<DirectoryLock | undefined> {
  const lock = await tryLockDirectory(path);
  held.push(lock);
  return lock;
}

test("every path to a directory shares one lock, which creates no file", async () => {
  const [path, sibling, link] = ["data", "data2", "link"].map((name) => join(folder, name));
  for (const each of [path, sibling]) mkdirSync(each);
  symlinkSync(path, link);
  const first = await tryLock(path);
  expect(first).toBeDefined();
  expect(readdirSync(path)).toEqual([]);
  expect(await tryLock(path)).toBeUndefined();
  expect(await tryLock(link)).toBeUndefined();
  expect(await tryLock(sibling)).toBeDefined();
  first?.release();
  expect(await tryLock(link)).toBeDefined();
});

test("exactly one of many simultaneous contenders wins", async () => {
  for (let round = 0; round < 10; round++) {
    const locks = await Promise.all(Array.from({ length: 6 }, () => tryLock(folder)));
    expect(locks.filter((lock) => lock !== undefined)).toHaveLength(1);
    for (const lock of locks) lock?.release();
  }
});

test.runIf(isLinux)("the lock and another program's flock(2) exclude each other", async () => {
  const descriptor = openSync(folder, "r");
  const flock = () => spawnSync("flock", ["-xn", "0"], { stdio: [descriptor] }).status;
  const lock = await tryLock(folder);
  expect(flock()).toBe(1);
  lock?.release();
  expect(flock()).toBe(0);
  expect(await tryLock(folder)).toBeUndefined();
  closeSync(descriptor);
  expect(await tryLock(folder)).toBeDefined();
});

test.runIf(isLinux)("a process whose working directory was deleted takes the lock, and sees a conflict", () => {
  const [gone, data] = ["gone", "data"].map((name) => join(folder, name));
  for (const each of [gone, data]) mkdirSync(each);
  const program = `import { openSync, rmdirSync } from "node:fs";
    import { tryFlock } from ${JSON.stringify(new URL("flock.ts", import.meta.url).href)};
    const [gone, data] = process.argv.slice(1);
    rmdirSync(gone);
    const [first, second] = [openSync(data), openSync(data)];
    console.log(JSON.stringify([await tryFlock(data, () => first), await tryFlock(data, () => second)]));`;
  const args = ["--input-type=module", "-e", program, gone, data];
  const { stdout, stderr } = spawnSync(process.execPath, args, { cwd: gone, encoding: "utf8" });
  expect(stdout, stderr).toBe("[true,false]\n");
});

test.runIf(isLinux)("simultaneous calls each get their own result, and only a conflict counts as locked", async () => {
  const descriptors = Array.from({ length: 4 }, () => openSync(folder, "r"));
  onTestFinished(() => descriptors.forEach((descriptor) => closeSync(descriptor)));
  const [holder, ...others] = descriptors;
  expect(await tryFlock(folder, () => holder)).toBe(true);
  const results = await Promise.all(
    [-1, ...others, holder].map((descriptor) => tryFlock(folder, () => descriptor).catch((error: unknown) => error)),
  );
  const failure = { code: "ENOLCK", message: `cannot lock ${folder}: flock: bad file descriptor` };
  expect(results).toMatchObject([failure, false, false, false, true]);
});

test.runIf(isLinux)(
  "the remote script of a recovery sees the lock on a machine without the flock program",
  async () => {
    const script = `ln -sf "$(command -v stat)" "$(command -v grep)" .; PATH=$PWD; ${lockScript}`;
    const run = () => spawnSync("sh", ["-c", script], { cwd: folder }).status;
    expect(run()).toBe(0);
    await tryLock(folder);
    expect(run()).toBe(inUse);
  },
);

test.runIf(isLinux)("the socket file of release 0.8.0 locks a directory only while a process listens", async () => {
  // Longer than a socket address.
  const path = join(folder, "ü".repeat(100));
  mkdirSync(path);
  const server = createServer().listen(join(folder, "socket"));
  await once(server, "listening");
  linkSync(join(folder, "socket"), join(path, "lock-0123456789ab.sock"));
  expect(await tryLock(path)).toBeUndefined();
  await once(server.close(), "close");
  expect(await tryLock(path)).toBeDefined();
});

test.runIf(isLinux)("the inode number stays in use until its kernel name is free", async () => {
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
