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

test("an unsupported Node.js version is reported", () => {
  const fakeVersion = 'Object.defineProperty(process.versions, "node", { value: "18.20.8" });';
  const start = `require(${JSON.stringify(join(root, "bin", "run-tool.cjs"))})("etcd")`;
  const { code, stderr } = runSync(process.execPath, ["-e", fakeVersion + start]);
  expect(code).toBe(1);
  expect(stderr).toMatch(/^etcd: quorate needs Node\.js 20\.19 or newer; .* is v\d+\..*\n$/);
});

test("a shell launcher passes its arguments unchanged", () => {
  const probe = join(folder, "probe.cjs");
  writeFileSync(probe, "console.log(JSON.stringify(process.argv.slice(2))); process.exit(0);");
  const args = ["--name=a  b", "$HOME", "`'\"*\\", ""];
  const { stdout } = runSync(join(folder, "bin", "etcdctl"), args, { env: { NODE_OPTIONS: `--require=${probe}` } });
  expect(JSON.parse(stdout)).toEqual(args);
});

const { bin } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as { bin: Record<string, string> };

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
