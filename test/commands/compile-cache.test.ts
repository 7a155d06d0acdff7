/** The compile cache (src/cli/launcher), with a small bundle that reports whether V8 accepted one. */
import * as fs from "node:fs";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { removeFolder, root, runAsync, runSync, temporaryFolder } from "../support/process.ts";

const tools = join(root, "dist", "tools");
/** Prints "hit" or "miss". */
const observer = `
  const vm = require("node:vm");
  vm.Script = class extends vm.Script {
    constructor(source, options) {
      super(source, options);
      if (options?.filename) console.log(this.cachedDataRejected === false ? "hit" : "miss");
    }
  };`;

let scripts = 0;
let folder: string;
let bundle: string;
let userCache: string;

beforeEach(() => {
  folder = temporaryFolder();
  bundle = join(folder, "installed", "tool.cjs");
  userCache = join(folder, ".cache", "quorate");
  fs.mkdirSync(dirname(bundle));
  fs.mkdirSync(dirname(userCache), 0o700);
  install("A");
});

afterEach(() => removeFolder(folder));

function install(output: string): void {
  const main = `(ids) => { ids.forEach((id) => require(id)); console.log("${output}"); process.exitCode = 7; }`;
  fs.writeFileSync(bundle, `exports.main = ${main};`);
}

interface Start {
  readonly before?: string;
  readonly after?: string;
  readonly modules?: readonly string[];
  readonly env?: Record<string, string>;
}

function argumentsOf({ before = "", after = "", modules = [] }: Start): string[] {
  const script = `${observer}${before};
    new (require(process.argv[2]).CachedBundle)(process.argv[3]).load(require).main(${JSON.stringify(modules)});${after}`;
  // Under `node -e` the built-in modules are globals, which would hide a missing import.
  const path = join(folder, "installed", `start-${scripts++}.cjs`);
  fs.writeFileSync(path, script);
  return [path, join(tools, "compile-cache.cjs"), bundle];
}

function start(options: Start = {}): string {
  const env = { HOME: folder, ...options.env };
  const { code, stdout, stderr } = runSync(process.execPath, argumentsOf(options), { env });
  expect({ code, stderr }).toEqual({ code: 7, stderr: "" });
  return stdout.trim().replace("\n", " ");
}

function cachesIn(path = dirname(bundle)): string[] {
  const names = fs.existsSync(path) ? fs.readdirSync(path) : [];
  return names.filter((name) => name.includes(".v8cache")).map((name) => join(path, name));
}

test("the build's cache is accepted, also for programs that change V8's flags", () => {
  for (const name of ["etcd", "quorate"]) {
    const script = `${observer} new (require(process.argv[1]).CachedBundle)(process.argv[2]);`;
    const args = ["-e", script, join(tools, "compile-cache.cjs"), join(tools, `${name}.cjs`)];
    // A build by another Node.js has no cache for this one until the program has run.
    runSync(process.execPath, [join(root, "bin", name), "--version"]);
    expect(runSync(process.execPath, args).stdout, name).toBe("hit\n");
  }
});

test("a cache is written after a change of V8's flags, and is replaced only by a run that needs more modules", () => {
  expect(start({ after: 'require("node:v8").setFlagsFromString("--heap-growing-percent=50")' })).toBe("miss A");
  const inode = (): number => fs.statSync(cachesIn()[0]).ino;
  const first = inode();
  expect([start(), inode()]).toEqual(["hit A", first]);
  start({ modules: ["node:os"] });
  expect(inode()).not.toBe(first);
});

test("a program that is killed leaves a cache", () => {
  runSync(process.execPath, argumentsOf({ after: 'process.kill(process.pid, "SIGKILL")' }));
  expect(start()).toBe("hit A");
});

test("an upgraded bundle of equal length and time runs its new code", () => {
  fs.utimesSync(bundle, 1, 1);
  start();
  install("B");
  fs.utimesSync(bundle, 1, 1);
  expect([start(), start()]).toEqual(["miss B", "hit B"]);
});

test("another platform does not use the cache", () => {
  start();
  expect(start({ before: 'Object.defineProperty(process, "platform", { value: "aix" })' })).toBe("miss A");
});

test.each<[string, (path: string) => void]>([
  ["empty", (path) => fs.truncateSync(path, 0)],
  ["truncated", (path) => fs.truncateSync(path, 200)],
  ["corrupt", (path) => fs.writeFileSync(path, fs.readFileSync(path).fill(0xff, 150, 200))],
  ["writable by others", (path) => fs.chmodSync(path, 0o646)],
  [
    "a symbolic link",
    (path) => {
      fs.renameSync(path, join(folder, "target"));
      fs.symlinkSync(join(folder, "target"), path);
    },
  ],
])("a cache that is %s is replaced", (_, damage) => {
  start();
  damage(cachesIn()[0]);
  expect([start(), start()]).toEqual(["miss A", "hit A"]);
});

test("concurrent writers leave one valid cache", async () => {
  const results = await Promise.all([1, 2, 3, 4].map(() => runAsync(process.execPath, argumentsOf({}))));
  expect(results.map(({ code, stderr }) => `${code}${stderr}`)).toEqual(["7", "7", "7", "7"]);
  expect([cachesIn().length, start()]).toEqual([1, "hit A"]);
});

test("a full disk leaves no file", () => {
  const before = `const fs = require("node:fs");
    fs.writeFileSync = (descriptor) => { fs.writeSync(descriptor, "part"); throw new Error("ENOSPC"); }`;
  expect(start({ before })).toBe("miss A");
  expect([...cachesIn(), ...cachesIn(userCache)]).toEqual([]);
});

test("the oldest caches are removed", () => {
  for (let age = 0; age < 30; age++) {
    fs.writeFileSync(`${bundle}.${age}.v8cache`, "");
    fs.utimesSync(`${bundle}.${age}.v8cache`, age, age);
  }
  start();
  expect([cachesIn().length, start()]).toEqual([20, "hit A"]);
});

test("NODE_DISABLE_COMPILE_CACHE disables it", () => {
  start({ env: { NODE_DISABLE_COMPILE_CACHE: "1" } });
  expect(cachesIn()).toEqual([]);
});

describe("if the installation cannot hold a cache", () => {
  beforeEach(() => fs.chmodSync(dirname(bundle), 0o1777));

  test("the user's cache folder does, unless another user can write it", () => {
    expect([start(), start(), cachesIn()]).toEqual(["miss A", "hit A", []]);
    for (const path of [userCache, dirname(userCache), folder]) {
      fs.chmodSync(path, 0o770);
      expect(start(), path).toBe("miss A");
      fs.chmodSync(path, 0o700);
    }
    expect(start({ before: "process.geteuid = () => 54321" })).toBe("miss A");
    expect(start({ env: { HOME: "", XDG_CACHE_HOME: dirname(userCache) } })).toBe("hit A");
  });

  test("nothing is created in a home without a cache folder", () => {
    fs.rmdirSync(dirname(userCache));
    for (const home of [folder, join(folder, "missing"), ""]) expect(start({ env: { HOME: home } })).toBe("miss A");
    expect(fs.readdirSync(folder)).toEqual(["installed"]);
  });
});
