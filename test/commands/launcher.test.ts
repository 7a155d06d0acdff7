/** The launchers in bin/. When one cannot run its program, it prints a single line with the remedy. */
import { cpSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { quorateVersion } from "../../src/embed/version.ts";
import { program, removeFolder, root, runSync, temporaryFolder } from "../support/process.ts";

let folder: string;

beforeAll(() => {
  folder = temporaryFolder();
  cpSync(join(root, "bin"), join(folder, "bin"), { recursive: true });
});

afterAll(() => removeFolder(folder));

test("an incomplete installation asks for a reinstall", () => {
  const { code, stdout, stderr } = runSync(join(folder, "bin", "etcdctl"), ["version"]);
  expect({ code, stdout }).toEqual({ code: 1, stdout: "" });
  expect(stderr).toMatch(
    /^etcdctl: the installation in .* is not complete \(.*etcdctl\.cjs is missing\): install quorate again\n$/,
  );
});

test("an unbuilt checkout prints the build command", () => {
  mkdirSync(join(folder, "src"));
  const { code, stderr } = runSync(join(folder, "bin", "etcd"), []);
  expect(code).toBe(1);
  expect(stderr).toMatch(/^etcd: quorate is not built: run `npm ci && npm run build` in .*\n$/);
});

const manifest = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  bin: Record<string, string>;
  engines: { node: string };
};
const [major, minor] = manifest.engines.node.replace(">=", "").split(".").map(Number);

test.each([
  [`${major - 1}.${minor + 1}.0`, false],
  [`${major}.${minor - 1}.9`, false],
  [`${major}.${minor}.0`, true],
  [`${major + 1}.0.0`, true],
])("the launchers, npm's scripts and quorate/testing accept Node.js %s: %s", (version, isSupported) => {
  const preload = join(folder, "version.cjs");
  writeFileSync(preload, `Object.defineProperty(process.versions, "node", { value: "${version}" });`);
  for (const args of [["bin/etcd", "--version"], ["bin/check-node.cjs"], ["dist/library/testing.cjs"]]) {
    const { code, stderr } = runSync(process.execPath, [`--require=${preload}`, ...args], { cwd: root });
    expect(code, stderr).toBe(isSupported ? 0 : 1);
    expect(stderr.includes(`needs Node.js ${major}.${minor} or newer; `)).toBe(!isSupported);
  }
});

test("a shell launcher passes its arguments unchanged", () => {
  const probe = join(folder, "probe.cjs");
  writeFileSync(probe, "console.log(JSON.stringify(process.argv.slice(2))); process.exit(0);");
  const args = ["--name=a  b", "$HOME", "`'\"*\\", ""];
  const { stdout } = runSync(join(folder, "bin", "etcdctl"), args, { env: { NODE_OPTIONS: `--require=${probe}` } });
  expect(JSON.parse(stdout)).toEqual(args);
});

const { bin } = manifest;

test.each(Object.values(bin))("%s runs without a shell, as npm's Windows shims require", (path) => {
  expect(readFileSync(join(root, path), "utf8")).toMatch(/^#!\/usr\/bin\/env node\n/);
  expect(runSync(join(root, path), ["--help"]).code).toBe(0);
});

const launchers = new Set(Object.entries(bin).flatMap(([name, path]) => [`bin/${name}`, path]));

test.each([...launchers])("%s copied without the package fails with a one-line error", (path) => {
  const copy = join(folder, "alone", path);
  cpSync(join(root, path), copy);
  const { code, stderr } = runSync(copy, ["version"]);
  expect(code).toBe(1);
  expect(stderr).toMatch(/^\w+: this launcher cannot load the rest of quorate; .*\n$/);
});

test("a launcher reports a missing Node.js", () => {
  const { stderr } = runSync(program("etcdctl"), ["version"], { env: { PATH: folder } });
  expect(stderr).toMatch(/^etcdctl: this launcher needs Node\.js in PATH.*\n$/);
});

test("quorate --version prints the package version and the etcd version", () => {
  const { version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { version: string };
  expect(quorateVersion).toBe(version);
  const { stdout } = runSync(program("quorate"), ["--version"]);
  expect(stdout.split("\n").slice(0, 2)).toEqual([
    `quorate Version: ${version}`,
    expect.stringMatching(/^etcd Version: 3\./),
  ]);
});
