/** What a program computes while it loads is frozen in the startup snapshot of its single executable. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { removeFolder, root, runSync, temporaryFolder } from "../support/process.ts";

const folder = temporaryFolder();
afterAll(() => removeFolder(folder));

/** Loads a bundle with stand-ins for its globals, and prints what it read of the process, the clock and other modules. */
const probe = `
  const used = new Set();
  const watched = (name, target, pattern) => new Proxy(target, {
    get(_, key) {
      if (pattern.test(String(key))) used.add(name + "." + String(key));
      return target[key];
    },
    construct(_, args) {
      used.add("new " + name);
      return new target(...args);
    },
  });
  const scope = {
    module: { exports: {} },
    __filename: "/program.cjs",
    // The protobuf library reads a switch that disables bigint, which quorate needs in any case.
    process: watched("process", { ...process, env: watched("env", {}, /^(?!BUF_BIGINT_DISABLE$)/) }, /^(?!(env|nextTick|platform)$)/),
    // Node.js has neither while it builds a snapshot.
    SharedArrayBuffer: undefined,
    WebAssembly: watched("WebAssembly", WebAssembly, /./),
    performance: watched("performance", performance, /./),
    crypto: watched("crypto", crypto, /./),
    Date: watched("Date", Date, /now/),
    Math: watched("Math", Math, /random/),
    require(id) {
      const name = id.replace("node:", "");
      if (!/^(buffer|events|fs|path|sea|stream|url|util)$/.test(name)) used.add(name);
      return watched(name, require(id), /Sync$|^isSea$/);
    },
  };
  new Function(...Object.keys(scope), require("node:fs").readFileSync(process.argv[1], "utf8"))(...Object.values(scope));
  console.log([...used].join());`;

function usedWhileLoading(bundle: string): string {
  const { stdout, stderr } = runSync(process.execPath, ["-e", probe, bundle]);
  expect(stderr).toBe("");
  return stdout.trim();
}

test.each(["etcdctl", "etcdutl"])("loading %s reads no run-time state and loads no large module", (name) => {
  expect(usedWhileLoading(join(root, "dist", "tools", `${name}.cjs`))).toBe("");
});

test("the probe detects run-time state", () => {
  const bundle = join(folder, "impure.cjs");
  writeFileSync(
    bundle,
    'process.env.A; new Date(); Math.random(); require("node:tty"); require("fs").existsSync("x");',
  );
  expect(usedWhileLoading(bundle)).toBe("env.A,new Date,Math.random,tty,fs.existsSync");
});
